import { isDomainWanted, namedDomains, usableCertificate } from "@steppe/leader";
import type { ReadView } from "@steppe/state";

import type { LabelledGauge } from "./metrics-registry.js";

/** Two gauges for each domain of a job that is not stopped. Both are 0 without a valid certificate. */
export function certificateGauges(view: ReadView, nowMs: number): LabelledGauge[] {
  return [...namedDomains(view)].flatMap(([domain, namespace]): LabelledGauge[] => {
    if (!isDomainWanted(view, domain)) return [];
    const { IssueTimeMs = 0, ExpiryTimeMs = 0 } = usableCertificate(view, domain) ?? {};
    const remainingMs = Math.max(0, ExpiryTimeMs - nowMs);
    const share = remainingMs === 0 ? 0 : remainingMs / (ExpiryTimeMs - IssueTimeMs);
    const labels = { domain, namespace };
    return [
      { name: "steppe.https.certificate_remaining_seconds", value: remainingMs / 1000, labels },
      { name: "steppe.https.certificate_remaining_ratio", value: share, labels },
    ];
  });
}

import type { MetricsRegistry } from "@steppe/nomad";

import type { AgentParts } from "../parts.js";

/** Reports how long the agent's TLS certificate is still valid. A reload may replace the certificate. */
export function registerCertificateGauge(metrics: MetricsRegistry, { tls, wireClock }: AgentParts): void {
  if (tls === undefined) return;
  metrics.onCollect(() => {
    const remainingMs = Date.parse(tls.validUntil) - wireClock.nowMs();
    metrics.gauge("steppe.tls.certificate_remaining_seconds", Math.floor(remainingMs / 1000));
  });
}

/** When the agent's certificate expires, if it should have been renewed by now. */
export function overdueCertificateMs({ tls, renewal }: Pick<AgentParts, "tls" | "renewal">): number | undefined {
  return tls && (renewal ? renewal.isOverdue : tls.renewalDue) ? Date.parse(tls.validUntil) : undefined;
}

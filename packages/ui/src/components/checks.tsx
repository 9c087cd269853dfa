import { NS_PER_SECOND } from "@steppe/shared/clock";
import type { Job } from "@steppe/structs";

import { useLive } from "../data/live.js";
import { withLocalTimes } from "../format.js";
import { Card } from "./page.js";
import { Status } from "./status.js";
import { Ago } from "./time.js";

interface CheckResult {
  readonly ID: string;
  readonly Check: string;
  readonly Service: string;
  readonly Output: string;
  /** `success`, `failure` or `pending`. */
  readonly Status: string;
  /** The status of an HTTP check's response; otherwise 0. */
  readonly StatusCode?: number;
  /** In seconds since 1970. */
  readonly Timestamp: number;
}

const LABELS: Readonly<Record<string, string>> = { success: "passing", failure: "critical" };

/** Whether any service of the group or of its tasks has health checks. */
export const hasChecks = (job: Job | null | undefined, group: string): boolean =>
  (job?.TaskGroups ?? [])
    .filter(({ Name }) => Name === group)
    .flatMap(({ Services, Tasks }) => [...(Services ?? []), ...(Tasks ?? []).flatMap((task) => task.Services ?? [])])
    .some(({ Checks }) => (Checks ?? []).length > 0);

/** The results of an allocation's health checks by their IDs, from its node. */
export const useCheckResults = (id: string | undefined): Readonly<Record<string, CheckResult>> | undefined =>
  useLive<Record<string, CheckResult>>(
    id === undefined ? undefined : { path: `/v1/client/allocation/${id}/checks`, topics: [] },
  ).value;

/** The latest results of an allocation's health checks, failing ones first. */
export function Checks({ id, title }: { id: string; title: string }) {
  const results = useCheckResults(id);
  const checks = Object.values(results ?? {}).sort((a, b) => (a.Status < b.Status ? -1 : 1));
  if (checks.length === 0) return null;
  return (
    <Card title={title}>
      <ul class="checks">
        {checks.map((check) => (
          <li key={check.ID}>
            <Status value={LABELS[check.Status] ?? check.Status} />
            <span>
              <b>{check.Check}</b> <span class="muted">of {check.Service}</span>
              {check.Status === "failure" && Number(check.StatusCode) > 0 && <b> HTTP {check.StatusCode}</b>}
              {check.Output !== "" && <span class="message">{withLocalTimes(check.Output)}</span>}
            </span>
            <span class="muted">{check.Timestamp > 0 && <Ago time={check.Timestamp * NS_PER_SECOND} />}</span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

import { NS_PER_MS } from "@steppe/shared/clock";
import type { DomainStatus, Job } from "@steppe/structs";

import { useAction } from "../../components/dialog.js";
import { Card } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { Ago } from "../../components/time.js";
import { type JobName, jobPath } from "../../data/job-requests.js";
import { useLive } from "../../data/live.js";
import { usePermissions } from "../../data/permissions.js";
import { request } from "../../data/request.js";
import { plural } from "../../format.js";

/** No event announces a certificate. */
const POLL_MS = 3000;

export const hasDomains = ({ TaskGroups }: Job): boolean =>
  TaskGroups.some((group) =>
    [group, ...group.Tasks].some(({ Services }) => Services?.some(({ HTTPS }) => HTTPS?.length)),
  );

/** The job's domains, those with a problem first. */
export function Domains({ name }: { name: JobName }) {
  const domains =
    useLive<DomainStatus[]>({ path: jobPath(name, "/domains"), topics: [], intervalMs: POLL_MS }).value ?? [];
  const { busy, failure, start } = useAction(() => request(jobPath(name, "/domains/retry"), { method: "PUT" }));
  const mayRetry = usePermissions(name.namespace).can("retryJobDomains");
  if (domains.length === 0) return null;
  const retry = mayRetry && domains.some(({ NextAttemptMs }) => NextAttemptMs > 0) && (
    <button type="button" disabled={busy} onClick={start}>
      Retry now
    </button>
  );
  return (
    <Card title="HTTPS" actions={retry}>
      {failure !== undefined && <Problem failure={failure} title="The orders were not repeated" />}
      <ul class="checks">
        {domains
          .toSorted((a, b) => Number(a.Problem === "") - Number(b.Problem === ""))
          .map((domain) => (
            <DomainRow key={domain.Domain} domain={domain} />
          ))}
      </ul>
    </Card>
  );
}

function DomainRow({ domain }: { domain: DomainStatus }) {
  const { Domain, State, Ordering, ExpiryTimeMs, NextAttemptMs, Instances, Problem: problem } = domain;
  return (
    <li>
      <Status value={State} />
      <span>
        <a href={`https://${Domain}${domain.Paths?.[0] ?? "/"}`} target="_blank" rel="noreferrer">
          {Domain}
          {domain.Paths?.join(", ")} ↗
        </a>{" "}
        <span class="muted">{Instances === 0 ? "no instance serves it" : plural(Instances, "instance")}</span>
        {problem !== "" && <span class="message">{problem}</span>}
      </span>
      <span class="muted">
        {ExpiryTimeMs > 0 && (
          <div>
            {State === "expired" ? "expired" : "expires"} <Ago time={ExpiryTimeMs * NS_PER_MS} />
          </div>
        )}
        {Ordering && <div>being ordered</div>}
        {NextAttemptMs > 0 && (
          <div>
            next attempt <Ago time={NextAttemptMs * NS_PER_MS} />
          </div>
        )}
      </span>
    </li>
  );
}

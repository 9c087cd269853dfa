import { namespaceFlag, NS_PER_MS, sleep, systemClock } from "@steppe/shared";
import type { DomainStatus, JobInput } from "@steppe/structs";

import { timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { resolveJob } from "../../objects/resolve.js";
import { readThroughOutage } from "../../outage.js";
import { byId, type NamespacedId } from "../../request.js";

const POLL_MS = 500;
const ORDER_WAIT_MS = 60_000;

export async function showDomains(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const job = await resolveJob(api, invocation.arg(0));
  if (flags.switch("retry")) await api.request("retryJobDomains", byId(job));
  const domains = await (flags.switch("retry")
    ? awaitOrders(invocation, byId(job))
    : api.request("listJobDomains", byId(job)));
  if (await invocation.printed(domains)) return 0;
  if (domains.length === 0) out.line("No service of the job has https");
  else printTable(invocation, domains);
  return 0;
}

/** Not `domainsOf`, because loading the schemas would slow down every call of these commands. */
const hasDomains = ({ TaskGroups }: JobInput): boolean =>
  (TaskGroups ?? []).some((group) =>
    [group, ...(group.Tasks ?? [])].some(({ Services }) => Services?.some(({ HTTPS }) => HTTPS?.length)),
  );

/** The part of `job status`. */
export async function printDomains(invocation: Invocation, job: JobInput & NamespacedId): Promise<void> {
  if (!hasDomains(job)) return;
  const domains = await invocation.api.request("listJobDomains", byId(job));
  invocation.out.line();
  invocation.out.heading("HTTPS");
  printTable(invocation, domains);
}

/** The end of `job run`: waits for the first certificates of a registered job, and names its URLs with their state. */
export async function reportUrls(invocation: Invocation, job: JobInput & { ID: string }): Promise<void> {
  if (!hasDomains(job)) return;
  const { api, out } = invocation;
  out.line();
  const Namespace = api.namespace ?? job.Namespace ?? "default";
  const domains = await awaitOrders(invocation, byId({ ID: job.ID, Namespace }));
  for (const { State, Instances, Problem, Summary } of domains)
    out.line(out.colour(State === "valid" && Problem === "" && Instances > 0 ? "green" : "yellow", Summary));
  if (domains.some(({ State }) => State === "failed"))
    out.line(`To try earlier, run \`steppe job domains${namespaceFlag(Namespace)} -retry ${job.ID}\``);
}

async function awaitOrders(invocation: Invocation, request: ReturnType<typeof byId>): Promise<DomainStatus[]> {
  const deadlineMs = systemClock.monotonicMs() + ORDER_WAIT_MS;
  for (let isFirst = true; ; isFirst = false) {
    const domains = await readThroughOutage(invocation, () => invocation.api.request("listJobDomains", request));
    const ordered = domains.filter(({ Ordering }) => Ordering);
    if (ordered.length === 0 || systemClock.monotonicMs() >= deadlineMs) return domains;
    if (isFirst)
      invocation.note(`Waiting for the certificate of ${ordered[0]?.Domain}${ordered[1] ? " and others" : ""}`);
    await sleep(systemClock, POLL_MS);
  }
}

const timeOf = (ms: number): string => timeText(ms * NS_PER_MS);

/** A problem can be long, so it has a line below the table. */
function printTable({ out }: Invocation, domains: readonly DomainStatus[]): void {
  out.table(
    ["Domain", "Certificate", "Expires", "Instances"],
    domains.map(({ Domain, State, ExpiryTimeMs, Instances }) => [Domain, State, timeOf(ExpiryTimeMs), Instances]),
  );
  for (const { Domain, Problem, NextAttemptMs } of domains) {
    const next = NextAttemptMs === 0 ? "" : ` (next attempt at ${timeOf(NextAttemptMs)})`;
    if (Problem !== "") out.line(out.colour("yellow", `${Domain}: ${Problem}${next}`));
  }
}

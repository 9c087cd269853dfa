import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import type { DomainStatus, JobInput } from "@steppe/structs";

import { timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { resolveJob } from "../../objects/resolve.js";
import { byId, type NamespacedId } from "../../request.js";
import { EXIT } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { noteClosedLinks } from "../cluster-network.js";

const ORDER_WAIT_MS = 60_000;

export async function showDomains(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const job = await resolveJob(api, invocation.arg(0));
  if (flags.switch("retry")) await api.request("retryJobDomains", byId(job));
  const domains = await (flags.switch("retry")
    ? awaitOrders(invocation, byId(job))
    : api.request("listJobDomains", byId(job)));
  const code = flags.switch("retry") ? codeOfOrders(domains) : EXIT.done;
  if (await invocation.printed(domains)) return code;
  if (domains.length === 0) out.line("No service of the job has https");
  else printTable(invocation, domains);
  await noteClosedLinks(invocation, job);
  return code;
}

function codeOfOrders(domains: readonly DomainStatus[]): number {
  if (domains.some(({ Ordering }) => Ordering)) return EXIT.unfinished;
  return domains.some(({ State }) => State === "failed") ? EXIT.failed : EXIT.done;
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

function awaitOrders(invocation: Invocation, request: ReturnType<typeof byId>): Promise<DomainStatus[]> {
  return wait(invocation, async (state) => {
    const domains = await invocation.api.request("listJobDomains", request);
    const [first, second] = domains.filter(({ Ordering }) => Ordering);
    if (first === undefined || state.hasLasted(ORDER_WAIT_MS)) return domains;
    if (!state.hasLasted(1))
      invocation.note(`Waiting for the certificate of ${first.Domain}${second ? " and others" : ""}`);
    return waitingFor();
  });
}

const timeOf = (ms: number): string => timeText(ms * NS_PER_MS);

/** A problem can be long, so it has a line below the table. */
function printTable({ out }: Invocation, domains: readonly DomainStatus[]): void {
  out.table(
    ["Domain", "Certificate", "Expires", "Instances"],
    domains.map(({ Domain, State, ExpiryTimeMs, Instances }) => [Domain, State, timeOf(ExpiryTimeMs), Instances]),
  );
  for (const { Domain, Paths, Problem, NextAttemptMs } of domains) {
    if (Paths) out.line(`${Domain}: this job has the paths ${Paths.join(", ")}`);
    const next = NextAttemptMs === 0 ? "" : ` (next attempt at ${timeOf(NextAttemptMs)})`;
    if (Problem !== "") out.line(out.colour("yellow", `${Domain}: ${Problem}${next}`));
  }
}

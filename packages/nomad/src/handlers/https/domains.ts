import { domainRows, domainStatuses, ingressProblem } from "@steppe/leader";
import { domainConflict, type HttpsWrite, jobKey, jobsWithDomain, type ReadView } from "@steppe/state";
import { domainsOf, INGRESS_JOB, INGRESS_KEY, type Job, NAMESPACE_DOMAINS_MAX } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";
import { httpsErrors } from "./errors.js";

const SHARED_DOMAINS_SHOWN = 5;

export const domainHandlers = {
  listJobDomains: (view, { namespace, params }, { clock }) => {
    const job = view.get("jobs", jobKey(namespace, params.id));
    const index = view.tableIndex("jobs", "certificates", "certificateOrders");
    return job ? { data: domainStatuses(view, job, clock.nowMs()), index } : { missing: "job not found", index };
  },

  retryJobDomains: async ({ state, clock, propose }, { namespace, params }) => {
    const job = state.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.jobNotFound();
    const directory = state.get("ingress", INGRESS_KEY)?.Directory ?? "";
    const writes = domainsOf(job)
      .map((domain) => domainRows(state, domain, directory).order)
      .filter((order) => order.Error !== "" && order.NextAttemptMs > clock.nowMs())
      .map((order): HttpsWrite => ({ table: "certificateOrders", row: { ...order, NextAttemptMs: 0 } }));
    if (writes.length > 0) await propose("httpsWrite", { writes });
    return { data: domainStatuses(state, job, clock.nowMs()), index: state.index };
  },
} satisfies Partial<Handlers>;

/** Why a registration of the job would be refused. `jobRegister` checks the owners again, which decides a race. */
export function domainRefusal(view: ReadView, job: Job): Error | undefined {
  const domains = domainsOf(job);
  if (domains.length === 0) return undefined;
  const named = new Set([...view.scanIndex("jobs", "byDomain")].filter(({ Namespace }) => Namespace === job.Namespace));
  const others = [...named].filter(({ ID }) => ID !== job.ID).flatMap(domainsOf);
  return new Set([...domains, ...others]).size > NAMESPACE_DOMAINS_MAX
    ? httpsErrors.tooManyDomains({ namespace: job.Namespace, max: NAMESPACE_DOMAINS_MAX })
    : domainConflict(view, job);
}

export function domainWarnings(view: ReadView, job: Job): string[] {
  const domains = domainsOf(job);
  const problem = domains.length === 0 ? undefined : ingressProblem(view);
  const isSibling = ({ Namespace, ID, Stop }: Job): boolean => Namespace === job.Namespace && ID !== job.ID && !Stop;
  const shared = domains.flatMap((domain) => {
    const other = jobsWithDomain(view, domain).find(isSibling);
    return other ? `the job "${other.ID}" also has ${domain}: the instances of both share its requests` : [];
  });
  return [
    ...(problem === undefined ? [] : [`https has no effect yet, because ${problem}`]),
    ...shared.slice(0, SHARED_DOMAINS_SHOWN),
    ...portWarnings(view, job),
  ];
}

function portWarnings(view: ReadView, job: Job): string[] {
  const ingress = view.get("jobs", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID));
  if (!ingress || ingress.Stop || job.Namespace === INGRESS_JOB.Namespace) return [];
  return job.TaskGroups.flatMap(({ Name, Networks }) => {
    const ports = (Networks ?? []).flatMap(({ ReservedPorts }) => ReservedPorts ?? []);
    const taken = ports.find(({ Value }) => Value === 80 || Value === 443);
    return taken
      ? `group "${Name}" needs port ${taken.Value}, which the ingress has on its nodes: ` +
          "drop that port and name a domain with https (x-https in a Compose file), or choose another port"
      : [];
  });
}

import { domainRows, domainStatuses, ingressProblem, proxiesOf } from "@steppe/leader";
import { domainConflict, type HttpsWrite, jobKey, type ReadView } from "@steppe/state";
import {
  domainsOf,
  hasNodeFeature,
  INGRESS_JOB,
  INGRESS_KEY,
  type Job,
  NAMESPACE_DOMAINS_MAX,
  routesOf,
  usesFeature,
} from "@steppe/structs";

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
  const routes = routesOf(job);
  if (routes.length === 0) return undefined;
  const outdated = usesFeature(job, "https_paths")
    ? proxiesOf(view).find(({ NodeID }) => !routesByPath(view, NodeID))
    : undefined;
  if (outdated) return httpsErrors.outdatedProxy({ node: outdated.NodeName });
  const others = siblingsOf(view, job).flatMap(routesOf);
  return new Set([...routes, ...others]).size > NAMESPACE_DOMAINS_MAX
    ? httpsErrors.tooManyDomains({ namespace: job.Namespace, max: NAMESPACE_DOMAINS_MAX })
    : domainConflict(view, job);
}

/** The agent of 0.2.0 would send a path's requests to the service that has the whole domain. */
const routesByPath = (view: ReadView, nodeID: string): boolean =>
  hasNodeFeature(view.get("nodes", nodeID), "https_paths");

/** The other jobs of the namespace that have domains. */
const siblingsOf = (view: ReadView, job: Job): Job[] =>
  [...new Set(view.scanIndex("jobs", "byDomain"))].filter(
    ({ Namespace, ID }) => Namespace === job.Namespace && ID !== job.ID,
  );

export function domainWarnings(view: ReadView, job: Job): string[] {
  const routes = new Set(routesOf(job));
  if (routes.size === 0) return portWarnings(view, job);
  const problem = ingressProblem(view);
  const shared = siblingsOf(view, job).flatMap((other) =>
    (other.Stop ? [] : routesOf(other))
      .filter((route) => routes.has(route))
      .map((route) => `the job "${other.ID}" also has ${route}: the instances of both share its requests`),
  );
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

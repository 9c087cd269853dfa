// Where the ingress sends each domain's requests, and which of its proxies serve.
import { availability, isKnownToServe } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  domainsOf,
  INGRESS_JOB,
  type Job,
  passesChecks,
  type ServiceRegistration,
  terminalStatus,
} from "@steppe/structs";

/** The domains that jobs name, each with its namespace. */
export function namedDomains(view: ReadView): Map<string, string> {
  // The index has a job once for each of its domains.
  const jobs = new Set<Job>(view.scanIndex("jobs", "byDomain"));
  return new Map([...jobs].flatMap((job) => domainsOf(job).map((domain) => [domain, job.Namespace] as const)));
}

/** From the best to the worst. A domain's requests go to the best rank that has an instance. */
const RANKS = ["serving", "canary", "unconfirmed"] as const;

/**
 * A canary gets no requests before its promotion. An instance whose own checks pass, while its node is silent or its
 * allocation's health is unknown, is better than none.
 */
function rankOf(view: ReadView, { AllocID, Checks }: ServiceRegistration): (typeof RANKS)[number] | undefined {
  const alloc = view.get("allocations", AllocID);
  if (!alloc || availability(alloc, Infinity) === "down") return undefined;
  if (!passesChecks({ Checks })) return undefined;
  if (!isKnownToServe(view, alloc, Infinity)) return "unconfirmed";
  return alloc.DeploymentStatus?.Canary === true ? "canary" : "serving";
}

/** The instances that get a domain's requests. Those of a former owner can still be registered, and get none. */
export function instancesOf(view: ReadView, domain: string, namespace: string): ServiceRegistration[] {
  const rows = view.byIndex("serviceRegistrations", "byDomain", domain).filter((row) => row.Namespace === namespace);
  const ranks = rows.map((row) => rankOf(view, row));
  const best = RANKS.find((rank) => ranks.includes(rank));
  return best === undefined ? [] : rows.filter((_, at) => ranks[at] === best);
}

export const proxiesOf = (view: ReadView): Allocation[] =>
  view
    .byIndex("allocations", "byJob", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID))
    .filter((alloc) => !terminalStatus(alloc));

/** The health check of the ingress job requests a challenge, so a proxy that serves also responds to the authority. */
export const isProxyServing = (view: ReadView, alloc: Allocation): boolean => isKnownToServe(view, alloc, Infinity);

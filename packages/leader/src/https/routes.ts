// Where the ingress sends each domain's requests, and which of its proxies serve.
import { isKnownToServe } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  domainsOf,
  INGRESS_JOB,
  type Job,
  type ServiceRegistration,
  terminalStatus,
} from "@steppe/structs";

import { servingInstances } from "../services/serving-instances.js";

/** The domains that jobs name, each with its namespace. */
export function namedDomains(view: ReadView): Map<string, string> {
  // The index has a job once for each of its domains.
  const jobs = new Set<Job>(view.scanIndex("jobs", "byDomain"));
  return new Map([...jobs].flatMap((job) => domainsOf(job).map((domain) => [domain, job.Namespace] as const)));
}

/** The instances that get a domain's requests. Those of a former owner can still be registered, and get none. */
export function instancesOf(view: ReadView, domain: string, namespace: string): ServiceRegistration[] {
  const rows = view.byIndex("serviceRegistrations", "byDomain", domain).filter((row) => row.Namespace === namespace);
  return servingInstances(view, rows);
}

export const proxiesOf = (view: ReadView): Allocation[] =>
  view
    .byIndex("allocations", "byJob", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID))
    .filter((alloc) => !terminalStatus(alloc));

/** The health check of the ingress job requests a challenge, so a proxy that serves also responds to the authority. */
export const isProxyServing = (view: ReadView, alloc: Allocation): boolean => isKnownToServe(view, alloc, Infinity);

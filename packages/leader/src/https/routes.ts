// Where the ingress sends each domain's requests, and which of its proxies serve.
import { isKnownToServe } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  INGRESS_JOB,
  type Job,
  routesOf,
  type ServiceRegistration,
  splitRoute,
  terminalStatus,
} from "@steppe/structs";

import { servingInstances } from "../services/serving-instances.js";

/** The routes that jobs name, each with its namespace. */
export function namedRoutes(view: ReadView): Map<string, string> {
  // The index has a job once for each of its domains.
  const jobs = new Set<Job>(view.scanIndex("jobs", "byDomain"));
  return new Map([...jobs].flatMap((job) => routesOf(job).map((route) => [route, job.Namespace] as const)));
}

/** The domains of those routes, each with its namespace. */
export const namedDomains = (view: ReadView): Map<string, string> =>
  new Map([...namedRoutes(view)].map(([route, namespace]) => [splitRoute(route).domain, namespace]));

/** The instances that get a route's requests. Those of a former owner can still be registered, and get none. */
export function instancesOf(view: ReadView, route: string, namespace: string): ServiceRegistration[] {
  const rows = view
    .byIndex("serviceRegistrations", "byDomain", splitRoute(route).domain)
    .filter(({ Namespace, HTTPS }) => Namespace === namespace && HTTPS?.includes(route));
  return servingInstances(view, rows);
}

export const proxiesOf = (view: ReadView): Allocation[] =>
  view
    .byIndex("allocations", "byJob", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID))
    .filter((alloc) => !terminalStatus(alloc));

/** The health check of the ingress job requests a challenge, so a proxy that serves also responds to the authority. */
export const isProxyServing = (view: ReadView, alloc: Allocation): boolean => isKnownToServe(view, alloc, Infinity);

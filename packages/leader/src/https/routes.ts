// Where the ingress sends each domain's requests, and which of its proxies serve.
import { isKnownToServe, isLastResort } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  CheckStatus,
  findGroup,
  httpsServicesOf,
  INGRESS_JOB,
  type Job,
  routesOf,
  type Service,
  servicePort,
  type ServiceRegistration,
  singlePorts,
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

export type RouteInstance = Pick<ServiceRegistration, "NodeID" | "AllocID" | "Address" | "Port">;

/** The instances for a route that has none. Their registrations have ended with their node. */
export function lostInstancesOf(view: ReadView, route: string, namespace: string): RouteInstance[] {
  return view
    .byIndex("jobs", "byDomain", splitRoute(route).domain)
    .filter(({ Namespace }) => Namespace === namespace)
    .flatMap((job) => view.byIndex("allocations", "byJob", jobKey(namespace, job.ID)).map((alloc) => ({ job, alloc })))
    .filter(({ alloc }) => isLastResort(view, alloc) && !failsCheck(view, alloc, route))
    .flatMap(({ job, alloc }) => {
      const group = findGroup(job, alloc.TaskGroup);
      const services = group ? httpsServicesOf(group).filter(({ HTTPS }) => HTTPS?.includes(route)) : [];
      return services.flatMap((service) => instanceOf(alloc, service) ?? []);
    });
}

/** A readiness check does not affect the allocation's health. */
const failsCheck = (view: ReadView, { ID }: Allocation, route: string): boolean =>
  view
    .byIndex("serviceRegistrations", "byAlloc", ID)
    .some(
      ({ HTTPS, Checks }) => HTTPS?.includes(route) && Checks?.some(({ Status }) => Status === CheckStatus.critical),
    );

/**
 * Undefined if only the node knew the address, such as one from a variable. Also undefined for a port in the node's own
 * network, because another program can take that port once the task has exited.
 */
function instanceOf(alloc: Allocation, { Address: given, AddressMode, PortLabel }: Service): RouteInstance | undefined {
  const [own, ids] = [alloc.NetworkStatus?.Address, { NodeID: alloc.NodeID, AllocID: alloc.ID }];
  const port = singlePorts(alloc).find(({ Label }) => Label === PortLabel);
  if (given || !own) return undefined;
  const isInside = AddressMode === "alloc";
  const published = ["", "auto", "host"].includes(AddressMode) ? port?.HostIP : undefined;
  const [Address, Port] = [isInside ? own : published, servicePort(port, PortLabel, isInside)];
  return Address && Port > 0 ? { ...ids, Address, Port } : undefined;
}

export const proxiesOf = (view: ReadView): Allocation[] =>
  view
    .byIndex("allocations", "byJob", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID))
    .filter((alloc) => !terminalStatus(alloc));

/** The health check of the ingress job requests a challenge, so a proxy that serves also responds to the authority. */
export const isProxyServing = (view: ReadView, alloc: Allocation): boolean => isKnownToServe(view, alloc, Infinity);

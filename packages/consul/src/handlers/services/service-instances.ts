import type { ParsedRequest } from "@steppe/pipeline";
import { caselessName, checkKey, configEntryKey, nodeSubject, type ReadView, serviceSubject } from "@steppe/state";
import { isUUID } from "@steppe/shared";
import {
  allocationIDOf,
  type CatalogCheck,
  type CatalogNode,
  type CatalogService,
  CheckStatus,
  disconnectPolicy,
  isJobService,
  meshDestinationOf,
  RESOLVER_KIND,
  type ResolverEntry,
  ServiceKind,
} from "@steppe/structs";

import { isNativePolicy } from "../../access/grants.js";
import { type AclFiltered, type ConsulIdentity, filterByAcl } from "../../access/identity.js";
import type { Permissions } from "../../access/permissions.js";
import { isManaged, NO_AGENT_OUTPUT, SERF_HEALTH, SILENT_OUTPUT } from "../../catalog-names.js";
import { errors } from "../../errors.js";
import { listIngressRoutes } from "../../mesh/ingress.js";

/** One instance of a service: its node, and the checks of both. */
export interface ServiceInstance {
  readonly node: CatalogNode;
  readonly service: CatalogService;
  readonly checks: readonly CatalogCheck[];
  /** The position in `checks` of the check which says that the node is silent or only lacks its agent, or -1. */
  readonly silentCheck: number;
}

/**
 * A service's instances, ordered by node and ID. All endpoints use this order, because some clients join two lists by
 * position.
 */
export function instancesOf(view: ReadView, name: string): ServiceInstance[] {
  return withNodes(view, view.byIndex("catalogServices", "byName", caselessName(name)));
}

/** Instances, with the index for a blocking query on them. */
export interface FoundInstances {
  readonly instances: ServiceInstance[];
  readonly index: number;
  /** They are the ends of mesh connections, whose addresses a native service needs. */
  readonly inMesh?: true;
  readonly hasFailover?: boolean;
}

export const plainInstances = (view: ReadView, name: string): FoundInstances => ({
  instances: instancesOf(view, name),
  index: serviceIndex(view, name),
});

/** The sidecars of a service, and its native instances. */
export function meshInstances(view: ReadView, name: string): FoundInstances {
  const destination = caselessName(name);
  const services = view.byIndex("catalogServices", "byDestination", destination);
  let index = view.valueIndex("catalogServices", "byDestination", destination);
  for (const own of new Set(services.map(({ ServiceName }) => ServiceName)))
    index = Math.max(index, serviceIndex(view, own));
  const resolver = view.get("configEntries", configEntryKey(RESOLVER_KIND, name))?.Entry as ResolverEntry | undefined;
  return { instances: withNodes(view, services), index, inMesh: true, hasFailover: Boolean(resolver?.Failover) };
}

/** The gateways that lead to a service. Each has the port of its listener for that service. */
export function ingressInstances(view: ReadView, name: string): FoundInstances {
  let index = view.tableIndex("configEntries");
  const routes = listIngressRoutes(view).filter(({ service }) => caselessName(service) === caselessName(name));
  const instances = routes.flatMap(({ gateway, port }) => {
    index = Math.max(index, serviceIndex(view, gateway));
    return instancesOf(view, gateway)
      .filter(({ service }) => service.ServiceKind === ServiceKind.ingress)
      .map((one) => ({ ...one, service: { ...one.service, ServicePort: port } }));
  });
  return { instances, index };
}

function withNodes(view: ReadView, services: readonly CatalogService[]): ServiceInstance[] {
  const instances: ServiceInstance[] = [];
  for (const service of services) {
    const node = view.get("catalogNodes", service.Node);
    if (node === undefined) continue;
    const checks = view
      .byIndex("catalogChecks", "byNode", service.Node)
      .filter((check) => check.ServiceID === "" || check.ServiceID === service.ServiceID);
    const isSilence = (output: string): boolean =>
      output === SILENT_OUTPUT || (output === NO_AGENT_OUTPUT && runsWithoutAgent(view, service));
    const silentCheck = checks.findIndex(({ CheckID, Output }) => CheckID === SERF_HEALTH && isSilence(Output));
    instances.push({ node, service, checks, silentCheck });
  }
  return instances;
}

/** The servers deregister a job's copy that must get no more calls. They know nothing of other services. */
function runsWithoutAgent(view: ReadView, { ServiceID }: CatalogService): boolean {
  const alloc = isJobService(ServiceID) ? view.get("allocations", allocationIDOf(ServiceID)) : undefined;
  return alloc !== undefined && disconnectPolicy(alloc).stopAfterMs === undefined;
}

export const isOnSilentNode = ({ silentCheck }: ServiceInstance): boolean => silentCheck >= 0;

export const isPassing = ({ checks }: ServiceInstance): boolean =>
  checks.every(({ Status }) => Status === CheckStatus.passing);

/**
 * Makes the instances on silent nodes critical, if another one passes. Call this with what the caller has selected: a
 * replica does not make up for the only instance with the tag `primary`.
 */
export function failSilentInstances(selected: ServiceInstance[]): ServiceInstance[] {
  if (!selected.some((one) => !isOnSilentNode(one) && isPassing(one))) return selected;
  return selected.map((one) => withSilentStatus(one, CheckStatus.critical));
}

/**
 * Lets the instances on nodes without an agent pass, so that they are selected like those on silent nodes. Not for a
 * caller with a failover: such an instance may have ended long ago, and would keep the failover from being used.
 */
export const passSilentInstances = (instances: readonly ServiceInstance[]): ServiceInstance[] =>
  instances.map((one) => withSilentStatus(one, CheckStatus.passing));

const withSilentStatus = (one: ServiceInstance, Status: string): ServiceInstance =>
  isOnSilentNode(one)
    ? { ...one, checks: one.checks.map((check, at) => (at === one.silentCheck ? { ...check, Status } : check)) }
    : one;

/** Finds a node by name, ignoring case. An exact match wins. */
function nodeNamed(view: ReadView, name: string): CatalogNode | undefined {
  const found = view.byIndex("catalogNodes", "byName", caselessName(name));
  return found.find((node) => node.Node === name) ?? found[0];
}

/** Finds a node by name or by ID, with the index for a blocking query on it. */
export function findNode(view: ReadView, nameOrID: string): { node: CatalogNode | undefined; index: number } {
  const named = nodeNamed(view, nameOrID);
  const id = nameOrID.toLowerCase();
  if (named !== undefined || !isUUID(id)) return { node: named, index: nodeIndex(view, nameOrID) };
  const node = [...view.scan("catalogNodes")].find((row) => row.ID.toLowerCase() === id);
  // The node can get another name, so the query also depends on the list of nodes.
  return { node, index: Math.max(view.tableIndex("catalogNodes"), nodeIndex(view, node?.Node ?? nameOrID)) };
}

/**
 * Keeps a second machine from taking over the name of a live node, with its services and sessions. Steppe's own agents
 * are exempt: a server and a node agent on one machine share a name, and the leader decides whose ID it has.
 * @throws `nodeNameReserved`
 */
export function requireFreeName(view: ReadView, given: CatalogNode): void {
  const holder = nodeNamed(view, given.Node);
  if (holder === undefined || holder.ID === "" || given.ID === "") return;
  if (holder.ID.toLowerCase() === given.ID.toLowerCase() || (isManaged(holder) && isManaged(given))) return;
  const health = view.get("catalogChecks", checkKey(holder.Node, SERF_HEALTH));
  if (health !== undefined && health.Status !== CheckStatus.critical)
    throw errors.nodeNameReserved({ name: holder.Node, id: holder.ID, address: holder.Address });
}

/**
 * The old row of a renamed node: the one with the same ID and another name. Nodes that the leader manages are excluded,
 * because the leader renames them itself.
 */
export function formerNode(view: ReadView, { ID, Node }: CatalogNode): CatalogNode | undefined {
  if (ID === "" || view.get("catalogNodes", Node)?.ID === ID) return undefined;
  for (const row of view.scan("catalogNodes")) if (row.ID === ID && row.Node !== Node && !isManaged(row)) return row;
  return undefined;
}

/** A node's name in its stored case, or the given name if there is no such node. */
export const canonicalNodeName = (view: ReadView, name: string): string => nodeNamed(view, name)?.Node ?? name;

/** Reading an instance needs read permission on both the service and its node. */
export const canReadInstance = (permissions: Permissions, { node, service }: ServiceInstance): boolean =>
  permissions.allows("service", "read", service.ServiceName) && permissions.allows("node", "read", node.Node);

/** The instances that the caller may read. A native service also gets the bare addresses of the mesh's others. */
export function readableInstances(
  request: ParsedRequest,
  { instances, inMesh }: FoundInstances,
): AclFiltered<ServiceInstance> {
  const { permissions, grantingPolicies } = request.identity as ConsulIdentity;
  if (!inMesh || !grantingPolicies.some(isNativePolicy)) return filterByAcl(request, instances, canReadInstance);
  const { rows, headers } = filterByAcl(request, instances, (_, { service }) =>
    [service.ServiceName, meshDestinationOf(service) ?? ""].every((name) => !permissions.denies("service", name)),
  );
  return { rows: rows.map((one) => (canReadInstance(permissions, one) ? one : bareAddress(one))), headers };
}

/** Keeps what a caller needs to choose a healthy instance, to connect to it, and to verify its certificate. */
function bareAddress({ node, service, checks, silentCheck }: ServiceInstance): ServiceInstance {
  const hidden = { Node: "", ServiceID: "", ServiceTags: [] };
  const proxy = service.ServiceProxy && { ServiceProxy: { DestinationServiceName: meshDestinationOf(service) } };
  return {
    node: { ...node, ID: "", Node: "", Meta: {} },
    service: { ...service, ...hidden, ServiceMeta: {}, ...proxy },
    checks: checks.map((check) => ({
      ...check,
      ...hidden,
      CheckID: "",
      Name: "",
      Notes: "",
      Output: "",
      Definition: {},
    })),
    silentCheck,
  };
}

/** Reading a check needs read permission on its node, and on its service if it has one. */
export const canReadCheck = (
  permissions: Permissions,
  check: Pick<CatalogCheck, "Node" | "ServiceID" | "ServiceName">,
): boolean =>
  permissions.allows("node", "read", check.Node) &&
  (check.ServiceID === "" || permissions.allows("service", "read", check.ServiceName));

/** The index of the last change to a service, its checks or its nodes. For an unknown service, that of any service. */
export function serviceIndex(view: ReadView, name: string): number {
  return view.rowIndex("catalogIndexes", serviceSubject(name));
}

export function nodeIndex(view: ReadView, name: string): number {
  return view.rowIndex("catalogIndexes", nodeSubject(name));
}

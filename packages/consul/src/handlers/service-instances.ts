import type { ReadView } from "@steppe/state";
import { caselessName, nodeSubject, serviceSubject } from "@steppe/state";
import type { CatalogCheck, CatalogNode, CatalogService } from "@steppe/structs";

import { isManaged } from "../catalog-names.js";
import type { Permissions } from "../acl/permissions.js";

/** One instance of a service: its node, and the checks of both. */
export interface ServiceInstance {
  readonly node: CatalogNode;
  readonly service: CatalogService;
  readonly checks: readonly CatalogCheck[];
}

/**
 * A service's instances, ordered by node and ID. All endpoints use this order, because some clients join two lists by
 * position.
 */
export function instancesOf(view: ReadView, name: string): ServiceInstance[] {
  const instances: ServiceInstance[] = [];
  for (const service of view.byIndex("catalogServices", "byName", caselessName(name))) {
    const node = view.get("catalogNodes", service.Node);
    if (node === undefined) continue;
    const checks = view
      .byIndex("catalogChecks", "byNode", service.Node)
      .filter((check) => check.ServiceID === "" || check.ServiceID === service.ServiceID);
    instances.push({ node, service, checks });
  }
  return instances;
}

/** Finds a node by name, ignoring case. An exact match wins. */
export function nodeNamed(view: ReadView, name: string): CatalogNode | undefined {
  const found = view.byIndex("catalogNodes", "byName", caselessName(name));
  return found.find((node) => node.Node === name) ?? found[0];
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

import type { ReadView } from "@steppe/state";
import {
  type CatalogService,
  type InstanceCheck,
  type InstanceStatus,
  isNomadService,
  type RegisteredCheck,
  type ServiceInstanceDetails,
  type ServiceOverview,
  type ServiceRegistration,
} from "@steppe/structs";
import { withoutErrorPage } from "@steppe/structs/check-output";

import type { ConsulIdentity } from "../../access/identity.js";

/** Narrows a list of instances. "" matches everything, and so does the namespace `*`. */
export interface InstanceFilter {
  readonly namespace: string;
  readonly service: string;
  /** A part of the service's name. */
  readonly search: string;
  readonly job: string;
  readonly node: string;
  readonly id: string;
}

const SEVERITY: Readonly<Record<InstanceStatus, number>> = { passing: 0, warning: 1, critical: 2 };
const REASON_CHARACTERS_MAX = 200;
const TAGS_MAX = 64;

/**
 * The instances of jobs that the caller may read, followed by the catalog's other instances, which the caller must
 * still filter. Jobs' instances come from their registrations, because the catalog has them only if the Consul API is
 * in use, and only for tokens with Consul's permissions. The catalog counts as part of the default namespace.
 */
export function findInstances(
  view: ReadView,
  caller: ConsulIdentity,
  filter: InstanceFilter,
): ServiceInstanceDetails[] {
  const isIn = (namespace: string): boolean => filter.namespace === "*" || filter.namespace === namespace;
  const [service, search] = [filter.service.toLowerCase(), filter.search.toLowerCase()];
  const isNamed = (name: string): boolean => (service || name) === name && name.includes(search);
  const matches = (name: string, id: string): boolean => isNamed(name.toLowerCase()) && (filter.id || id) === id;
  const isOn = (node: string): boolean => (filter.node || node) === node;
  const checksOn = checksByNode(view, caller);
  const instances: ServiceInstanceDetails[] = [];
  const ofReadableJobs = new Set<string>();
  for (const row of view.scan("serviceRegistrations")) {
    if ((filter.job || row.JobID) !== row.JobID || !matches(row.ServiceName, row.ID)) continue;
    const node = view.get("nodes", row.NodeID)?.Name ?? row.NodeID;
    if (!isOn(node) || !caller.allows("read-job", row.Namespace)) continue;
    ofReadableJobs.add(row.ID);
    if (isIn(row.Namespace)) instances.push(jobInstance(row, node, checksOn(node, "")));
  }
  if (filter.job !== "" || !isIn("default")) return instances;
  for (const row of view.scan("catalogServices")) {
    if (ofReadableJobs.has(row.ServiceID) || !matches(row.ServiceName, row.ServiceID) || !isOn(row.Node)) continue;
    instances.push(catalogInstance(view, row, [...checksOn(row.Node, row.ServiceID), ...checksOn(row.Node, "")]));
  }
  return instances;
}

/** Returns a function that finds the checks of a service on a node, or with the ID "" those of the node itself. */
function checksByNode(view: ReadView, { permissions }: ConsulIdentity) {
  const nodes = new Map<string, Map<string, InstanceCheck[]>>();
  const read = (node: string): Map<string, InstanceCheck[]> => {
    const services = new Map<string, InstanceCheck[]>();
    nodes.set(node, services);
    if (!permissions.allows("node", "read", node)) return services;
    for (const check of view.byIndex("catalogChecks", "byNode", node)) {
      const earlier = services.get(check.ServiceID) ?? [];
      services.set(check.ServiceID, [...earlier, checkOf(check.CheckID, check, check.ServiceID === "")]);
    }
    return services;
  };
  return (node: string, serviceID: string): InstanceCheck[] => (nodes.get(node) ?? read(node)).get(serviceID) ?? [];
}

function checkOf(ID: string, check: Omit<RegisteredCheck, "ID">, OfNode: boolean): InstanceCheck {
  const { Name, Type, Status, Output, Notes = "" } = check;
  // A check that has not run yet is critical, as in the catalog.
  return {
    ID,
    Name,
    Type,
    Status: Status === "passing" || Status === "warning" ? Status : "critical",
    Output,
    Notes,
    OfNode,
  };
}

const worstFirst = (checks: InstanceCheck[]): InstanceCheck[] =>
  checks.sort((a, b) => SEVERITY[b.Status] - SEVERITY[a.Status]);

function jobInstance(row: ServiceRegistration, node: string, nodeChecks: InstanceCheck[]): ServiceInstanceDetails {
  const { ID, Address, Port, Namespace, JobID, AllocID, NodeID } = row;
  const Checks = worstFirst([...(row.Checks ?? []).map((check) => checkOf(check.ID, check, false)), ...nodeChecks]);
  return {
    ID,
    Name: row.ServiceName,
    Node: node,
    Address,
    Port,
    Tags: row.Tags ?? [],
    Meta: row.Meta ?? {},
    Status: Checks[0]?.Status ?? "passing",
    Checks,
    Owner: { Namespace, JobID, AllocID, NodeID, Provider: isNomadService(row) ? "nomad" : "consul" },
  };
}

function catalogInstance(view: ReadView, row: CatalogService, checks: InstanceCheck[]): ServiceInstanceDetails {
  const Checks = worstFirst(checks);
  return {
    ID: row.ServiceID,
    Name: row.ServiceName,
    Node: row.Node,
    Address: row.ServiceAddress || (view.get("catalogNodes", row.Node)?.Address ?? ""),
    Port: row.ServicePort,
    Tags: row.ServiceTags,
    Meta: row.ServiceMeta,
    Status: Checks[0]?.Status ?? "passing",
    Checks,
    Owner: null,
  };
}

/** Groups instances by namespace and name. */
export function summarizeServices(instances: readonly ServiceInstanceDetails[]): ServiceOverview[] {
  const services = Map.groupBy(
    instances,
    ({ Owner, Name }) => `${Owner?.Namespace ?? "default"}\0${Name.toLowerCase()}`,
  );
  return [...services.values()].map(summarize);
}

function summarize(instances: readonly ServiceInstanceDetails[]): ServiceOverview {
  const Counts = { passing: 0, warning: 0, critical: 0 };
  const [sources, tags] = [new Set<string>(), new Set<string>()];
  let worst: InstanceCheck | undefined;
  for (const { Status, Owner, Tags, Checks } of instances) {
    Counts[Status]++;
    sources.add(Owner?.Provider ?? "catalog");
    for (const tag of Tags) if (tags.size < TAGS_MAX) tags.add(tag);
    if (SEVERITY[Status] > SEVERITY[worst?.Status ?? "passing"]) worst = Checks[0];
  }
  return {
    Name: instances[0]?.Name ?? "",
    // Instances of jobs come first.
    Namespace: instances[0]?.Owner?.Namespace ?? "",
    Sources: [...sources],
    Tags: [...tags],
    Counts,
    HasChecks: instances.some(({ Checks }) => Checks.some(({ OfNode }) => !OfNode)),
    Reason:
      worst === undefined
        ? ""
        : [worst.Name, withoutErrorPage(worst.Output)].filter(Boolean).join(": ").slice(0, REASON_CHARACTERS_MAX),
  };
}

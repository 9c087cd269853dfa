import { type ReadView, successorOf } from "@steppe/state";
import {
  type Allocation,
  CLUSTER_MODE,
  type Constraint,
  findGroup,
  groupVolumeUses,
  hasEnvTemplate,
  HostVolumeState,
  type Job,
  lacksEnvQuoting,
  LOOPBACK_NETWORK,
  PRIVATE_NETWORK,
  missingForClusterNetwork,
  nameIndex,
  NETWORK_ATTRIBUTES,
  type Node,
  nodeVolume,
  deviceName,
  type RequestedDevice,
  type TaskGroup,
  volumeName,
} from "@steppe/structs";
import {
  constraintHolds,
  describeConstraint,
  DISTINCT_HOSTS,
  DISTINCT_PROPERTY,
  escapesClass,
  type TargetScope,
} from "./constraints.js";
import { hasDevices } from "./devices.js";
import { hasBuiltInLoopback, nodePorts, portRequests } from "./ports.js";
import { hasVolumeFrom, isNodePin, volumeUnfit, type VolumeUsage } from "./volumes.js";

/** One condition that a node must satisfy. `reason` is Nomad's message for a node that does not. */
export interface NodeFilter {
  readonly reason: string;
  readonly kind: "constraint" | "driver" | "network" | "volume" | "device";
  readonly constraint?: Constraint;
  /** For explanations: `wanted` names the requirement, and `actual` gives the node's diagnosis, or null. */
  readonly wanted?: (index: number) => string;
  readonly actual?: (node: Node, index: number) => string | null;
  /** `index` is the index in the allocation's name. */
  readonly holds: (node: Node, index: number) => boolean;
}

const RESTARTING_KINDS: readonly NodeFilter["kind"][] = ["driver", "network", "device"];

const ENV_QUOTING_FILTER: NodeFilter = {
  reason: "an old agent, which would shorten the values of a template with env = true: upgrade it",
  kind: "constraint",
  holds: (node) => !lacksEnvQuoting(node),
};

/**
 * Decides which nodes a task group can run on, as far as that depends on the node alone, using an ordered list of
 * filters. Constraints on attributes that all nodes of a computed class share are cached per class. Drivers, volumes,
 * networks and devices are checked on each node, because they are not part of the class.
 */
export class GroupFeasibility {
  readonly distinctHosts: "job" | "group" | undefined;
  readonly distinctProperties: readonly { constraint: Constraint; scope: "job" | "group" }[];
  /** Whether a constraint refers to values that differ within a class (`EscapedComputedClass`). */
  readonly escaped: boolean;
  /** Whether each allocation has its own volume, so that a node can be feasible for one and not for another. */
  readonly perAllocation: boolean;
  readonly #classFilters: readonly NodeFilter[];
  readonly #nodeFilters: readonly NodeFilter[];
  readonly #reasonByClass = new Map<string, string | null>();

  /** Without `volumes`, claims on sticky volumes are not considered. */
  constructor(view: ReadView, job: Job, group: TaskGroup, volumes?: VolumeUsage) {
    const own = constraintsOf(group);
    const shared = job.Constraints ?? [];
    this.distinctHosts = shared.some(demandsDistinctHosts)
      ? "job"
      : own.some(demandsDistinctHosts)
        ? "group"
        : undefined;
    this.distinctProperties = [...distinctProperties(shared, "job"), ...distinctProperties(own, "group")];
    const all = [...shared, ...own].filter(
      ({ Operand }) => Operand !== DISTINCT_HOSTS && Operand !== DISTINCT_PROPERTY,
    );
    const scope = { region: job.Region };
    const unique = all.filter(escapes);
    this.escaped = unique.length > 0;
    this.#classFilters = all.filter((constraint) => !escapes(constraint)).map((each) => constraintFilter(each, scope));
    this.#nodeFilters = [
      ...unique.map((each) => followingVolumes(view, job, group, constraintFilter(each, scope))),
      ...driverFilters(group),
      ...(job.QuotesEnvValues && hasEnvTemplate(group) ? [ENV_QUOTING_FILTER] : []),
      ...networkFilters(group),
      ...volumeFilters(view, job, group),
      ...(volumes ? claimFilters(group, volumes) : []),
      ...deviceFilters(group),
    ];
    this.perAllocation = Object.values(group.Volumes ?? {}).some(({ PerAlloc, Sticky }) => PerAlloc || Sticky);
  }

  /** All filters, in the order in which they are applied. */
  get filters(): readonly NodeFilter[] {
    return [...this.#classFilters, ...this.#nodeFilters];
  }

  /** Why a node cannot run the allocation with that name index, or null if it can. */
  infeasible(node: Node, index = 0): string | null {
    const reason = this.#classFilters.length === 0 ? null : this.#classReason(node);
    if (reason !== null) return reason;
    for (const filter of this.#nodeFilters) if (!filter.holds(node, index)) return filter.reason;
    return null;
  }

  /**
   * Whether an allocation whose tasks are unchanged can stay on its node. It does not end because a driver, network or
   * device is restarting, nor because an attribute that it has always required is missing meanwhile.
   */
  canStay(alloc: Allocation, node: Node): boolean {
    const index = Math.max(nameIndex(alloc), 0);
    const mayBeTemporary = ({ kind, constraint }: NodeFilter): boolean =>
      constraint ? hasLostAttribute(node, alloc, constraint) : RESTARTING_KINDS.includes(kind);
    return (
      this.infeasible(node, index) === null ||
      this.filters.every((filter) => filter.holds(node, index) || mayBeTemporary(filter))
    );
  }

  /** Which computed classes were found to satisfy the constraints (`ClassEligibility`). */
  classEligibility(): Record<string, boolean> {
    return Object.fromEntries([...this.#reasonByClass].map(([name, reason]) => [name, reason === null]));
  }

  #classReason(node: Node): string | null {
    const name = node.ComputedClass;
    const known = name ? this.#reasonByClass.get(name) : undefined;
    if (known !== undefined) return known;
    const reason = this.#classFilters.find((filter) => !filter.holds(node, 0))?.reason ?? null;
    if (name) this.#reasonByClass.set(name, reason);
    return reason;
  }
}

const constraintsOf = (group: TaskGroup): Constraint[] =>
  [group, ...group.Tasks].flatMap(({ Constraints }) => Constraints ?? []);

function hasLostAttribute(node: Node, alloc: Allocation, constraint: Constraint): boolean {
  const [, name] = /^\$\{attr\.(.+)\}$/.exec(constraint.LTarget) ?? [];
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group || name === undefined || node.Attributes?.[name] !== undefined) return false;
  const earlier = [...(alloc.Job.Constraints ?? []), ...constraintsOf(group)];
  return earlier.some((one) => describeConstraint(one) === describeConstraint(constraint));
}

function demandsDistinctHosts(constraint: Constraint): boolean {
  return constraint.Operand === DISTINCT_HOSTS && constraint.RTarget !== "false";
}

function distinctProperties(
  constraints: readonly Constraint[],
  scope: "job" | "group",
): { constraint: Constraint; scope: "job" | "group" }[] {
  return constraints
    .filter(({ Operand }) => Operand === DISTINCT_PROPERTY)
    .map((constraint) => ({ constraint, scope }));
}

function escapes(constraint: Constraint): boolean {
  return escapesClass(constraint.LTarget) || escapesClass(constraint.RTarget);
}

function followingVolumes(view: ReadView, job: Job, group: TaskGroup, filter: NodeFilter): NodeFilter {
  const { constraint, holds } = filter;
  if (!group.Volumes || !constraint || !isNodePin(constraint)) return filter;
  const sources = Object.values(group.Volumes).map(({ Source }) => Source);
  const formerID = constraint.RTarget;
  // The old volumes lead to the new ones without a scan. They are deleted before their node is removed.
  const successors = view.get("nodes", formerID)
    ? view.byIndex("hostVolumes", "byNode", formerID).flatMap(({ ID }) => successorOf(view, ID) ?? [])
    : [...view.scan("hostVolumes")].filter(
        ({ FormerNodeIDs, State }) => FormerNodeIDs?.includes(formerID) && State !== HostVolumeState.retired,
      );
  const moved = successors.find(({ Namespace, Name }) => Namespace === job.Namespace && sources.includes(Name));
  return {
    ...filter,
    reason: describeConstraint({ ...constraint, RTarget: moved?.NodeID ?? constraint.RTarget }),
    holds: (node, index) =>
      holds(node, index) || hasVolumeFrom(view, node, groupVolumeUses(group, index), constraint.RTarget),
  };
}

function constraintFilter(constraint: Constraint, scope: TargetScope): NodeFilter {
  return {
    reason: describeConstraint(constraint),
    kind: "constraint",
    constraint,
    holds: (node) => constraintHolds(constraint, node, scope),
  };
}

function driverFilters(group: TaskGroup): NodeFilter[] {
  return [...new Set(group.Tasks.map((task) => task.Driver))].map((driver) => ({
    reason: "missing drivers",
    kind: "driver",
    wanted: () => driver,
    actual: (node) => node.Drivers?.[driver]?.HealthDescription || null,
    holds: (node) => driverHealthy(node, driver),
  }));
}

function driverHealthy(node: Node, driver: string): boolean {
  const info = node.Drivers?.[driver];
  if (info) return info.Detected && info.Healthy;
  const attribute = node.Attributes?.[`driver.${driver}`];
  return attribute === "1" || attribute === "true";
}

/** Requires the group's bridge, cluster or CNI network, and the host networks that its ports name. */
function networkFilters(group: TaskGroup): NodeFilter[] {
  const filters: NodeFilter[] = [];
  const mode = group.Networks?.[0]?.Mode ?? "";
  if (mode === "bridge" || mode.startsWith("cni/"))
    filters.push({
      reason: "missing network",
      kind: "network",
      wanted: () => mode,
      actual: (node) => (mode === "bridge" ? (node.Attributes?.["steppe.bridge.missing"] ?? null) : null),
      holds: (node) => (node.NodeResources?.NodeNetworks ?? []).some((network) => network.Mode === mode),
    });
  if (mode === CLUSTER_MODE)
    filters.push({
      reason: "missing network",
      kind: "network",
      wanted: () => mode,
      actual: (node) => missingForClusterNetwork(node) ?? null,
      holds: (node) => Boolean(node.Attributes?.[NETWORK_ATTRIBUTES.address]) && !missingForClusterNetwork(node),
    });
  // In other modes a task or an engine opens the port, and the node could not keep other machines from it.
  const isGuarded = mode === "bridge" || mode === CLUSTER_MODE;
  const named = portRequests(group).filter(({ hostNetwork }) => hostNetwork !== "default");
  for (const { hostNetwork, label, task } of named) {
    const needsConfigured = hostNetwork === LOOPBACK_NETWORK && !(isGuarded && task === "");
    const privateHint = hostNetwork === PRIVATE_NETWORK ? ": network_interface must have a private address" : "";
    const hint = needsConfigured ? ": the built-in one is for groups in bridge or cluster mode" : privateHint;
    filters.push({
      reason: `missing host network "${hostNetwork}" for port "${label}"${hint}`,
      kind: "network",
      holds: (node) =>
        nodePorts(node).addressByNetwork.has(hostNetwork) && !(needsConfigured && hasBuiltInLoopback(node)),
    });
  }
  return filters;
}

function volumeFilters(view: ReadView, { Namespace }: Job, group: TaskGroup): NodeFilter[] {
  // The placer checks CSI volumes. As filters they would stop running allocations whenever a plugin restarts.
  const requests = Object.values(group.Volumes ?? {}).filter(({ Type }) => Type !== "csi");
  return requests.map((request) => {
    if (request.Type !== "host")
      return { reason: `unknown type of volume ${request.Source}`, kind: "volume", holds: () => false };
    const unfit = (node: Node, index: number): string | null =>
      volumeUnfit(view, node, Namespace, { name: volumeName(request, index), request });
    return {
      reason: "missing compatible host volumes",
      kind: "volume",
      wanted: (index) => volumeName(request, index),
      actual: (node, index) => (nodeVolume(node, volumeName(request, index)) ? unfit(node, index) : null),
      holds: (node, index) => unfit(node, index) === null,
    };
  });
}

function claimFilters(group: TaskGroup, volumes: VolumeUsage): NodeFilter[] {
  const sticky = Object.values(group.Volumes ?? {}).filter(({ Type, Sticky }) => Sticky && Type === "host");
  return sticky.map((request) => ({
    reason: `claims on sticky volume ${request.Source}`,
    kind: "volume",
    holds: (node, index) => volumes.claimAllows(group, index, { name: volumeName(request, index), request }, node),
  }));
}

function deviceFilters(group: TaskGroup): NodeFilter[] {
  const requests: RequestedDevice[] = group.Tasks.flatMap((task) => task.Resources.Devices ?? []);
  if (requests.length === 0) return [];
  return [
    {
      reason: "missing devices",
      kind: "device",
      wanted: () => requests.map(({ Name, Count }) => `${Count} ${Name}`).join(", "),
      actual: (node) => deviceNames(node).join(", ") || null,
      holds: (node) => hasDevices(requests, node),
    },
  ];
}

function deviceNames(node: Node): string[] {
  return (node.NodeResources?.Devices ?? []).map(deviceName);
}

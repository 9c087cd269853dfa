// What the cluster network should hold, by the rest of the state. `Assigned` is left to `assignments.ts`.
import {
  availability,
  hasServedAtLastReport,
  isKnownToServe,
  isLastResort,
  mayServeUntilReplaced,
} from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  clusterNetworkOf,
  findGroup,
  type GroupEntry,
  isParameterized,
  isPeriodic,
  isUnresponsiveNode,
  type Job,
  type NamespaceEntry,
  NETWORK_ATTRIBUTES,
  NETWORK_KEYS,
  type NodeEntry,
  NodeStatus,
  parseRange,
  shownNodeStatus,
  SHUTDOWN_DELAY_EVENT,
  terminalStatus,
} from "@steppe/structs";

/** Every node has a firewall rule for each target, and gets the whole list when one changes. */
const TARGETS_MAX = 256;

export const usesClusterNetwork = (job: Job | undefined): boolean => job?.TaskGroups?.some(clusterNetworkOf) ?? false;

export const isInClusterNetwork = ({ Job: job, TaskGroup: name }: Allocation): boolean =>
  usesClusterNetwork(job) && clusterNetworkOf(findGroup(job, name)) !== undefined;

/** A node that is down stays a member until it is collected, because its tasks may still run. */
export function nodeEntries(view: ReadView, NodeID: string): NodeEntry[] {
  const { [NETWORK_ATTRIBUTES.address]: HostIP = "", [NETWORK_ATTRIBUTES.formerAddress]: FormerIP = "" } =
    view.get("nodes", NodeID)?.Attributes ?? {};
  return isAddress(HostIP)
    ? [{ Kind: "node", NodeID, HostIP, ...(isAddress(FormerIP) && { FormerIP }), Assigned: "" }]
    : [];
}

/** A namespace keeps its entry from its first group on, until it is deleted. */
export function namespaceEntries(view: ReadView, Namespace: string): NamespaceEntry[] {
  const row = view.get("namespaces", Namespace);
  const [group] = view.scan("clusterNetwork", { prefix: NETWORK_KEYS.groups(Namespace) });
  if (!group && !(row && view.get("clusterNetwork", NETWORK_KEYS.namespace(Namespace)))) return [];
  return [{ Kind: "namespace", Namespace, AllowedFrom: row?.Capabilities?.AllowNetworkFrom ?? [], Assigned: "" }];
}

/** The groups of the job, and those of its earlier versions that still have allocations. */
export function groupEntries(view: ReadView, Namespace: string, JobID: string): GroupEntry[] {
  const job = view.get("jobs", jobKey(Namespace, JobID));
  // Clients can still have connections to a lost allocation.
  const liveOrLost = view
    .byIndex("allocations", "byJob", jobKey(Namespace, JobID))
    .filter((alloc) => !clientTerminal(alloc) || alloc.ClientStatus === AllocClientStatus.lost)
    .filter(isInClusterNetwork);
  const live = liveOrLost.filter((alloc) => !clientTerminal(alloc));
  const byGroup = Map.groupBy(liveOrLost, ({ TaskGroup }) => TaskGroup);
  // A parent never runs. Its children can queue and stay by the thousand, so they hold addresses only while they run.
  const holdsAddresses = job && (job.ParentID ? live.length > 0 : !isPeriodic(job) && !isParameterized(job));
  const declared = holdsAddresses ? job.TaskGroups.filter(clusterNetworkOf) : [];
  const aliases = new Map(declared.map((group) => [group.Name, clusterNetworkOf(group)?.Aliases ?? []]));
  const JobIndex = live.reduce((newest, { Job }) => Math.max(newest, Job.JobModifyIndex), job?.JobModifyIndex ?? 0);
  return [...new Set([...aliases.keys(), ...live.map(({ TaskGroup }) => TaskGroup)])].map((TaskGroup) => ({
    Kind: "group",
    Namespace,
    JobID,
    TaskGroup,
    JobIndex,
    Aliases: aliases.get(TaskGroup) ?? [],
    ...allTargetsOf(view, byGroup.get(TaskGroup) ?? []),
    Assigned: "",
  }));
}

type AllTargets = Pick<GroupEntry, "Targets" | "SilentTargets" | "LostTargets">;

function allTargetsOf(view: ReadView, allocs: readonly Allocation[]): AllTargets {
  const Targets = targetsOf(view, allocs);
  const isAway = ({ NodeID }: Allocation): boolean => {
    const node = view.get("nodes", NodeID);
    return node !== undefined && isUnresponsiveNode(node);
  };
  const isLeftOut = (alloc: Allocation): boolean =>
    isAway(alloc) && isAddress(addressOf(alloc)) && !Targets.includes(addressOf(alloc));
  const silent = allocs.filter(isLeftOut).map(addressOf);
  // A copy that is only starting must not take the calls of one whose agent has just left.
  const isPassedOver = (alloc: Allocation): boolean =>
    isLeftOut(alloc) &&
    !terminalStatus(alloc) &&
    !isLeaving(alloc) &&
    hasServedAtLastReport(alloc) &&
    mayServeUntilReplaced(alloc);
  const lost = allocs.some((alloc) => isKnownToServe(view, alloc, Infinity))
    ? []
    : allocs.filter((alloc) => isAddress(addressOf(alloc)) && (isLastResort(view, alloc) || isPassedOver(alloc)));
  return {
    Targets,
    ...(Targets.length > 0 && silent.length > 0 && { SilentTargets: silent.sort().slice(0, TARGETS_MAX) }),
    ...(lost.length > 0 && { LostTargets: lost.map(addressOf).sort().slice(0, TARGETS_MAX) }),
  };
}

/**
 * The instances that serve. Without any, those whose checks have not failed, as when an update starts them again. Then
 * all that run: a service may call itself before its checks pass. Last come those on silent or disconnected nodes,
 * where perhaps only the agent is away.
 */
function targetsOf(view: ReadView, allocs: readonly Allocation[]): string[] {
  const staying = allocs.filter((alloc) => isAddress(addressOf(alloc)) && !terminalStatus(alloc));
  const nodeStatus = ({ NodeID }: Allocation): string =>
    shownNodeStatus(view.get("nodes", NodeID) ?? { Status: NodeStatus.down });
  const runs = (alloc: Allocation): boolean =>
    alloc.ClientStatus === AllocClientStatus.running && nodeStatus(alloc) === NodeStatus.ready;
  const preferences = [
    (alloc: Allocation) => isKnownToServe(view, alloc, Infinity),
    (alloc: Allocation) => runs(alloc) && availability(alloc) !== "down",
    runs,
    (alloc: Allocation) => alloc.ClientStatus !== AllocClientStatus.pending && nodeStatus(alloc) !== NodeStatus.down,
  ];
  for (const isPreferred of preferences) {
    const found = new Set<string>();
    for (const alloc of staying)
      if (found.size < TARGETS_MAX && isPreferred(alloc) && !isLeaving(alloc)) found.add(addressOf(alloc));
    if (found.size > 0) return [...found].sort();
  }
  return [];
}

/** Whether a task waits for its `shutdown_delay`, which it also does before a restart. */
const isLeaving = ({ TaskStates }: Allocation): boolean =>
  Object.values(TaskStates ?? {}).some(({ Events }) => Events?.at(-1)?.Type === SHUTDOWN_DELAY_EVENT);

const addressOf = ({ NetworkStatus }: Allocation): string => NetworkStatus?.Address ?? "";

/** Node agents report these texts, and other nodes put them into commands. */
const isAddress = (text: string): boolean => !text.includes("/") && parseRange(text) !== undefined;

/** Whether some allocation has an address in the cluster network. */
export function hasConnectedAllocations(view: ReadView): boolean {
  for (const row of view.scan("clusterNetwork", { prefix: "group\0" })) {
    const { Namespace, JobID } = row as GroupEntry;
    const allocs = view.byIndex("allocations", "byJob", jobKey(Namespace, JobID));
    if (allocs.some((alloc) => !clientTerminal(alloc) && addressOf(alloc) && isInClusterNetwork(alloc))) return true;
  }
  return false;
}

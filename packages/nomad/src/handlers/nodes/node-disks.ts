// What the servers and a node tell each other about its disk, and about the sticky disks on it.
import type { ServerContext } from "@steppe/server-context";
import { jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  type AssignedDisk,
  clientTerminal,
  DISK_ATTRIBUTES,
  diskReceivedMessage,
  findGroup,
  hasStarted,
  keepsDisk,
  type Node,
  NodeStatus,
  predecessorsOf,
  serverTerminal,
} from "@steppe/structs";

/** A node has few events, and many disks must not displace all others. */
const KEPT_EVENTS_MAX = 3;

/** Adds an event to the node when its disk has become nearly full or has room again, and for each disk it keeps. */
export async function recordDiskState(context: ServerContext, before: Node | undefined, node: Node): Promise<void> {
  const { keptPrefix, low } = DISK_ATTRIBUTES;
  const [was, now] = [before?.Attributes ?? {}, node.Attributes ?? {}];
  const kept = Object.keys(now).filter((key) => key.startsWith(keptPrefix) && !(key in was));
  const messages = kept
    .slice(0, KEPT_EVENTS_MAX)
    .map((key) => `No allocation has taken over a sticky disk. Its files stay in ${now[key]}`);
  if (kept.length > KEPT_EVENTS_MAX) messages.push(`More sticky disks stay: see the attributes ${keptPrefix}*`);
  if (was[low] !== now[low])
    messages.push(
      now[low] === undefined
        ? "The disk has room again"
        : `The disk of ${now[low]} is nearly full: the node takes no additional work`,
    );
  for (const message of messages) {
    const status = context.state.get("nodes", node.ID)?.Status;
    if (status !== NodeStatus.ready) return;
    const nowMs = context.clock.nowMs();
    await context.propose("nodeStatusUpdate", { nodeID: node.ID, status, nowMs, message, evaluations: [] });
  }
}

export function hasStickyDisk(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  return group !== undefined && keepsDisk(group);
}

/** What the allocation's node cannot know about its sticky disk. */
export function assignedDisk(view: ReadView, alloc: Allocation): AssignedDisk | undefined {
  if (!hasStickyDisk(alloc)) return undefined;
  if (serverTerminal(alloc) || clientTerminal(alloc)) {
    if (isPurged(view, alloc) || hasMigrated(view, alloc)) return { DiskReleased: true };
    return hasStartedElsewhere(view, alloc) ? { DiskStranded: true } : undefined;
  }
  const previous = view.get("allocations", predecessorsOf(alloc).at(-1) ?? "");
  return previous && { DiskNodeName: previous.NodeName };
}

/**
 * The index of the change that has released or stranded the allocation's disk, or a later one. It wakes the node's
 * blocking query, because the node never learns of that once the servers have collected the allocation.
 */
export function releaseIndex(view: ReadView, alloc: Allocation): number {
  if (!isPurged(view, alloc)) return view.get("allocations", alloc.NextAllocation ?? "")?.ModifyIndex ?? 0;
  const key = jobKeyOf(alloc);
  // A purge leaves only its evaluation. The index of the table of jobs would wake the node for every other job.
  return view.get("jobs", key)?.CreateIndex ?? view.valueIndex("evaluations", "byJob", key);
}

/** The collector deletes such allocations before their job, so only a purge leaves them without it. */
const isPurged = (view: ReadView, { Namespace, JobID, Job }: Allocation): boolean =>
  view.get("jobs", jobKey(Namespace, JobID))?.CreateIndex !== Job.CreateIndex;

function hasMigrated(view: ReadView, { ID, NextAllocation }: Allocation): boolean {
  const states = Object.values(view.get("allocations", NextAllocation ?? "")?.TaskStates ?? {});
  const message = diskReceivedMessage(ID);
  return states.some((state) => state?.StartedAt && state.Events?.some((event) => event.Message === message));
}

/** A node is not sent `NextAllocation` of a copy that had stopped earlier. A collected successor counts as started. */
function hasStartedElsewhere(view: ReadView, { NodeID, NextAllocation }: Allocation): boolean {
  const next = NextAllocation ? view.get("allocations", NextAllocation) : undefined;
  return next ? next.NodeID !== NodeID && hasStarted(next) : Boolean(NextAllocation);
}

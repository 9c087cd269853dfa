import type { ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  disconnectPolicy,
  isComposeRun,
  isExclusiveRun,
  isUnreachableNode,
  isUnresponsiveNode,
  type Job,
  JobType,
  NodeStatus,
  ONE_OFF_META,
  serverTerminal,
  type TaskGroup,
  terminalStatus,
  wasInterrupted,
} from "@steppe/structs";
import { losesVolume } from "../nodes/volumes.js";
import { wasDrainedInOutage } from "../outages.js";
import { lostAtMs, statusSinceMs, survivesDisconnect, wasStoppedOnClient } from "./disconnection.js";
import { displacedCopies } from "./displaced-copies.js";
import {
  hasAttemptsLeft,
  isAbandonedIn,
  isDue,
  ownReschedulePolicy,
  replaceDisconnectedAtMs,
  rescheduleDecision,
} from "./reschedule.js";
import { StopReason } from "./stop-reasons.js";

/** A group's classified allocations. Only `displaced`, `later` and the sets overlap other lists. */
export interface ClassifiedAllocations {
  /** Running or pending. */
  live: Allocation[];
  /** Failed, and rescheduled later or never. Keeps its slot and its name. */
  failed: Allocation[];
  /** Batch allocations that completed successfully and never run again. */
  done: Allocation[];
  /** Batch allocations that a drain or an operator stops without a replacement. Keeps its slot and its name. */
  interrupted: Allocation[];
  /** Running, and marked for migration. */
  migrating: Allocation[];
  /** The node is down or removed. */
  lost: Allocation[];
  /** Failed, and to be replaced now. */
  rescheduled: Allocation[];
  /** Running on a node that has just disconnected; to be marked unknown. */
  disconnecting: Allocation[];
  /** Marked unknown; the node may reconnect. */
  unknown: Allocation[];
  /** Was unknown, and the node has reconnected. */
  reconnecting: Allocation[];
  /** Lost, but its client may not have stopped it yet. Keeps its slot until then, or for good if it is exclusive. */
  stopping: Allocation[];
  /** Drained, lost or preempted, at a time when there was no room for a replacement. */
  displaced: Allocation[];
  /** Allocations from `failed` and `stopping` that need a follow-up evaluation at `atMs`. */
  later: { alloc: Allocation; atMs: number }[];
  /** Allocations from `disconnecting` and `unknown` that are not replaced, or not yet. */
  awaited: Set<Allocation>;
  /** Allocations whose node does not respond, whatever their rows say. */
  silent: Set<Allocation>;
  /** Allocations from `reconnecting` whose node was drained while it was away. */
  drained: Set<Allocation>;
}

/** The names of the lists of allocations, in the order in which changes to them are made. */
export const allocationLists = [
  "live",
  "failed",
  "done",
  "migrating",
  "lost",
  "rescheduled",
  "disconnecting",
  "unknown",
  "reconnecting",
  "stopping",
] as const;

/** The evaluation's ID and time, which decide whether a reschedule is due. */
export interface ClassificationScope {
  readonly id: string;
  readonly nowMs: number;
  /** The allocations that this failed deployment has tried in vain are not rescheduled. */
  readonly failedDeployment?: Deployment | undefined;
  /** The new version is held back, so an old allocation is replaced under its own policy. */
  readonly keepsVersions?: boolean;
}

const ALLOCATIONS_PER_SLICE = 512;

function noAllocations(): ClassifiedAllocations {
  return {
    live: [],
    failed: [],
    done: [],
    interrupted: [],
    migrating: [],
    lost: [],
    rescheduled: [],
    disconnecting: [],
    unknown: [],
    reconnecting: [],
    stopping: [],
    displaced: [],
    later: [],
    awaited: new Set(),
    silent: new Set(),
    drained: new Set(),
  };
}

/** Classifies a group's allocations. Terminal ones that need no action are left out. */
export function* classifyAllocations(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  scope: ClassificationScope,
): Generator<void, ClassifiedAllocations> {
  const lists = noAllocations();
  lists.displaced = displacedCopies(view, job, group, allocs);
  const batch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  let seen = 0;
  for (const alloc of allocs) {
    if (++seen % ALLOCATIONS_PER_SLICE === 0) yield;
    const isLost = alloc.ClientStatus === AllocClientStatus.lost;
    if (batch && isOfOlderJob(alloc, job) && terminalStatus(alloc) && !isLost) continue;
    if (job.Type === JobType.batch && isOfVersion(alloc, job) && staysStopped(alloc, group, scope)) {
      lists.interrupted.push(alloc);
      continue;
    }
    switch (alloc.ClientStatus) {
      case AllocClientStatus.complete:
        if (batch && !serverTerminal(alloc) && !wasStoppedOnClient(alloc)) lists.done.push(alloc);
        break;
      case AllocClientStatus.failed:
        if (!serverTerminal(alloc) && !alloc.NextAllocation) classifyFailed(lists, alloc, job, group, scope);
        break;
      case AllocClientStatus.lost:
        if (staysLost(alloc, job)) lists.stopping.push(alloc);
        else classifyLost(lists, alloc, scope.nowMs);
        break;
      default:
        if (!serverTerminal(alloc)) classifyLive(lists, alloc, view, scope.nowMs);
    }
  }
  for (const alloc of lists.lost.splice(0)) lists[staysLost(alloc, job) ? "stopping" : "lost"].push(alloc);
  // A one-off command that was preempted is not replaced either.
  for (const alloc of isOneOff(job) ? lists.displaced.splice(0) : [])
    if (!lists.stopping.includes(alloc) && !lists.interrupted.includes(alloc)) lists.done.push(alloc);
  for (const alloc of [...lists.disconnecting, ...lists.unknown])
    if (awaitsReport(alloc) || !isDue(replaceDisconnectedAtMs(alloc, scope.nowMs), scope.nowMs))
      lists.awaited.add(alloc);
  return lists;
}

const isOneOff = ({ Type, Meta }: Job): boolean => Type === JobType.batch && Meta?.[ONE_OFF_META] !== undefined;

/**
 * Whether only a new version of its job repeats a lost run. A Compose service that runs once may have done its work, or
 * still do it. A one-off command starts only for its attached caller, so a replacement would fail and hide the reason.
 */
const staysLost = (alloc: Allocation, job: Job): boolean =>
  (isComposeRun(job) || isOneOff(job)) && isOfVersion(alloc, job) && !alloc.NextAllocation;

/** Whether a returning node has kept this lost allocation, and has yet to report what has become of it. */
const awaitsReport = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.unknown && !survivesDisconnect(alloc);

/** Whether a batch allocation is stopped, by a drain or with a request to reschedule, and is not replaced. */
function staysStopped(alloc: Allocation, group: TaskGroup, { nowMs }: ClassificationScope): boolean {
  const { Migrate, MigrateDisablePlacement, Reschedule } = alloc.DesiredTransition ?? {};
  if (!Migrate || alloc.NextAllocation) return false;
  if (terminalStatus(alloc)) return wasInterrupted(alloc) && MigrateDisablePlacement === true;
  return (
    MigrateDisablePlacement === true || (Reschedule === true && !hasAttemptsLeft(alloc, group.ReschedulePolicy, nowMs))
  );
}

function classifyFailed(
  lists: ClassifiedAllocations,
  alloc: Allocation,
  job: Job,
  group: TaskGroup,
  scope: ClassificationScope,
): void {
  const policy = scope.keepsVersions ? ownReschedulePolicy(alloc) : group.ReschedulePolicy;
  const decision = isAbandonedIn(job, scope.failedDeployment, alloc)
    ? ({ kind: "never" } as const)
    : rescheduleDecision(alloc, policy, scope.nowMs, scope.id);
  if (decision.kind === "now") {
    lists.rescheduled.push(alloc);
    return;
  }
  lists.failed.push(alloc);
  if (decision.kind === "later") lists.later.push({ alloc, atMs: decision.atMs });
}

/** With `stop_on_client_after`, a lost allocation is not replaced until its client must have stopped it. */
function classifyLost(lists: ClassifiedAllocations, alloc: Allocation, nowMs: number): void {
  const { stopAfterMs } = disconnectPolicy(alloc);
  if (stopAfterMs === undefined || alloc.NextAllocation || alloc.DesiredDescription !== StopReason.lost) return;
  const lostMs = statusSinceMs(alloc, AllocClientStatus.lost);
  if (lostMs === undefined || lostMs + stopAfterMs <= nowMs) return;
  lists.stopping.push(alloc);
  // Its follow-up runs early if it also serves a group with a shorter time.
  lists.later.push({ alloc, atMs: Math.ceil(lostMs + stopAfterMs) });
}

function classifyLive(lists: ClassifiedAllocations, alloc: Allocation, view: ReadView, nowMs: number): void {
  const node = view.get("nodes", alloc.NodeID);
  const disconnected = node !== undefined && isUnreachableNode(node);
  const unknown = alloc.ClientStatus === AllocClientStatus.unknown;
  if (node && isUnresponsiveNode(node)) lists.silent.add(alloc);
  if (!node || (unknown && Math.floor(lostAtMs(alloc, nowMs)) <= nowMs)) lists.lost.push(alloc);
  else if (disconnected && awaitsReport(alloc)) classifyDisconnected(lists, alloc, node.Status, nowMs);
  else if ((disconnected || unknown) && losesVolume(view, node, alloc)) lists.lost.push(alloc);
  else if (unknown) lists.unknown.push(alloc);
  else if (disconnected) classifyDisconnected(lists, alloc, node.Status, nowMs);
  else if (statusSinceMs(alloc, AllocClientStatus.unknown) !== undefined) {
    lists.reconnecting.push(alloc);
    if (wasDrainedInOutage(node)) lists.drained.add(alloc);
  } else if (alloc.DesiredTransition?.Migrate) lists.migrating.push(alloc);
  else lists.live.push(alloc);
}

/** A pending allocation has nothing to reconnect to. An exclusive one waits, because it may have started unreported. */
function classifyDisconnected(
  lists: ClassifiedAllocations,
  alloc: Allocation,
  nodeStatus: string,
  nowMs: number,
): void {
  const policy = disconnectPolicy(alloc);
  const waits = !policy.replace || (nodeStatus === NodeStatus.disconnected && survivesDisconnect(alloc));
  const mayRun = alloc.ClientStatus === AllocClientStatus.running || isExclusiveRun(alloc);
  if (waits && mayRun) lists.disconnecting.push(alloc);
  else if (policy.stopAfterMs !== undefined && policy.lostAfterMs === 0) {
    lists.stopping.push(alloc);
    lists.later.push({ alloc, atMs: nowMs + policy.stopAfterMs });
  } else lists.lost.push(alloc);
}

/** Whether an allocation runs exactly this version of the job. A purged and re-registered job restarts at version 0. */
export function isOfVersion(alloc: Allocation, job: Job): boolean {
  return alloc.Job.Version === job.Version && alloc.Job.CreateIndex === job.CreateIndex;
}

/** Whether an allocation needs a stop: it is not terminal, has failed and awaits its replacement, or may return. */
export function needsStop(alloc: Allocation): boolean {
  return !serverTerminal(alloc) && alloc.ClientStatus !== AllocClientStatus.complete;
}

function isOfOlderJob(alloc: Allocation, job: Job): boolean {
  return alloc.Job.CreateIndex < job.CreateIndex || alloc.Job.Version < job.Version;
}

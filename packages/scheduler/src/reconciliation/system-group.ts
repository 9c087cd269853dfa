import {
  type Allocation,
  AllocClientStatus,
  type DesiredUpdates,
  EvalTrigger,
  isCanary,
  isSilentNode,
  type Job,
  JobType,
  type Node,
  nodeReady,
  NodeStatus,
  type TaskGroup,
  wasInterrupted,
} from "@steppe/structs";
import type { EvaluationRun } from "../evaluation-run.js";
import { inPoolAndDatacenters, poolsClosedTo } from "../nodes/node-set.js";
import { applyDisconnects } from "./allocation-changes.js";
import { type ClassifiedAllocations, isOfVersion, needsStop } from "./classification.js";
import { FollowUps } from "./follow-ups.js";
import { retriesImages, systemReturnPolicy } from "./reschedule.js";
import { StopReason } from "./stop-reasons.js";
import { needsReplacement } from "./task-changes.js";

/** The allocations of a system or sysbatch group that are not stopped at once, by what they need. */
export interface SystemAllocations {
  /** IDs of the nodes that need no further allocation. */
  readonly taken: Set<string>;
  /** Of the job's version, on a reachable node. */
  readonly current: Allocation[];
  readonly inPlace: Allocation[];
  /** To be replaced on their nodes. `isRetry`: only to try the same tasks again. */
  readonly outdated: { readonly node: Node; readonly previous: Allocation; readonly isRetry?: true }[];
  /** Of an older version, on a node that the job no longer matches. */
  readonly unmatched: Allocation[];
  /** Of an older version, on an ineligible node, where they cannot be replaced. */
  readonly stranded: Allocation[];
}

interface SystemGroup {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
  readonly lists: ClassifiedAllocations;
  readonly updates: DesiredUpdates;
  /** See unproven-copies.ts. */
  readonly retried: ReadonlySet<Allocation>;
}

/** Sorts a group's allocations, and stops those that are lost, migrating or surplus. */
export function sortSystemAllocations(run: EvaluationRun, input: SystemGroup): SystemAllocations {
  const { job, group, lists, updates } = input;
  reconcileUnreachable(run, input);
  const taken = new Set([...finished(input), ...lists.disconnecting, ...lists.unknown].map(({ NodeID }) => NodeID));
  const sorted: SystemAllocations = { taken, current: [], inPlace: [], outdated: [], unmatched: [], stranded: [] };
  const closed = poolsClosedTo(run.view, job.Namespace);
  for (const alloc of [...lists.live, ...lists.migrating, ...lists.reconnecting]) {
    const node = run.view.get("nodes", alloc.NodeID);
    const migrates = alloc.DesiredTransition?.Migrate === true;
    const inScope = node !== undefined && inPoolAndDatacenters(node, job, closed);
    if (!node || migrates || taken.has(node.ID) || (!inScope && isOfVersion(alloc, job))) {
      run.stopAbsent({ alloc, reason: migrates ? StopReason.migrating : StopReason.notNeeded });
      updates.Stop++;
      continue;
    }
    taken.add(node.ID);
    run.placements.add(group.Name, node.ID);
    if (isOfVersion(alloc, job)) sorted.current.push(alloc);
    else if (inScope && updatesInPlace(alloc, job, group) && run.feasibility(job, group).canStay(alloc, node)) {
      // A copy that cannot be replaced on its node is worth more than none.
      if (input.retried.has(alloc) && nodeReady(node) && run.feasibility(job, group).infeasible(node) === null)
        sorted.outdated.push({ node, previous: alloc, isRetry: true });
      else sorted.inPlace.push(alloc);
    } else if (!inScope || run.feasibility(job, group).infeasible(node) !== null) sorted.unmatched.push(alloc);
    else if (nodeReady(node)) sorted.outdated.push({ node, previous: alloc });
    else if (node.Status === NodeStatus.ready && !node.DrainStrategy && !isSilentNode(node))
      sorted.stranded.push(alloc);
    // A drain stops system allocations last, and a node that is starting or silent is evaluated when it is ready.
    else updates.Ignore++;
  }
  // A stopped sysbatch allocation keeps further ones off its node, but does not displace one that runs there.
  if (job.Type === JobType.sysbatch)
    for (const alloc of [...lists.migrating, ...input.allocs.filter(wasInterrupted)])
      if (isOfVersion(alloc, job)) taken.add(alloc.NodeID);
  awaitReturnDelays(run, input, taken);
  updates.Ignore += sorted.current.length;
  updates.InPlaceUpdate = sorted.inPlace.length;
  return sorted;
}

/** Keeps a version off the nodes where it has just filled the disk or lacked an image, and plans its return. */
function awaitReturnDelays(run: EvaluationRun, { job, lists }: SystemGroup, taken: Set<string>): void {
  const followUps = new FollowUps(run);
  for (const { alloc, atMs } of lists.later) {
    // An old version that was placed while the new one is held back must wait too.
    const hasNewVersion = !isOfVersion(alloc, job) && job.JobModifyIndex > alloc.CreateIndex;
    if (!systemReturnPolicy(alloc) || hasNewVersion || !run.view.get("nodes", alloc.NodeID)) continue;
    // A user's `job run` or `job eval` pulls again at once.
    if (retriesImages(alloc) && run.evaluation.TriggeredBy === EvalTrigger.jobRegister) continue;
    taken.add(alloc.NodeID);
    followUps.request(alloc, atMs, EvalTrigger.allocReschedule);
  }
  followUps.create();
}

/** An unpromoted canary is replaced. In place it would lose its mark, and further nodes would get canaries. */
const updatesInPlace = (alloc: Allocation, job: Job, { Update }: TaskGroup): boolean =>
  alloc.Job.CreateIndex === job.CreateIndex &&
  !needsReplacement(alloc.Job, job, alloc.TaskGroup) &&
  !(Update?.Canary && isCanary(alloc));

/** A version of a sysbatch job runs once on a node, whether it succeeds or fails. */
function finished({ job, lists }: SystemGroup): Allocation[] {
  if (job.Type !== JobType.sysbatch) return [];
  return [...lists.done, ...lists.failed.filter((alloc) => isOfVersion(alloc, job))];
}

function reconcileUnreachable(run: EvaluationRun, { job, allocs, lists, updates }: SystemGroup): void {
  for (const alloc of [...lists.lost, ...lists.stopping]) {
    if (!needsStop(alloc)) continue;
    // Sysbatch work has no replacement elsewhere. It is not stopped, so that it continues if its node returns.
    if (job.Type === JobType.sysbatch && isOfVersion(alloc, job)) run.builder.markLost(alloc);
    else run.stopAbsent({ alloc, reason: StopReason.lost, clientStatus: AllocClientStatus.lost });
    updates.Stop++;
  }
  for (const alloc of allocs)
    if (mayReturn(alloc) && !isOfVersion(alloc, job)) run.stopAbsent({ alloc, reason: StopReason.notNeeded });
  // Nothing replaces a failed copy whose node was deleted, so it would count against the job's health for ever.
  for (const alloc of job.Type === JobType.system ? [...lists.failed, ...lists.rescheduled] : [])
    if (!run.view.get("nodes", alloc.NodeID)) run.stopAbsent({ alloc, reason: StopReason.notNeeded });
  const followUps = new FollowUps(run);
  applyDisconnects(run, followUps, { disconnects: lists.disconnecting, reconnects: lists.reconnecting }, lists.unknown);
  followUps.create();
  updates.Disconnect = lists.disconnecting.length;
  updates.Reconnect = lists.reconnecting.length;
}

/** Whether an allocation is lost, but has not been stopped. */
export const mayReturn = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.lost && needsStop(alloc);

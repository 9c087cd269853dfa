import {
  type Allocation,
  deploymentActive,
  DeploymentStatus,
  findGroup,
  type Job,
  JobType,
  type Node,
  type TaskGroup,
} from "@steppe/structs";
import { allocationName } from "./reconciliation/allocation-row.js";
import { applyDisconnects } from "./reconciliation/allocation-changes.js";
import { isCanary } from "./reconciliation/canaries.js";
import {
  classifyAllocations,
  type ClassifiedAllocations,
  isOfVersion,
  needsStop,
} from "./reconciliation/classification.js";
import type { SchedulerResult } from "./context.js";
import {
  beginsDeployment,
  findDeployments,
  type JobDeployments,
  groupRollout,
  usesDeployments,
  newDeployment,
  type Rollout,
} from "./reconciliation/deployments.js";
import { type EvaluationRun, isChoice } from "./evaluation-run.js";
import { FollowUps } from "./reconciliation/follow-ups.js";
import { inPoolAndDatacenters, poolsClosedTo } from "./nodes/node-set.js";
import { noUpdates, StopReason } from "./reconciliation/reconciler.js";
import { endDeployment, groupAllocations } from "./service.js";
import { needsReplacement } from "./reconciliation/task-changes.js";

const NODES_PER_SLICE = 16;

interface NodeWork {
  readonly node: Node;
  readonly previous: Allocation | null;
  readonly canary: boolean;
  readonly job: Job;
}

/** The changes that one group of a system job needs. */
interface GroupWork {
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
  readonly updates: ReturnType<typeof noUpdates>;
  /** Allocations to update in place. */
  readonly inPlace: readonly Allocation[];
  /** In the order in which they are placed. */
  readonly work: readonly NodeWork[];
  readonly waiting: number;
  /** How many nodes are to run the group. `canaries` of them get a new version first. */
  readonly total: number;
  readonly canaries: number;
  /** The group waits for other jobs, so nothing is placed. */
  readonly waitsForJobs: boolean;
}

/** Evaluates a system or sysbatch job: one allocation of each group on every feasible node. */
export function* scheduleSystem(run: EvaluationRun): Generator<void, SchedulerResult> {
  const deployments = findDeployments(run.view, run.evaluation.Namespace, run.evaluation.JobID, run.job);
  for (const update of deployments.cancelled) run.builder.updateDeployment(update);
  const job = run.activeJob;
  const byGroup = groupAllocations(run.allocs);
  for (const [name, allocs] of byGroup) {
    if (!job?.TaskGroups.some((group) => group.Name === name)) stopGroup(run, name, allocs);
  }
  if (!job) return run.finish();
  const works: GroupWork[] = [];
  for (const group of job.TaskGroups)
    works.push(yield* examineGroup(run, job, group, byGroup.get(group.Name) ?? [], deployments));
  decideDeployment(run, job, works, deployments);
  for (const { group, updates, inPlace, work, waitsForJobs } of works) {
    for (const alloc of inPlace)
      run.builder.updateInPlace(job, alloc, usesDeployments(job, group) ? run.deploymentID : "");
    if (waitsForJobs) {
      run.queued[group.Name] = work.length;
      continue;
    }
    let seen = 0;
    for (const each of work) {
      placeOn(run, job, group, each, updates);
      if (++seen % NODES_PER_SLICE === 0) yield;
    }
  }
  return run.finish();
}

function stopGroup(run: EvaluationRun, name: string, allocs: readonly Allocation[]): void {
  const updates = noUpdates();
  for (const alloc of allocs) {
    if (!needsStop(alloc)) continue;
    run.stop({ alloc, reason: StopReason.notNeeded });
    updates.Stop++;
  }
  run.builder.countUpdates(name, updates);
}

/** Finds the nodes that need a placement, and stops surplus allocations. */
function* examineGroup(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  { current }: JobDeployments,
): Generator<void, GroupWork> {
  run.queued[group.Name] = 0;
  const updates = noUpdates();
  run.builder.countUpdates(group.Name, updates);
  const lists = yield* classifyAllocations(run.view, job, group, allocs, {
    id: run.evaluation.ID,
    nowMs: run.context.nowMs,
    failedDeploymentID: current?.Status === DeploymentStatus.failed ? current.ID : undefined,
  });
  const { taken, outdated, inPlace } = reconcileExisting(run, job, group, lists, updates);
  yield;
  const { nodes } = yield* run.loadNodes();
  const feasibility = run.feasibility(job, group);
  const missing = nodes.filter((node) => !taken.has(node.ID));
  const total = taken.size + missing.filter((node) => feasibility.infeasible(node) === null).length;
  const rollout = groupRollout(job, group, current, allocs);
  const { due, canaries, canarying } = dueNow(lists, outdated, rollout, total);
  const failed = new Map(lists.failed.map((alloc) => [alloc.NodeID, alloc]));
  // During the canary phase, a new node gets the old version.
  const version = canarying ? (outdated[0]?.previous.Job ?? job) : job;
  const work: NodeWork[] = [
    ...due.map(({ node, previous }) => ({ node, previous, canary: canarying, job })),
    ...missing.map((node) => ({ node, previous: failed.get(node.ID) ?? null, canary: false, job: version })),
  ];
  for (const { previous } of outdated.slice(due.length)) run.placements.add(group.Name, previous.NodeID);
  updates.Ignore += outdated.length - due.length;
  const waitsForJobs = work.length > 0 && run.awaitedJobs(job, group).length > 0;
  return {
    group,
    allocs,
    updates,
    inPlace,
    work,
    waiting: outdated.length - due.length,
    total,
    canaries,
    waitsForJobs,
  };
}

interface Outdated {
  readonly node: Node;
  readonly previous: Allocation;
}

/** The outdated allocations to replace now, limited by `max_parallel` or by the number of canaries. */
function dueNow(
  lists: ClassifiedAllocations,
  outdated: readonly Outdated[],
  rollout: Rollout,
  total: number,
): { due: readonly Outdated[]; canaries: number; canarying: boolean } {
  // A system job's canaries are a percentage of its nodes.
  const canaries = Math.ceil((Math.min(rollout.canaries, 100) / 100) * total);
  const placed = lists.live.filter((alloc) => isCanary(alloc) && alloc.DeploymentID === rollout.deploymentID).length;
  const canarying = canaries > 0 && !rollout.promoted && (rollout.canarying || outdated.length > 0);
  if (!canarying) return { due: outdated.slice(0, rollout.replacements), canaries: 0, canarying };
  const limit = rollout.mayPlace ? Math.max(canaries - placed, 0) : 0;
  return { due: outdated.slice(0, limit), canaries, canarying };
}

/** Finds the nodes that already have an allocation (`taken`) and the outdated allocations, and stops the surplus. */
function reconcileExisting(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  lists: ClassifiedAllocations,
  updates: ReturnType<typeof noUpdates>,
): { taken: Set<string>; outdated: Outdated[]; inPlace: Allocation[] } {
  const taken = new Set<string>();
  const outdated: Outdated[] = [];
  const inPlace: Allocation[] = [];
  for (const alloc of [...lists.lost, ...lists.stopping]) {
    if (!needsStop(alloc)) continue;
    run.stopAbsent({ alloc, reason: StopReason.lost, clientStatus: "lost" });
    updates.Stop++;
  }
  const followUps = new FollowUps(run);
  applyDisconnects(run, followUps, { disconnects: lists.disconnecting, reconnects: lists.reconnecting });
  followUps.create();
  updates.Disconnect = lists.disconnecting.length;
  updates.Reconnect = lists.reconnecting.length;
  // A sysbatch allocation that has finished, successfully or not, does not run again.
  const ended =
    job.Type === JobType.sysbatch ? [...lists.done, ...lists.failed.filter((alloc) => isOfVersion(alloc, job))] : [];
  for (const alloc of [...ended, ...lists.disconnecting, ...lists.unknown]) taken.add(alloc.NodeID);
  const closed = poolsClosedTo(run.view, job.Namespace);
  for (const alloc of [...lists.live, ...lists.migrating, ...lists.reconnecting]) {
    const node = run.view.get("nodes", alloc.NodeID);
    const migrates = alloc.DesiredTransition?.Migrate === true;
    if (!node || migrates || !inPoolAndDatacenters(node, job, closed) || taken.has(alloc.NodeID)) {
      run.stopAbsent({ alloc, reason: migrates ? StopReason.migrating : StopReason.notNeeded });
      updates.Stop++;
      continue;
    }
    taken.add(alloc.NodeID);
    if (isOfVersion(alloc, job)) updates.Ignore++;
    else if (staysInPlace(run, job, group, alloc, node)) {
      inPlace.push(alloc);
      updates.InPlaceUpdate++;
    } else {
      outdated.push({ node, previous: alloc });
      continue;
    }
    run.placements.add(group.Name, alloc.NodeID);
  }
  return { taken, outdated, inPlace };
}

function staysInPlace(run: EvaluationRun, job: Job, group: TaskGroup, alloc: Allocation, node: Node): boolean {
  const feasible = run.feasibility(job, group).infeasible(node) === null;
  return feasible && alloc.Job.CreateIndex === job.CreateIndex && !needsReplacement(alloc.Job, job, group.Name);
}

/** Creates a deployment with a version's first placements, and completes it when all allocations are healthy. */
function decideDeployment(
  run: EvaluationRun,
  job: Job,
  works: readonly GroupWork[],
  { current }: JobDeployments,
): void {
  if (current) {
    if (!deploymentActive(current)) return;
    run.deploymentID = current.ID;
    if (works.every(({ waiting, inPlace }) => waiting + inPlace.length === 0)) endDeployment(run, current);
    return;
  }
  const rolling = works.filter(({ group, total }) => usesDeployments(job, group) && total > 0);
  const begins = rolling.some(({ group, allocs, inPlace, work, waiting, waitsForJobs }) => {
    if (waitsForJobs) return false;
    const changed = inPlace.length + waiting > 0 || work.some(({ previous }) => previous !== null);
    return beginsDeployment(job, group, allocs, changed);
  });
  if (!begins) return;
  const deployment = newDeployment(job, rolling, run.evaluation, run.context.nowMs, run.context.random);
  run.builder.deploy(deployment);
  run.deploymentID = deployment.ID;
}

/** A node that the constraints rule out is not a failure: a system job runs where it can. */
function placeOn(
  run: EvaluationRun,
  newest: Job,
  newestGroup: TaskGroup,
  { node, previous, canary, job }: NodeWork,
  updates: ReturnType<typeof noUpdates>,
): void {
  const group = findGroup(job, newestGroup.Name) ?? newestGroup;
  const running = previous !== null && needsStop(previous) && previous.ClientStatus !== "failed";
  if (running) run.usage.stop(previous);
  const chosen = run.placer(job, group).chooseOn(node);
  const outcome = isChoice(chosen) ? run.withinQuota(job, group, chosen) : chosen;
  if (!isChoice(outcome)) {
    const lacksRoom = outcome.NodesExhausted > 0 || outcome.QuotaExhausted !== null;
    if (lacksRoom && !run.coalesceFailures(group, 1)) run.fail(group, outcome);
    if (!running) return;
    if (lacksRoom) run.retain(previous);
    else {
      run.builder.stop({ alloc: previous, reason: StopReason.notNeeded });
      updates.Stop++;
    }
    return;
  }
  run.place(
    job,
    {
      id: run.context.random.uuid(),
      name: allocationName(job, group.Name, 0),
      group,
      deploymentID: job === newest && usesDeployments(job, group) ? run.deploymentID : "",
      canary,
      previous,
      rescheduleTracker: null,
    },
    outcome,
  );
  if (!running) updates.Place++;
  else {
    run.builder.stop({ alloc: previous, reason: StopReason.updating });
    if (canary) updates.Canary++;
    updates.DestructiveUpdate++;
  }
}

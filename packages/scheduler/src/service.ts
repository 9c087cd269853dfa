import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  EvalTrigger,
  findGroup,
  type Job,
  nameIndex,
  type TaskGroup,
} from "@steppe/structs";
import { applyDisconnects } from "./reconciliation/allocation-changes.js";
import { classifyAllocations, type ClassifiedAllocations } from "./reconciliation/classification.js";
import type { SchedulerResult } from "./context.js";
import {
  beginsDeployment,
  deploymentComplete,
  deploymentOutlook,
  type DeploymentOutlook,
  groupRollout,
  groupRolls,
  newDeployment,
} from "./reconciliation/deployments.js";
import type { EvaluationRun } from "./evaluation-run.js";
import { FollowUps } from "./reconciliation/follow-ups.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { nodeInReach, poolsClosedTo } from "./nodes/node-set.js";
import { type GroupChanges, reconcileGroup, stopGroup, type UpdateJudge } from "./reconciliation/reconciler.js";
import { holdBack, placeAll } from "./reconciliation/replacements.js";
import { jsonEqual, needsReplacement } from "./reconciliation/task-changes.js";

interface GroupWork {
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
  readonly lists: ClassifiedAllocations;
  readonly changes: GroupChanges;
  /** It waits for other jobs: nothing of it is placed. */
  readonly waits: boolean;
}

/** Evaluates a service or batch job. */
export function* scheduleService(run: EvaluationRun): Generator<void, SchedulerResult> {
  const byGroup = groupAllocations(run.allocs);
  const outlook = deploymentOutlook(run.view, run.evaluation.Namespace, run.evaluation.JobID, run.job);
  for (const update of outlook.cancelled) run.builder.updateDeployment(update);
  const job = run.wantedJob;
  const groups = job?.TaskGroups ?? [];
  for (const [name, allocs] of byGroup) {
    if (findGroup(job, name) === undefined) stopRemovedGroup(run, name, allocs);
  }
  if (!job) return run.finish();

  const works: GroupWork[] = [];
  for (const group of groups) works.push(yield* reconcile(run, job, group, byGroup.get(group.Name) ?? [], outlook));
  decideDeployment(run, job, works, outlook);
  for (const work of works) trackPlacements(run, work);
  for (const work of works) applyChanges(run, job, work);
  if (works.some(({ changes, waits }) => !waits && placesAny(changes))) yield* run.loadNodes();
  for (const { group, changes, waits } of works) {
    if (waits) holdBack(run, group, changes);
    else yield* placeAll(run, job, group, changes);
  }
  return run.finish();
}

export function groupAllocations(allocs: readonly Allocation[]): Map<string, Allocation[]> {
  const byGroup = new Map<string, Allocation[]>();
  for (const alloc of allocs) {
    const list = byGroup.get(alloc.TaskGroup);
    if (list) list.push(alloc);
    else byGroup.set(alloc.TaskGroup, [alloc]);
  }
  return byGroup;
}

function* reconcile(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  { current }: DeploymentOutlook,
): Generator<void, GroupWork> {
  run.queued[group.Name] = 0;
  const lists = yield* classifyAllocations(run.view, job, group, allocs, {
    id: run.evaluation.ID,
    nowMs: run.context.nowMs,
    failedDeploymentID: current?.Status === DeploymentStatus.failed ? current.ID : undefined,
  });
  // The reconciler takes canaries out of the lists; what is there counts as placed all the same.
  const present = { ...lists };
  const rollout = groupRollout(job, group, current, allocs);
  const changes = yield* reconcileGroup(job, group, lists, rollout, updateJudge(run, job, group));
  run.builder.countUpdates(group.Name, changes.updates);
  yield;
  const waits = placesAny(changes) && run.awaited(job, group).length > 0;
  return { group, allocs, lists: present, changes, waits };
}

const placesAny = ({ placements, missing }: GroupChanges): boolean => placements.length + missing > 0;

/** The job is stopped or gone, or no longer has this group. What has ended by itself is left as it is. */
function stopRemovedGroup(run: EvaluationRun, name: string, allocs: readonly Allocation[]): void {
  const changes = stopGroup(allocs);
  run.builder.countUpdates(name, changes.updates);
  for (const stop of changes.stops) run.stop(stop);
}

/** In place if the tasks stay the same and the node still satisfies the job; the comparison is made once per old version. */
function updateJudge(run: EvaluationRun, job: Job, group: TaskGroup): UpdateJudge {
  const replaceVersion = new Map<Job, boolean>();
  const closed = poolsClosedTo(run.view, job.Namespace);
  return (alloc) => {
    let replace = replaceVersion.get(alloc.Job);
    if (replace === undefined) {
      replace =
        alloc.Job.CreateIndex !== job.CreateIndex ||
        needsReplacement(alloc.Job, job, group.Name) ||
        gainsDistinct(run.view, run.feasibility(job, group), alloc.Job, group.Name);
      replaceVersion.set(alloc.Job, replace);
    }
    if (replace) return "destructive";
    const node = run.view.get("nodes", alloc.NodeID);
    const index = Math.max(nameIndex(alloc), 0);
    const stays =
      node && nodeInReach(node, job, closed) && run.feasibility(job, group).infeasible(node, index) === null;
    return stays ? "inPlace" : "destructive";
  };
}

/** A new version that wants allocations apart cannot leave them as they lie. */
function gainsDistinct(view: ReadView, feasibility: GroupFeasibility, oldJob: Job, groupName: string): boolean {
  if (!feasibility.distinctHosts && feasibility.distinctProperties.length === 0) return false;
  const oldGroup = findGroup(oldJob, groupName);
  const before = oldGroup && new GroupFeasibility(view, oldJob, oldGroup);
  const distinct = ({ distinctHosts, distinctProperties }: GroupFeasibility): unknown => [
    distinctHosts,
    distinctProperties,
  ];
  return !before || !jsonEqual(distinct(before), distinct(feasibility));
}

/** Begins a deployment when a version's roll-out begins, and ends it when all of it is healthy. */
function decideDeployment(
  run: EvaluationRun,
  job: Job,
  works: readonly GroupWork[],
  { current }: DeploymentOutlook,
): void {
  if (current) {
    if (!deploymentActive(current)) return;
    run.deploymentID = current.ID;
    const idle = works.every(({ changes }) => !placesAny(changes) && changes.inPlace.length + changes.waiting === 0);
    if (idle) endDeployment(run, current);
    return;
  }
  const begins = works.some(({ group, allocs, changes, waits }) => {
    if (waits) return false;
    const changed = changes.inPlace.length + changes.updates.DestructiveUpdate + changes.waiting > 0;
    return beginsDeployment(job, group, allocs, changed);
  });
  if (!begins) return;
  const goals = works
    .filter(({ group }) => groupRolls(job, group) && group.Count > 0)
    .map(({ group, changes }) => ({ group, total: group.Count, canaries: changes.desiredCanaries }));
  const deployment = newDeployment(job, goals, run.evaluation, run.context.nowMs, run.context.random);
  run.builder.deploy(deployment);
  run.deploymentID = deployment.ID;
}

/** A deployment all of whose allocations are healthy has succeeded, or waits for the other regions to come as far. */
export function endDeployment(run: EvaluationRun, deployment: Deployment): void {
  if (deployment.Status !== DeploymentStatus.running || !deploymentComplete(deployment, run.allocs)) return;
  const end = deployment.IsMultiregion ? "blocked" : "successful";
  run.builder.updateDeployment({
    DeploymentID: deployment.ID,
    Status: DeploymentStatus[end],
    StatusDescription: DeploymentStatusDescription[end],
  });
}

function trackPlacements(run: EvaluationRun, { group, lists }: GroupWork): void {
  for (const alloc of onNodes(lists)) run.placements.add(group.Name, alloc.NodeID);
}

/** What counts as being on its node, for what wants allocations apart. */
function onNodes(lists: ClassifiedAllocations): Allocation[] {
  return [...lists.live, ...lists.migrating, ...lists.disconnecting, ...lists.unknown, ...lists.reconnecting];
}

function applyChanges(run: EvaluationRun, job: Job, { group, lists, changes }: GroupWork): void {
  const present = new Set(onNodes(lists));
  for (const stop of changes.stops) {
    if (present.has(stop.alloc)) run.stop(stop);
    else run.stopAbsent(stop);
  }
  const deploymentID = groupRolls(job, group) ? run.deploymentID : "";
  for (const alloc of changes.inPlace) run.builder.updateInPlace(job, alloc, deploymentID);
  const followUps = new FollowUps(run);
  for (const { alloc, atMs } of changes.later) followUps.await(alloc, atMs, EvalTrigger.retryFailedAlloc);
  applyDisconnects(run, followUps, changes);
  followUps.create();
}

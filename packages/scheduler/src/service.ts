import { approvedCount, approvedVersion, countBehindCanaries, type ReadView } from "@steppe/state";
import {
  type Allocation,
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  EvalTrigger,
  findGroup,
  type Job,
  type TaskGroup,
} from "@steppe/structs";
import type { EvaluationRun } from "./evaluation-run.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { inPoolAndDatacenters, poolsClosedTo } from "./nodes/node-set.js";
import { applyDisconnects } from "./reconciliation/allocation-changes.js";
import { awaitsImages, isProven, lacksFirstPull } from "./reconciliation/awaited-images.js";
import { classifyAllocations, type ClassifiedAllocations } from "./reconciliation/classification.js";
import {
  beginsDeployment,
  deploymentComplete,
  findDeployments,
  type JobDeployments,
  groupRollout,
  isOnTrial,
  usesDeployments,
  newDeployment,
} from "./reconciliation/deployments.js";
import { diskHolders } from "./reconciliation/disk-holders.js";
import { evaluateAgain, evaluateAt, FollowUps } from "./reconciliation/follow-ups.js";
import { applyInterruptions } from "./reconciliation/interruptions.js";
import { acceptLateResults } from "./reconciliation/late-results.js";
import { stoppingCopies } from "./reconciliation/unreported-stops.js";
import { type GroupChanges, reconcileGroup, startGroup, stopGroup } from "./reconciliation/reconciler.js";
import { recoveryEndMs } from "./reconciliation/relapses.js";
import { presentGroup } from "./reconciliation/renamed-copies.js";
import { queueBlockedGroup, placeAll } from "./reconciliation/replacements.js";
import { withoutNeedlessCanaries } from "./reconciliation/reverts.js";
import { standInsOfRemovedGroup } from "./reconciliation/regrouping.js";
import { holdDependencies } from "./reconciliation/stop-order.js";
import { StopReason } from "./reconciliation/stop-reasons.js";
import { jsonEqual, needsReplacement } from "./reconciliation/task-changes.js";
import { unprovenCopies } from "./reconciliation/unproven-copies.js";
import type { UpdateClassifier } from "./reconciliation/update-kinds.js";

interface GroupWork {
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
  readonly lists: ClassifiedAllocations;
  readonly changes: GroupChanges;
  /** The group waits for other jobs and has no earlier version to keep, so nothing is placed. */
  readonly waitsForJobs: boolean;
}

/** Evaluates a service or batch job. */
export function* scheduleService(run: EvaluationRun): Generator<void, void> {
  const byGroup = groupAllocations(run.allocs);
  const deployments = findDeployments(run.view, run.evaluation.Namespace, run.evaluation.JobID, run.job);
  for (const update of deployments.cancelled) run.builder.updateDeployment(update);
  const job = run.activeJob;
  const groups = job?.TaskGroups ?? [];
  const keptGroups: TaskGroup[] = [];
  const regrouped = regroupedStandIns(run, byGroup, deployments);
  const held = holdDependencies(run);
  for (const [name, allocs] of byGroup) {
    const kept = run.keptGroup(name);
    if (kept) keptGroups.push(kept);
    else if (findGroup(job, name) === undefined)
      stopRemovedGroup(
        run,
        name,
        allocs.filter((one) => !regrouped.has(one) && !held.has(one)),
      );
  }
  if (!job) return;

  const works: GroupWork[] = [];
  for (const group of groups) works.push(yield* reconcile(run, job, group, byGroup.get(group.Name) ?? [], deployments));
  const hasEnded = decideDeployment(run, job, works, deployments);
  // The groups that the job no longer has are no part of its deployment.
  for (const group of keptGroups)
    works.push(yield* reconcile(run, job, group, byGroup.get(group.Name) ?? [], deployments));
  for (const work of works) trackPlacements(run, work);
  for (const work of works) applyChanges(run, job, work);
  for (const alloc of regrouped) run.placements.add(alloc.TaskGroup, alloc.NodeID);
  for (const alloc of [...regrouped, ...works.flatMap(({ changes }) => changes.standIns)]) run.standIns.push(alloc);
  if (hasEnded) for (const alloc of run.standIns.splice(0)) run.stop({ alloc, reason: StopReason.notNeeded });
  if (works.some(({ changes, waitsForJobs }) => !waitsForJobs && placesAny(changes))) yield* run.loadNodes();
  for (const { group, changes, waitsForJobs } of inPlacementOrder(run, job, works)) {
    if (waitsForJobs) queueBlockedGroup(run, group, changes);
    else yield* placeAll(run, job, group, changes);
    // A small group has no step of its own.
    yield;
  }
  if (run.standIns.length > 0 && run.deploymentID === "") evaluateAgain(run, run.builder.plan.placed.size > 0);
}

function inPlacementOrder(run: EvaluationRun, job: Job, works: readonly GroupWork[]): readonly GroupWork[] {
  if (works.length === 1) return works;
  const first = works.filter(({ group, changes }) => placesAny(changes) && lacksFirstPull(run, job, group));
  return [...new Set([...first, ...works])];
}

/** The copies of split or merged groups stop as those of the new groups begin to serve. */
function regroupedStandIns(
  run: EvaluationRun,
  byGroup: Map<string, Allocation[]>,
  { current }: JobDeployments,
): Set<Allocation> {
  const { activeJob: job, view } = run;
  if (!job || current?.Status === DeploymentStatus.successful) return new Set();
  const removed = [...byGroup.keys()].filter((name) => !findGroup(job, name) && !run.keptGroup(name));
  return new Set(removed.flatMap((name) => standInsOfRemovedGroup(view, job, name, byGroup)));
}

export function groupAllocations(allocs: readonly Allocation[]): Map<string, Allocation[]> {
  return Map.groupBy(allocs, presentGroup);
}

function* reconcile(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  stored: readonly Allocation[],
  { current }: JobDeployments,
): Generator<void, GroupWork> {
  const allocs = acceptLateResults(run, job, stored);
  run.queued[group.Name] = 0;
  const keptVersion = run.keptVersion(group.Name);
  const approved = approvedVersion(run.view, job, group.Name);
  const limits = withoutNeedlessCanaries(run.view, groupRollout(job, group, current, allocs), { job, group, allocs });
  const lacksImages = awaitsImages(run, job, group, allocs, current);
  if (lacksImages) run.groupsWithoutImages.add(group.Name);
  const returnsUnchanged = (old: Allocation): boolean => isProven(run, old);
  const rollout = lacksImages || isOnTrial(job, current, allocs) ? { ...limits, returnsUnchanged } : limits;
  const lists = yield* classifyAllocations(run.view, job, group, allocs, {
    id: run.evaluation.ID,
    nowMs: run.context.nowMs,
    failedDeployment: current?.Status === DeploymentStatus.failed ? current : undefined,
    keepsVersions: rollout.canarying || rollout.hasFailed || rollout.isPaused || keptVersion !== undefined,
  });
  lists.interrupted = applyInterruptions(run, group, lists.interrupted);
  // The reconciler removes canaries from the lists, but they still count as placed on their nodes.
  const present = { ...lists };
  const isNew = run.allocs.length === 0 && !current && !keptVersion && !run.regrouping && rollout.mayPlace;
  const unproven = unprovenCopies(run.view, job, group, allocs, current);
  const changes = isNew
    ? startGroup(job, group)
    : yield* reconcileGroup(job, group, lists, rollout, updateClassifier(run, job, group, unproven.retried), {
        keptVersion,
        approved,
        unproven: unproven.all,
        approvedCount: approvedCount(run.view, job, group.Name),
        countBehindCanaries: countBehindCanaries(run.view, job, group),
        isRegrouped: run.regrouping?.added.includes(group) === true,
        stopped: new Map([...stoppingCopies(job, group, allocs), ...diskHolders(job, group, allocs)]),
      });
  // A copy that returns in its own version is no part of the deployment, whose watcher would bring its update about.
  if (rollout.returnsUnchanged && changes.placements.some((placement) => placement.job)) evaluateAgain(run, true);
  // A failed copy whose update is due gets no timer for its reschedule, but that update may wait for a long pull.
  for (const { alloc, atMs } of lacksImages ? lists.later : [])
    if (isProven(run, alloc)) evaluateAt(run, Math.ceil(atMs));
  run.builder.countUpdates(group.Name, changes.updates);
  yield;
  const waitsForJobs = run.holdsPlacements(job, group, placesAny(changes));
  return { group, allocs, lists: present, changes, waitsForJobs };
}

const placesAny = ({ placements, missing }: GroupChanges): boolean => placements.length + missing > 0;

/** The job is stopped or purged, or no longer has this group. Completed allocations are left alone. */
export function stopRemovedGroup(run: EvaluationRun, name: string, allocs: readonly Allocation[]): void {
  const changes = stopGroup(allocs);
  run.builder.countUpdates(name, changes.updates);
  for (const stop of changes.stops) run.stop(stop);
}

/**
 * In place if the tasks stay the same and the node still satisfies the job; the comparison is made once per old
 * version.
 */
function updateClassifier(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  retried: ReadonlySet<Allocation>,
): UpdateClassifier {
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
    const stays = node && inPoolAndDatacenters(node, job, closed) && run.feasibility(job, group).canStay(alloc, node);
    if (!stays) return "destructive";
    return retried.has(alloc) ? "retry" : "inPlace";
  };
}

/** A new or changed distinct constraint forces a destructive update: the current placements may violate it. */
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

/**
 * Creates a deployment when a version's rollout begins, and completes it when all allocations are healthy. Returns
 * whether it has completed one.
 */
function decideDeployment(
  run: EvaluationRun,
  job: Job,
  works: readonly GroupWork[],
  { current }: JobDeployments,
): boolean {
  if (current) {
    if (!deploymentActive(current)) return false;
    run.deploymentID = current.ID;
    const idle = works.every(({ changes }) => !placesAny(changes) && changes.inPlace.length + changes.waiting === 0);
    if (!idle) return false;
    const stopped = new Set(works.flatMap(({ changes }) => changes.stops.map(({ alloc }) => alloc.ID)));
    const staying = run.allocs.filter(({ ID }) => !stopped.has(ID));
    const recoveredMs = recoveryEndMs(run.view, job, staying, run.context.nowMs);
    if (recoveredMs !== undefined) evaluateAt(run, recoveredMs);
    return recoveredMs === undefined && endDeployment(run, current, staying);
  }
  const begins = works.some(({ group, allocs, changes, waitsForJobs }) => {
    if (waitsForJobs || run.keptVersion(group.Name) || changes.skipped === group.Count) return false;
    const changed = changes.inPlace.length + changes.updates.DestructiveUpdate + changes.waiting > 0;
    return beginsDeployment(job, group, allocs, changed);
  });
  if (!begins) return false;
  const goals = works
    .filter(({ group, changes }) => usesDeployments(job, group) && group.Count > changes.skipped)
    .map(({ group, changes }) => ({ group, total: group.Count - changes.skipped, canaries: changes.desiredCanaries }));
  const deployment = newDeployment(job, goals, run.evaluation, run.context.nowMs, run.context.random);
  run.builder.deploy(deployment);
  run.deploymentID = deployment.ID;
  return false;
}

/**
 * Marks a deployment as successful if enough of `allocs` are healthy, or as blocked until the other regions finish.
 * Returns whether it did.
 */
export function endDeployment(run: EvaluationRun, deployment: Deployment, allocs: readonly Allocation[]): boolean {
  if (deployment.Status !== DeploymentStatus.running || !deploymentComplete(deployment, allocs)) return false;
  const end = deployment.IsMultiregion ? "blocked" : "successful";
  run.builder.updateDeployment({
    DeploymentID: deployment.ID,
    Status: DeploymentStatus[end],
    StatusDescription: DeploymentStatusDescription[end],
  });
  return true;
}

function trackPlacements(run: EvaluationRun, { group, lists }: GroupWork): void {
  for (const alloc of onNodes(lists)) run.placements.add(group.Name, alloc.NodeID);
}

/** The allocations that count for distinct constraints, spread and anti-affinity. */
function onNodes(lists: ClassifiedAllocations): Allocation[] {
  return [...lists.live, ...lists.migrating, ...lists.disconnecting, ...lists.unknown, ...lists.reconnecting];
}

function applyChanges(run: EvaluationRun, job: Job, { group, lists, changes }: GroupWork): void {
  const present = new Set(onNodes(lists));
  for (const stop of changes.stops) {
    if (present.has(stop.alloc)) run.stop(stop);
    else run.stopAbsent(stop);
  }
  const deploymentID = usesDeployments(job, group) ? run.deploymentID : "";
  for (const alloc of changes.inPlace) run.builder.updateInPlace(job, alloc, deploymentID);
  const followUps = new FollowUps(run);
  for (const { alloc, atMs } of changes.later) followUps.request(alloc, atMs, EvalTrigger.allocReschedule);
  applyDisconnects(run, followUps, changes, lists.unknown);
  followUps.create();
}

import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  type DesiredUpdates,
  EvalTrigger,
  findGroup,
  isCanary,
  type Job,
  type Node,
  nodeReady,
  type TaskGroup,
} from "@steppe/structs";
import { DisruptionBudget, dueForReplacement } from "./availability.js";
import { allocationName } from "./reconciliation/allocation-row.js";
import { awaitsImages, imageSearchOf, isProven, pullsAheadOn } from "./reconciliation/awaited-images.js";
import { type ClassifiedAllocations, classifyAllocations, isOfVersion } from "./reconciliation/classification.js";
import type { AwaitedPull } from "./context.js";
import {
  beginsDeployment,
  findDeployments,
  groupRollout,
  usesDeployments,
  newDeployment,
  type Rollout,
  withGoals,
} from "./reconciliation/deployments.js";
import { type EvaluationRun, isChoice } from "./evaluation-run.js";
import { diskHolders } from "./reconciliation/disk-holders.js";
import { evaluateAgain } from "./reconciliation/follow-ups.js";
import { noUpdates } from "./reconciliation/reconciler.js";
import { nextTracker, systemReturnPolicy } from "./reconciliation/reschedule.js";
import { withoutNeedlessCanaries } from "./reconciliation/reverts.js";
import { holdDependencies } from "./reconciliation/stop-order.js";
import { StopReason } from "./reconciliation/stop-reasons.js";
import { mayReturn, sortSystemAllocations, type SystemAllocations } from "./reconciliation/system-group.js";
import { runningVersion } from "./reconciliation/running-version.js";
import { needsReplacement } from "./reconciliation/task-changes.js";
import { unprovenCopies } from "./reconciliation/unproven-copies.js";
import { endDeployment, groupAllocations, stopRemovedGroup } from "./service.js";

const NODES_PER_SLICE = 16;
const NO_UPDATES = { mayPlace: false, replacements: 0 };

interface NodeWork {
  readonly node: Node;
  readonly previous: Allocation | null;
  /** `previous` runs, and is stopped only if its replacement fits. */
  readonly replaces: boolean;
  readonly canary: boolean;
  readonly job: Job;
}

/** The changes that one group of a system job needs. */
interface GroupWork {
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
  readonly existing: SystemAllocations;
  readonly updates: DesiredUpdates;
  /** In the order in which they are placed. */
  readonly work: readonly NodeWork[];
  /** How many outdated allocations wait for a later step. */
  readonly waiting: number;
  /** How many nodes the deployment has to bring to the new version. `canaries` of them get it first. */
  readonly total: number;
  readonly canaries: number;
  /** The new version waits, or its deployment is unpromoted, paused or failed, so the old one stays where it runs. */
  readonly keepsOldVersion: boolean;
  /** The group waits for other jobs and has no earlier version to keep, so nothing is placed. */
  readonly waitsForJobs: boolean;
}

/** Evaluates a system or sysbatch job: one allocation of each group on every feasible node. */
export function* scheduleSystem(run: EvaluationRun): Generator<void, void> {
  const { current, cancelled } = findDeployments(run.view, run.evaluation.Namespace, run.evaluation.JobID, run.job);
  for (const update of cancelled) run.builder.updateDeployment(update);
  const job = run.activeJob;
  const groups = job?.TaskGroups.filter(({ Count }) => Count > 0) ?? [];
  const byGroup = groupAllocations(run.allocs);
  for (const { Name } of job?.TaskGroups ?? []) run.queued[Name] = 0;
  const keptGroups: TaskGroup[] = [];
  const held = holdDependencies(run);
  for (const [name, allocs] of byGroup) {
    const kept = run.keptGroup(name);
    if (kept) keptGroups.push(kept);
    else if (!findGroup(job, name)?.Count)
      stopRemovedGroup(
        run,
        name,
        allocs.filter((one) => !held.has(one)),
      );
  }
  if (!job) return;
  const works: GroupWork[] = [];
  for (const group of groups) works.push(yield* examineGroup(run, job, group, byGroup.get(group.Name) ?? [], current));
  const deploying = current ? continueDeployment(run, works, current) : beginDeployment(run, job, works);
  // The groups that the job no longer has are no part of its deployment.
  for (const group of keptGroups)
    works.push(yield* examineGroup(run, job, group, byGroup.get(group.Name) ?? [], current));
  const mayWait = works.filter(({ group, work }) => work.some((each) => awaitedPullOf(run, job, group, each)));
  for (const work of works) if (!mayWait.includes(work)) stopLeftovers(run, work, deploying);
  let seen = 0;
  for (const { group, existing, updates, work, waitsForJobs } of works) {
    for (const alloc of run.keptVersion(group.Name) ? [] : existing.inPlace)
      run.builder.updateInPlace(job, alloc, usesDeployments(job, group) ? run.deploymentID : "");
    if (waitsForJobs) {
      run.queued[group.Name] = work.length;
      continue;
    }
    for (const each of work) {
      yield* run.loadNodes(each.job);
      placeOn(run, job, group, each, updates);
      if (++seen % NODES_PER_SLICE === 0) yield;
    }
  }
  // A group waits for no pull if its replacements have found no room.
  for (const work of mayWait) {
    const waits = run.awaitedPulls.some(({ group }) => group === work.group.Name);
    stopLeftovers(run, { ...work, keepsOldVersion: work.keepsOldVersion || waits }, deploying);
  }
}

/** Finds the nodes that need a placement, and stops surplus allocations. */
function* examineGroup(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  current: Deployment | undefined,
): Generator<void, GroupWork> {
  const updates = noUpdates();
  run.builder.countUpdates(group.Name, updates);
  const failedDeployment = current?.Status === DeploymentStatus.failed ? current : undefined;
  const scope = { id: run.evaluation.ID, nowMs: run.context.nowMs, failedDeployment };
  const lists = yield* classifyAllocations(run.view, job, group, allocs, scope);
  const unproven = unprovenCopies(run.view, job, group, allocs, current);
  const existing = sortSystemAllocations(run, { job, group, allocs, lists, updates, retried: unproven.retried });
  const { outdated } = existing;
  yield;
  const keptVersion = run.keptVersion(group.Name);
  const missing = yield* nodesWithoutCopy(run, keptVersion ?? job, group, existing);
  const oldVersion = usesDeployments(job, group) ? replacedVersion(run, job, group, allocs) : undefined;
  const deployed = existing.current.filter((alloc) => current && alloc.DeploymentID === current.ID);
  const total = deployed.length + existing.inPlace.length + outdated.length + missing.length;
  // An allocation that has left with its node no longer counts against `max_parallel`.
  const limits = groupRollout(job, group, current, [...existing.current, ...lists.failed]);
  const release = { job, group, allocs };
  const rollout = keptVersion ? { ...limits, ...NO_UPDATES } : withoutNeedlessCanaries(run.view, limits, release);
  // A release that begins while all old copies are away needs its canaries too.
  const isBeginning = oldVersion !== undefined && !current && !allocs.some((alloc) => isOfVersion(alloc, job));
  const hasOutdated = outdated.some(({ isRetry }) => !isRetry) || isBeginning;
  const canary = rollout.canaries > 0 && !rollout.promoted && (rollout.canarying || hasOutdated);
  const step = nextStep(rollout, canary, { total, deployed, outdated: outdated.length, missing: missing.length });
  const keepsOldVersion = canary || !rollout.mayPlace;
  const copies = [...existing.current, ...existing.inPlace, ...outdated.map(({ previous }) => previous)];
  const lacking = outdated.length === 0 ? 0 : yield* countLacking(run, keptVersion ?? job, group, missing, lists);
  const due = dueForReplacement(unapprovedFirst(outdated, oldVersion), ({ previous }) => previous, {
    budget: () => new DisruptionBudget(job, group.Name, copies, { lacking, unproven: unproven.all }),
    most: rollout.replacements === Infinity ? Infinity : step.replaced,
    maxParallel: group.Update?.MaxParallel ?? 0,
  });
  const work: NodeWork[] = due.map((each) => ({ ...each, replaces: true, canary, job }));
  if (oldVersion && rollout.hasFailed && rollout.canarying)
    for (const each of yield* rollBackCanaries(run, oldVersion, group, copies)) work.push(each);
  const previousOn = new Map([...diskHolders(job, group, allocs), ...predecessorsByNode(allocs, lists)]);
  const canaryNodes = missing.slice(0, step.addedCanaries);
  // While the new version is held back, a further node gets the old one, if that can run there.
  const version = keptVersion ?? (keepsOldVersion ? oldVersion : undefined) ?? job;
  const others = version === (keptVersion ?? job) ? missing : yield* nodesWithoutCopy(run, version, group, existing);
  if (awaitsImages(run, job, group, allocs, current)) run.groupsWithoutImages.add(group.Name);
  const interimOn =
    version === job ? yield* interimVersions(run, job, group, { allocs, existing, previousOn }) : undefined;
  const canaryNodeIDs = new Set(canaryNodes.map(({ ID }) => ID));
  for (const node of [...canaryNodes, ...others.filter(({ ID }) => !canaryNodeIDs.has(ID))]) {
    const isNewCanary = canaryNodeIDs.has(node.ID);
    const previous = previousOn.get(node.ID) ?? null;
    if (!isNewCanary && version !== job && keepsFailing(run, previous)) continue;
    const given = isNewCanary ? job : (interimOn?.get(node.ID) ?? version);
    work.push({ node, previous, replaces: false, canary: isNewCanary, job: given });
  }
  const waiting = outdated.length - due.length;
  countWaiting(updates, waiting, keptVersion !== undefined);
  return {
    group,
    allocs,
    existing,
    updates,
    work,
    waiting,
    total,
    canaries: step.canaries,
    keepsOldVersion,
    waitsForJobs: run.holdsPlacements(job, group, work.length > 0),
  };
}

/** A group that keeps an earlier version gets no update in place either. */
function countWaiting(updates: DesiredUpdates, waiting: number, keepsVersion: boolean): void {
  updates.Ignore += waiting + (keepsVersion ? updates.InPlaceUpdate : 0);
  if (keepsVersion) updates.InPlaceUpdate = 0;
}

/** Gives the nodes of rejected canaries the approved version again, `max_parallel` at a time. */
function* rollBackCanaries(
  run: EvaluationRun,
  approved: Job,
  group: TaskGroup,
  copies: readonly Allocation[],
): Generator<void, NodeWork[]> {
  const canaries = copies.filter((alloc) => isCanary(alloc) && needsReplacement(alloc.Job, approved, group.Name));
  if (canaries.length === 0) return [];
  const suitable = yield* nodesWithoutCopy(run, approved, group, { taken: new Set() });
  const suitableIDs = new Set(suitable.map(({ ID }) => ID));
  const rejected: SystemAllocations["outdated"] = [];
  for (const previous of canaries) {
    const node = run.view.get("nodes", previous.NodeID);
    if (!node || !nodeReady(node)) continue;
    if (suitableIDs.has(node.ID)) rejected.push({ node, previous });
    else run.stop({ alloc: previous, reason: StopReason.notNeeded });
  }
  const maxParallel = group.Update?.MaxParallel ?? 0;
  const due = dueForReplacement(rejected, ({ previous }) => previous, {
    budget: () => new DisruptionBudget(approved, group.Name, copies, {}),
    most: rejected.length,
    maxParallel,
  });
  if (due.length < rejected.length) evaluateAgain(run, due.length > 0);
  return due.map((each) => ({ ...each, replaces: true, canary: false, job: approved }));
}

/**
 * A deployment evaluates its job whenever a copy fails. It brings an old copy back only once in a row, or one that
 * fails at its start would be replaced several times a second.
 */
const keepsFailing = (run: EvaluationRun, last: Allocation | null): boolean =>
  run.evaluation.TriggeredBy === EvalTrigger.deploymentWatcher && hasFailedTwice(run, last);

function hasFailedTwice({ view }: EvaluationRun, last: Allocation | null): boolean {
  if (last?.ClientStatus !== AllocClientStatus.failed) return false;
  const before = view.get("allocations", last.PreviousAllocation ?? "");
  return before?.ClientStatus === AllocClientStatus.failed && before.Job.Version === last.Job.Version;
}

/** The nodes on which this version of the group can run, and that have no copy of it. */
function* nodesWithoutCopy(
  run: EvaluationRun,
  version: Job,
  group: TaskGroup,
  { taken }: Pick<SystemAllocations, "taken">,
): Generator<void, Node[]> {
  const { nodes } = yield* run.loadNodes(version);
  const feasibility = run.feasibility(version, run.groupIn(version, group));
  return nodes.filter((node) => !taken.has(node.ID) && feasibility.infeasible(node) === null);
}

/**
 * How many of the nodes without a copy count as unavailable: those whose copy has failed, or now returns. A node that
 * has no room for its displaced copy does not, or it would hold up the release on all others.
 */
function* countLacking(
  run: EvaluationRun,
  version: Job,
  group: TaskGroup,
  missing: readonly Node[],
  { failed, rescheduled, displaced, migrating }: ClassifiedAllocations,
): Generator<void, number> {
  const failedOn = new Set([...failed, ...rescheduled].map(({ NodeID }) => NodeID));
  const displacedFrom = new Set([...displaced, ...migrating].map(({ NodeID }) => NodeID));
  const hasRoom = (node: Node): boolean => isChoice(run.placer(version, run.groupIn(version, group)).chooseOn(node));
  let lacking = 0;
  for (const [i, node] of missing.filter(({ ID }) => failedOn.has(ID) || displacedFrom.has(ID)).entries()) {
    if (failedOn.has(node.ID) || hasRoom(node)) lacking++;
    if ((i + 1) % NODES_PER_SLICE === 0) yield;
  }
  return lacking;
}

/** The earlier version whose tasks the job's version replaces, if there is one. */
function replacedVersion(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): Job | undefined {
  const running = runningVersion(run.view, job, group.Name, allocs);
  return running && needsReplacement(running, job, group.Name) ? running : undefined;
}

/**
 * By node: the old version, if it has worked, for the nodes without a copy while none has shown that the new images can
 * be had. Such a copy is then updated like any other.
 */
function* interimVersions(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  { allocs, existing, previousOn }: Pick<GroupWork, "allocs" | "existing"> & { previousOn: Map<string, Allocation> },
): Generator<void, Map<string, Job> | undefined> {
  const old = run.groupsWithoutImages.has(group.Name) ? replacedVersion(run, job, group, allocs) : undefined;
  if (!old || !allocs.some((alloc) => isOfVersion(alloc, old) && isProven(run, alloc))) return undefined;
  const nodes = (yield* nodesWithoutCopy(run, old, group, existing)).filter((node) => {
    const last = previousOn.get(node.ID);
    return pullsAheadOn(run, job, group, node) && !(last && (isOfVersion(last, job) || hasFailedTwice(run, last)));
  });
  return new Map(nodes.map(({ ID }) => [ID, old]));
}

/** Otherwise each further release would take another node from the approved version for its canary. */
function unapprovedFirst(
  outdated: SystemAllocations["outdated"],
  approved: Job | undefined,
): SystemAllocations["outdated"] {
  const rankOf = ({ Job }: Allocation): number => (approved && Job.Version > approved.Version ? 0 : 1);
  return outdated.toSorted((a, b) => rankOf(a.previous) - rankOf(b.previous));
}

/** The allocation that a placement on each node follows. */
function predecessorsByNode(allocs: readonly Allocation[], lists: ClassifiedAllocations): Map<string, Allocation> {
  const { displaced, failed, rescheduled, migrating } = lists;
  const predecessors = [...displaced, ...allocs.filter(mayReturn), ...failed, ...rescheduled, ...migrating];
  return new Map(predecessors.map((alloc) => [alloc.NodeID, alloc]));
}

interface Step {
  /** How many canaries the deployment requires; 0 outside the canary phase. */
  readonly canaries: number;
  /** How many outdated allocations are replaced now. */
  readonly replaced: number;
  /** How many nodes without an allocation get a canary, because the outdated allocations are too few. */
  readonly addedCanaries: number;
}

/** A canary takes the place of an old allocation, so `max_parallel` limits canaries too. */
function nextStep(
  rollout: Rollout,
  canarying: boolean,
  { total, deployed, outdated, missing }: { total: number; deployed: Allocation[]; outdated: number; missing: number },
): Step {
  const replaceable = Math.min(outdated, rollout.replacements);
  if (!canarying) return { canaries: 0, replaced: replaceable, addedCanaries: 0 };
  const placed = deployed.filter(isCanary).length;
  // A system job's canaries are a percentage of its nodes.
  const canaries = Math.min(Math.ceil((Math.min(rollout.canaries, 100) * total) / 100), placed + outdated + missing);
  const needed = rollout.mayPlace ? Math.max(canaries - placed, 0) : 0;
  return { canaries, replaced: Math.min(replaceable, needed), addedCanaries: Math.max(needed - outdated, 0) };
}

/** Creates a deployment with a version's first placements. Returns whether it did. */
function beginDeployment(run: EvaluationRun, job: Job, works: readonly GroupWork[]): boolean {
  const rolling = works.filter(({ group }) => usesDeployments(job, group));
  const begins = rolling.some(({ group, allocs, existing, total, waitsForJobs }) => {
    const changed = existing.inPlace.length + existing.outdated.length > 0;
    return total > 0 && !waitsForJobs && !run.keptVersion(group.Name) && beginsDeployment(job, group, allocs, changed);
  });
  if (!begins) return false;
  const deployment = newDeployment(job, rolling, run.evaluation, run.context.nowMs, run.context.random);
  run.builder.deploy(deployment);
  run.deploymentID = deployment.ID;
  return true;
}

/**
 * Adjusts the deployment to the nodes that are there now, and completes it when all of them are healthy. Returns
 * whether it goes on.
 */
function continueDeployment(run: EvaluationRun, works: readonly GroupWork[], current: Deployment): boolean {
  if (!deploymentActive(current)) return false;
  run.deploymentID = current.ID;
  const goals = works.map((work) => {
    const { DesiredTotal = 0, HealthyAllocs = 0 } = current.TaskGroups[work.group.Name] ?? {};
    // A version whose nodes have all left before it was healthy on one is not proven, and must not become stable.
    return work.total === 0 && DesiredTotal > 0 && HealthyAllocs === 0 ? { ...work, total: 1 } : work;
  });
  const { deployment, changes } = withGoals(current, goals);
  for (const change of changes) run.builder.changeGoal(change);
  const staying = works.flatMap(({ existing }) => existing.current);
  const idle = works.every(({ waiting, existing }) => waiting + existing.inPlace.length === 0);
  return !(idle && endDeployment(run, deployment, staying));
}

/**
 * Stops the old allocations that get no replacement. Those on ineligible nodes go last: nothing could bring them back
 * if the deployment failed.
 */
function stopLeftovers(run: EvaluationRun, work: GroupWork, deploying: boolean): void {
  const { existing, updates, keepsOldVersion, waitsForJobs } = work;
  const stops = keepsOldVersion || waitsForJobs ? [] : [...existing.unmatched, ...(deploying ? [] : existing.stranded)];
  for (const alloc of stops) run.stop({ alloc, reason: StopReason.notNeeded });
  updates.Stop += stops.length;
  updates.Ignore += existing.unmatched.length + existing.stranded.length - stops.length;
}

/** The pull that the node's copy has to wait for before its update. */
function awaitedPullOf(run: EvaluationRun, newest: Job, group: TaskGroup, work: NodeWork): AwaitedPull | undefined {
  const { node, previous, replaces, job } = work;
  if (!replaces || !previous || job !== newest) return undefined;
  return imageSearchOf(run, job, group, previous)?.awaitedOn(node, []);
}

/** A node that the constraints rule out is not a failure: a system job runs where it can. */
function placeOn(
  run: EvaluationRun,
  newest: Job,
  newestGroup: TaskGroup,
  work: NodeWork,
  updates: DesiredUpdates,
): void {
  const { node, previous, replaces, canary, job } = work;
  const group = run.groupIn(job, newestGroup);
  const running = replaces && previous !== null;
  if (running) run.release(previous);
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
  const awaitedPull = awaitedPullOf(run, newest, group, work);
  if (running && awaitedPull) {
    run.awaitedPulls.push(awaitedPull);
    run.retain(previous);
    updates.Ignore++;
    return;
  }
  const policy = previous && systemReturnPolicy(previous);
  run.place(
    job,
    {
      id: run.context.random.uuid(),
      name: allocationName(job, group.Name, 0),
      group,
      deploymentID: job === newest && usesDeployments(job, group) ? run.deploymentID : "",
      canary,
      previous,
      rescheduleTracker: policy && nextTracker(previous, policy, run.context.nowMs),
    },
    outcome,
  );
  if (canary) updates.Canary++;
  if (running) {
    run.builder.stop({ alloc: previous, reason: StopReason.updating });
    updates.DestructiveUpdate++;
    return;
  }
  updates.Place++;
  // Without a deployment, no watcher brings about the update of a copy that starts in the old version.
  const isInterim = job !== newest && run.groupsWithoutImages.has(newestGroup.Name);
  if (isInterim && !usesDeployments(newest, newestGroup)) evaluateAgain(run, true);
  if (previous && mayReturn(previous)) run.builder.stop({ alloc: previous, reason: StopReason.lost });
}

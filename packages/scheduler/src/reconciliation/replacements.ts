import {
  type Allocation,
  groupVolumeUses,
  type Job,
  keepsDisk,
  nameIndex,
  NodeStatus,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";
import { allocationName } from "./allocation-row.js";
import {
  holdsAllCopies,
  holdsUpdate,
  imageSearchOf,
  inPullOrder,
  nodeWithOldImages,
  outdatedCopyToJoin,
  pullsAheadOn,
} from "./awaited-images.js";
import { usesDeployments } from "./deployments.js";
import { awaitedDiskNode } from "./disk-wait.js";
import { type EvaluationRun, isChoice } from "../evaluation-run.js";
import { JobPlacements } from "../placement/job-placements.js";
import type { GroupChanges, Placement } from "./reconciler.js";
import { chooseWithRoom } from "./room.js";
import { StopReason } from "./stop-reasons.js";
import { lastStarted } from "./predecessors.js";
import { nextTracker, penalizedNodes } from "./reschedule.js";

const PLACEMENTS_PER_SLICE = 8;
const NO_PENALTY: ReadonlySet<string> = new Set();
/** Each canary is compared with all allocations of its job. */
const SPREAD_CANARIES_MAX = 20;

/** Places the reconciler's placements in order, until capacity runs out or the batch is full. */
export function* placeAll(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  { placements, missing, nextMissing, spare }: GroupChanges,
): Generator<void, void> {
  const firstCanary = placements.find(({ cause }) => cause === "canary");
  for (const [i, placement] of inPullOrder(run, job, group, placements).entries()) {
    const { cause, previous } = placement;
    if (cause === "update" && previous && holdsUpdate(run, job, group, previous)) continue;
    if (cause === "canary" && holdsAllCopies(run, job, group)) continue;
    if (run.batchIsFull) return run.deferToNextBatch(group, placements.length - i + missing);
    const joined = placement === firstCanary ? outdatedCopyToJoin(run, job, group) : undefined;
    yield* placeOne(run, job, group, placement, placement.canary ? spare : run.standIns, joined);
    if (i % PLACEMENTS_PER_SLICE === 0) yield;
  }
  if (holdsAllCopies(run, job, group)) return;
  const withOwnVolume = [
    ...run.volumes.claimsOf(group).map(({ AllocIndex }) => AllocIndex),
    ...run.volumes.csi.indexesWithOwnVolume(job.Namespace, group),
  ];
  const lastClaimed = withOwnVolume.reduce((last, index) => Math.max(last, index), -1);
  const joined = missing > 0 ? outdatedCopyToJoin(run, job, group) : undefined;
  for (let left = missing, index = -1; left > 0; left--) {
    if (joined && holdsAllCopies(run, job, group)) return;
    if (index >= lastClaimed && run.coalesceFailures(group, left)) return;
    if (run.batchIsFull) return run.deferToNextBatch(group, left);
    const placement = nextMissing();
    index = nameIndex({ Name: placement.name });
    yield* placeOne(run, job, group, placement, run.standIns, left === missing ? joined : undefined);
    if (left % PLACEMENTS_PER_SLICE === 0) yield;
  }
}

/**
 * Queues the placements of a group that waits for other jobs. Allocations on a draining node are still stopped, as they
 * are when capacity is lacking.
 */
export function queueBlockedGroup(run: EvaluationRun, group: TaskGroup, { placements, missing }: GroupChanges): void {
  run.queued[group.Name] = (run.queued[group.Name] ?? 0) + placements.length + missing;
  for (const { previous, cause } of placements)
    if (previous && cause === "migrate") run.builder.stop({ alloc: previous, reason: StopReason.migrating });
}

/**
 * Places one allocation. A running predecessor is stopped only if a node was found, unless it is migrating. A canary
 * or an added copy waits for the images as the replacement of `joined` would.
 */
function* placeOne(
  run: EvaluationRun,
  newest: Job,
  newestGroup: TaskGroup,
  placement: Placement,
  surplus: Allocation[],
  joined?: Allocation,
): Generator<void, void> {
  const { previous, cause, job = newest } = placement;
  const group = job === newest ? newestGroup : run.groupIn(job, newestGroup);
  const index = Math.max(nameIndex({ Name: placement.name }), 0);
  const name = group.Name === newestGroup.Name ? placement.name : allocationName(job, group.Name, index);
  const diskNode = previous && awaitedDiskNode(run, group, previous, { isMoved: cause === "migrate" });
  if (diskNode) {
    if (cause === "migrate") run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    run.awaitedDiskNodes.set(group.Name, diskNode);
    return queue(run, group);
  }
  const transition = cause === "migrate" ? previous?.DesiredTransition : undefined;
  const startsFirst = transition?.StartFirst ?? false;
  const targetNodeID = transition?.MoveTo ?? "";
  const takesOverResources =
    previous !== null && FREES_RESOURCES.has(cause) && previous.ClientStatus !== "failed" && !startsFirst;
  // A drain has a deadline, so its allocations stop even if no replacement fits. An update or a rebalance waits.
  const previousMustStop = takesOverResources && cause === "migrate" && targetNodeID === "";
  // An allocation that waits for the node of its own volume must not block the rest of the group.
  const { claim, hasOwnVolume } = volumesOf(run, job, group, index, previous);
  if (!hasOwnVolume && run.coalesceFailures(group, 1)) {
    if (previousMustStop) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    return;
  }
  if (job !== newest) yield* run.loadNodes(job);
  if (takesOverResources) run.release(previous);
  const outdated = cause === "update" ? previous : job === newest && joined;
  const search = outdated ? imageSearchOf(run, job, group, outdated) : undefined;
  const penalized = previous && reschedules(placement) ? penalizedNodes(previous) : (search?.failed ?? NO_PENALTY);
  const peers = placement.canary ? otherCanaries(run, job, group, previous) : undefined;
  const requiredNodeID = claim?.NodeID ?? targetNodeID;
  const placer = run.placer(job, group);
  const preferred = requiredNodeID
    ? run.view.get("nodes", requiredNodeID)
    : (preferredNode(run, group, placement) ?? search?.preferred ?? nodeWithOldImages(run, newestGroup, placement));
  const { outcome, leaving } = yield* chooseWithRoom(run, surplus, preferred?.ID, function* () {
    const chosen = yield* placer.choose({ penalized, preferred, index, peers });
    return isChoice(chosen) ? run.withinQuota(job, group, chosen, placement.name) : chosen;
  });
  if (!isChoice(outcome)) {
    run.fail(group, outcome, index, hasOwnVolume || placer.lowDisk.heldCopies.has(index));
    if (previousMustStop) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    else if (takesOverResources) run.retain(previous);
    return;
  }
  const staysOnItsNode = startsFirst && outcome.node.ID === previous?.NodeID;
  const isUselessMove = targetNodeID ? outcome.node.ID !== targetNodeID : staysOnItsNode;
  const awaitedPull = search?.awaitedOn(outcome.node, leaving);
  if (awaitedPull) run.awaitedPulls.push(awaitedPull);
  // The drainer drops a move that leads nowhere, or not to its target.
  if (isUselessMove || awaitedPull) {
    if (takesOverResources) run.retain(previous);
    return;
  }
  if (leaving.length > 0 && cause === "missing" && isAtLimit(run, group)) return queue(run, group);
  stopForRoom(run, surplus, leaving);
  const deploymentID = job === newest && usesDeployments(job, group) ? run.deploymentID : "";
  const rescheduleTracker = trackerOf(placement, group, run.context.nowMs);
  const [id, canary] = [run.context.random.uuid(), placement.canary ?? false];
  run.place(job, { id, name, group, deploymentID, canary, previous, rescheduleTracker }, outcome);
  if (search && pullsAheadOn(run, job, group, outcome.node)) run.switchedGroups.add(group.Name);
  if (!startsFirst) stopPredecessor(run, placement);
}

/** The claim that ties the copy to a node, and whether it has a volume that the group's other copies do not use. */
function volumesOf(run: EvaluationRun, job: Job, group: TaskGroup, index: number, previous: Allocation | null) {
  const uses = groupVolumeUses(group, index);
  const claim = uses.map((use) => run.volumes.claim(group, index, use)).find((each) => each !== undefined);
  const hasOwnVolume =
    claim !== undefined ||
    (previous !== null && uses.some(({ request }) => request.PerAlloc)) ||
    run.volumes.csi.hasOwnVolume(job.Namespace, group, index);
  return { claim, hasOwnVolume };
}

function stopPredecessor(run: EvaluationRun, { previous, cause }: Placement): void {
  const reason = STOP_REASONS[cause];
  if (previous && reason !== undefined) run.builder.stop({ alloc: previous, reason });
}

function queue(run: EvaluationRun, { Name }: TaskGroup): void {
  run.queued[Name] = (run.queued[Name] ?? 0) + 1;
}

/** The group's allocations of the current deployment that have not ended, with those of this plan. */
const deployedCopies = ({ allocs, builder, deploymentID }: EvaluationRun, group: TaskGroup): Allocation[] =>
  [...allocs, ...[...builder.plan.placed.values()].flat()].filter(
    (one) => one.TaskGroup === group.Name && one.DeploymentID === deploymentID && !terminalStatus(one),
  );

/** Whether `max_parallel` copies of the deployment are not healthy yet, so that no stand-in stops for another. */
function isAtLimit(run: EvaluationRun, group: TaskGroup): boolean {
  const starting = deployedCopies(run, group).filter((one) => !one.DeploymentStatus?.Healthy);
  return starting.length >= (group.Update?.MaxParallel || Infinity);
}

/**
 * A further canary spreads among the canaries alone, because a promotion stops the old copies. Counting those would put
 * all canaries on a node that has none of them.
 */
function otherCanaries(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  previous: Allocation | null,
): JobPlacements | undefined {
  const hasSpread = Boolean(group.Spreads?.length || job.Spreads?.length);
  if (!hasSpread || (group.Update?.Canary ?? 0) > SPREAD_CANARIES_MAX) return undefined;
  const others = deployedCopies(run, group).filter((one) => one.ID !== previous?.ID && one.ClientStatus !== "unknown");
  if (others.length === 0) return undefined;
  const placements = new JobPlacements(run.view);
  for (const { NodeID } of others) placements.add(group.Name, NodeID);
  return placements;
}

/** A copy that stops for a canary counts as displaced, so that it returns if the release is rejected. */
function stopForRoom(run: EvaluationRun, surplus: Allocation[], leaving: readonly Allocation[]): void {
  for (const alloc of leaving) {
    surplus.splice(surplus.indexOf(alloc), 1);
    run.stop({ alloc, reason: surplus === run.standIns ? StopReason.notNeeded : StopReason.updating });
  }
}

/** The causes for which the predecessor is stopped when its replacement is placed. */
const STOP_REASONS: Partial<Record<Placement["cause"], string>> = {
  migrate: StopReason.migrating,
  update: StopReason.updating,
  reschedule: StopReason.rescheduled,
};

/** The causes for which the replacement can use its predecessor's resources. */
const FREES_RESOURCES: ReadonlySet<Placement["cause"]> = new Set(["migrate", "update"]);

/** The predecessor has failed or is disconnected, or an operator stopped it with a request to reschedule it. */
const reschedules = ({ previous, cause }: Placement): boolean =>
  cause === "reschedule" ||
  cause === "disconnect" ||
  (cause === "migrate" && previous?.DesiredTransition?.Reschedule === true);

function trackerOf(placement: Placement, group: TaskGroup, nowMs: number) {
  const { previous, cause } = placement;
  if (!previous || cause === "update" || cause === "missing") return null;
  if (reschedules(placement)) return nextTracker(previous, group.ReschedulePolicy, nowMs);
  return previous.RescheduleTracker ?? null;
}

/** The node that has the sticky disk. */
function preferredNode(run: EvaluationRun, group: TaskGroup, { previous }: Placement) {
  if (!previous || !keepsDisk(group)) return undefined;
  const node = run.view.get("nodes", lastStarted(run.view, previous).NodeID);
  return node?.Status === NodeStatus.ready ? node : undefined;
}

import {
  type Allocation,
  type AllocMetric,
  findGroup,
  groupVolumeUses,
  type Job,
  keepsDisk,
  nameIndex,
  NodeStatus,
  type TaskGroup,
} from "@steppe/structs";
import type { Choice } from "../placement/placer.js";
import { usesDeployments } from "./deployments.js";
import { awaitedDiskNode } from "./disk-wait.js";
import { type EvaluationRun, isChoice } from "../evaluation-run.js";
import type { GroupChanges, Placement } from "./reconciler.js";
import { stopStandIn } from "./stand-ins.js";
import { StopReason } from "./stop-reasons.js";
import { lastStarted } from "./predecessors.js";
import { nextTracker, penalizedNodes } from "./reschedule.js";

const PLACEMENTS_PER_SLICE = 8;
const NO_PENALTY: ReadonlySet<string> = new Set();

/** Places the reconciler's placements in order, until capacity runs out or the batch is full. */
export function* placeAll(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  { placements, missing, nextMissing, spare }: GroupChanges,
): Generator<void, void> {
  for (const [i, placement] of placements.entries()) {
    if (run.batchIsFull) return run.deferToNextBatch(group, placements.length - i + missing);
    yield* placeOne(run, job, group, placement, placement.canary ? spare : []);
    if (i % PLACEMENTS_PER_SLICE === 0) yield;
  }
  const withOwnVolume = [
    ...run.volumes.claimsOf(group).map(({ AllocIndex }) => AllocIndex),
    ...run.volumes.csi.indexesWithOwnVolume(job.Namespace, group),
  ];
  const lastClaimed = withOwnVolume.reduce((last, index) => Math.max(last, index), -1);
  for (let left = missing, index = -1; left > 0; left--) {
    if (index >= lastClaimed && run.coalesceFailures(group, left)) return;
    if (run.batchIsFull) return run.deferToNextBatch(group, left);
    const placement = nextMissing();
    index = nameIndex({ Name: placement.name });
    yield* placeOne(run, job, group, placement);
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

/** Places one allocation. A running predecessor is stopped only if a node was found, unless it is migrating. */
function* placeOne(
  run: EvaluationRun,
  newest: Job,
  newestGroup: TaskGroup,
  placement: Placement,
  spare: Allocation[] = [],
): Generator<void, void> {
  const { name, previous, cause, job = newest } = placement;
  const group = job === newest ? newestGroup : (findGroup(job, newestGroup.Name) ?? newestGroup);
  const diskNode = previous && cause !== "migrate" ? awaitedDiskNode(run, group, previous) : undefined;
  if (diskNode) {
    run.awaitedDiskNodes.set(group.Name, diskNode);
    run.queued[group.Name] = (run.queued[group.Name] ?? 0) + 1;
    return;
  }
  const transition = cause === "migrate" ? previous?.DesiredTransition : undefined;
  const startsFirst = transition?.StartFirst ?? false;
  const targetNodeID = transition?.MoveTo ?? "";
  const takesOverResources =
    previous !== null && FREES_RESOURCES.has(cause) && previous.ClientStatus !== "failed" && !startsFirst;
  // A drain has a deadline, so its allocations stop even if no replacement fits. An update or a rebalance waits.
  const previousMustStop = takesOverResources && cause === "migrate" && targetNodeID === "";
  const index = Math.max(nameIndex({ Name: name }), 0);
  const uses = groupVolumeUses(group, index);
  const claim = uses.map((use) => run.volumes.claim(group, index, use)).find((each) => each !== undefined);
  // An allocation that waits for the node of its own volume must not block the rest of the group.
  const hasOwnVolume =
    claim !== undefined ||
    (previous !== null && uses.some(({ request }) => request.PerAlloc)) ||
    run.volumes.csi.hasOwnVolume(job.Namespace, group, index);
  if (!hasOwnVolume && run.coalesceFailures(group, 1)) {
    if (previousMustStop) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    return;
  }
  if (job !== newest) yield* run.loadNodes(job);
  if (takesOverResources) run.release(previous);
  const penalized = previous && reschedules(placement) ? penalizedNodes(previous) : NO_PENALTY;
  const requiredNodeID = claim?.NodeID ?? targetNodeID;
  const placer = run.placer(job, group);
  const preferred = requiredNodeID ? run.view.get("nodes", requiredNodeID) : preferredNode(run, group, placement);
  const outcome = yield* chooseWithRoom(run, spare, preferred?.ID, function* () {
    const chosen = yield* placer.choose({ penalized, preferred, index });
    return isChoice(chosen) ? run.withinQuota(job, group, chosen, name) : chosen;
  });
  if (!isChoice(outcome)) {
    run.fail(group, outcome, index, hasOwnVolume || placer.lowDisk.heldCopies.has(index));
    if (previousMustStop) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    else if (takesOverResources) run.retain(previous);
    return;
  }
  const staysOnItsNode = startsFirst && outcome.node.ID === previous?.NodeID;
  const isUselessMove = targetNodeID ? outcome.node.ID !== targetNodeID : staysOnItsNode;
  // The drainer drops a move that leads nowhere, or not to its target.
  if (isUselessMove) {
    if (takesOverResources) run.retain(previous);
    return;
  }
  run.place(
    job,
    {
      id: run.context.random.uuid(),
      name,
      group,
      deploymentID: job === newest && usesDeployments(job, group) ? run.deploymentID : "",
      canary: placement.canary ?? false,
      previous,
      rescheduleTracker: trackerOf(placement, group, run.context.nowMs),
    },
    outcome,
  );
  const reason = STOP_REASONS[cause];
  if (previous && reason !== undefined && !startsFirst) run.builder.stop({ alloc: previous, reason });
}

/**
 * Chooses again while surplus allocations can make room. Those of `spare` stop only if that helps, and count as
 * displaced, so that they return if the release is rejected.
 */
function* chooseWithRoom(
  run: EvaluationRun,
  spare: Allocation[],
  preferredID: string | undefined,
  choose: () => Generator<void, Choice | AllocMetric>,
): Generator<void, Choice | AllocMetric> {
  let outcome = yield* choose();
  while (makesRoom(run, outcome, preferredID)) outcome = yield* choose();
  let staying = spare.length;
  for (const alloc of spare.toReversed()) {
    if (isChoice(outcome)) break;
    run.release(alloc);
    staying--;
    outcome = yield* choose();
    yield;
  }
  if (isChoice(outcome))
    for (const alloc of spare.splice(staying)) run.builder.stop({ alloc, reason: StopReason.updating });
  else for (const alloc of spare) run.retain(alloc);
  return outcome;
}

/** Stops a stand-in that may keep a copy from the node of its data, or from every node. Returns whether it did. */
function makesRoom(run: EvaluationRun, outcome: Choice | AllocMetric, preferredID: string | undefined): boolean {
  if (run.standIns.length === 0 || (isChoice(outcome) && outcome.node.ID === preferredID)) return false;
  if (preferredID !== undefined && stopStandIn(run, preferredID)) return true;
  if (isChoice(outcome)) return false;
  const isDistinct = Object.keys(outcome.ConstraintFiltered ?? {}).some((name) => name.startsWith("distinct_"));
  return (outcome.NodesExhausted > 0 || outcome.QuotaExhausted !== null || isDistinct) && stopStandIn(run);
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

/** With a sticky or migrating ephemeral disk, prefer the node that has the disk. */
function preferredNode(run: EvaluationRun, group: TaskGroup, { previous }: Placement) {
  if (!previous || !keepsDisk(group)) return undefined;
  const node = run.view.get("nodes", lastStarted(run.view, previous).NodeID);
  return node?.Status === NodeStatus.ready ? node : undefined;
}

import {
  findGroup,
  groupVolumeUses,
  type Job,
  keepsDisk,
  nameIndex,
  NodeStatus,
  type TaskGroup,
} from "@steppe/structs";
import { groupRolls } from "./deployments.js";
import { type EvaluationRun, isChoice } from "../evaluation-run.js";
import { type GroupChanges, type Placement, StopReason } from "./reconciler.js";
import { nextTracker, penalizedNodes } from "./reschedule.js";

const PLACEMENTS_PER_SLICE = 8;
const NO_PENALTY: ReadonlySet<string> = new Set();

/** Places what the reconciler asks for, one after the other, until there is no room or the job's turn is over. */
export function* placeAll(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  { placements, missing, nextMissing }: GroupChanges,
): Generator<void, void> {
  for (const [i, placement] of placements.entries()) {
    if (run.turnIsOver) return run.leave(group, placements.length - i + missing);
    yield* placeOne(run, job, group, placement);
    if (i % PLACEMENTS_PER_SLICE === 0) yield;
  }
  const lastClaimed = run.volumes.claimsOf(group).reduce((last, { AllocIndex }) => Math.max(last, AllocIndex), -1);
  for (let left = missing, index = -1; left > 0; left--) {
    if (index >= lastClaimed && run.coalesceFailures(group, left)) return;
    if (run.turnIsOver) return run.leave(group, left);
    const placement = nextMissing();
    index = nameIndex({ Name: placement.name });
    yield* placeOne(run, job, group, placement);
    if (left % PLACEMENTS_PER_SLICE === 0) yield;
  }
}

/** Places nothing: the group waits for other jobs. What a drained node has goes all the same, as where there is no room. */
export function holdBack(run: EvaluationRun, group: TaskGroup, { placements, missing }: GroupChanges): void {
  run.queued[group.Name] = (run.queued[group.Name] ?? 0) + placements.length + missing;
  for (const { previous, cause } of placements)
    if (previous && cause === "migrate") run.builder.stop({ alloc: previous, reason: StopReason.migrating });
}

/** Places one allocation. A running predecessor gives way only if a node was found. */
function* placeOne(
  run: EvaluationRun,
  newest: Job,
  newestGroup: TaskGroup,
  placement: Placement,
): Generator<void, void> {
  const { name, previous, cause, job = newest } = placement;
  const group = job === newest ? newestGroup : (findGroup(job, newestGroup.Name) ?? newestGroup);
  const running = previous !== null && GIVES_WAY.has(cause) && previous.ClientStatus !== "failed";
  // A draining node's deadline does not wait for room elsewhere, an update does.
  const leaves = running && cause === "migrate";
  const index = Math.max(nameIndex({ Name: name }), 0);
  const uses = groupVolumeUses(group, index);
  const claim = uses.map((use) => run.volumes.claim(group, index, use)).find((each) => each !== undefined);
  // One database that waits for its node must not hold up the others.
  const alone = claim !== undefined || (previous !== null && uses.some(({ request }) => request.PerAlloc));
  if (!alone && run.coalesceFailures(group, 1)) {
    if (leaves) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    return;
  }
  if (running) run.release(previous);
  const penalized = previous && reschedules(placement) ? penalizedNodes(previous) : NO_PENALTY;
  const chosen = yield* run.placer(job, group).choose({
    penalized,
    preferred: claim ? run.view.get("nodes", claim.NodeID) : preferredNode(run, group, placement),
    index,
  });
  const outcome = isChoice(chosen) ? run.withinQuota(job, group, chosen) : chosen;
  if (!isChoice(outcome)) {
    run.fail(group, outcome, index, alone);
    if (leaves) run.builder.stop({ alloc: previous, reason: StopReason.migrating });
    else if (running) run.retain(previous);
    return;
  }
  run.place(
    job,
    {
      id: run.context.random.uuid(),
      name,
      group,
      deploymentID: job === newest && groupRolls(job, group) ? run.deploymentID : "",
      canary: placement.canary ?? false,
      previous,
      rescheduleTracker: trackerOf(placement, group, run.context.nowMs),
    },
    outcome,
  );
  const reason = STOP_REASONS[cause];
  if (previous && reason !== undefined) run.builder.stop({ alloc: previous, reason });
}

/** The predecessor is stopped as its successor is placed. */
const STOP_REASONS: Partial<Record<Placement["cause"], string>> = {
  migrate: StopReason.migrating,
  update: StopReason.updating,
  reschedule: StopReason.rescheduled,
};

/** The predecessor's room is the successor's. */
const GIVES_WAY: ReadonlySet<Placement["cause"]> = new Set(["migrate", "update"]);

/** It has failed, or somebody wants it to be treated as if it had. */
const reschedules = ({ previous, cause }: Placement): boolean =>
  cause === "reschedule" || (cause === "migrate" && previous?.DesiredTransition?.Reschedule === true);

function trackerOf(placement: Placement, group: TaskGroup, nowMs: number) {
  const { previous, cause } = placement;
  if (!previous || cause === "update") return null;
  if (reschedules(placement)) return nextTracker(previous, group.ReschedulePolicy, nowMs);
  return previous.RescheduleTracker ?? null;
}

/** A sticky disk is worth going back to the node that has it. */
function preferredNode(run: EvaluationRun, group: TaskGroup, { previous }: Placement) {
  if (!previous || !keepsDisk(group)) return undefined;
  const node = run.view.get("nodes", previous.NodeID);
  return node?.Status === NodeStatus.ready ? node : undefined;
}

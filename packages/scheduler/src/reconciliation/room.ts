// Finds out which surplus allocations have to stop so that a wanted one fits. None stops if that would not help.
import type { Allocation, AllocMetric } from "@steppe/structs";

import { type EvaluationRun, isChoice } from "../evaluation-run.js";
import type { Choice } from "../placement/placer.js";

type Outcome = Choice | AllocMetric;
type Choose = () => Generator<void, Outcome>;

interface Room {
  readonly outcome: Outcome;
  /** These have to stop before the outcome is placed. */
  readonly leaving: readonly Allocation[];
}

/** `preferredID` is the node of the copy's data. The last of `surplus` leaves first. */
export function* chooseWithRoom(
  run: EvaluationRun,
  surplus: readonly Allocation[],
  preferredID: string | undefined,
  choose: Choose,
): Generator<void, Room> {
  const outcome = yield* choose();
  const unchanged = { outcome, leaving: [] };
  if (surplus.length === 0 || (isChoice(outcome) && outcome.node.ID === preferredID)) return unchanged;
  const atHome = preferredID === undefined ? undefined : yield* tryWithout(run, surplus, choose, preferredID);
  if (atHome || isChoice(outcome)) return atHome ?? unchanged;
  const anywhere = yield* tryWithout(run, surplus, choose);
  if (!anywhere) return unchanged;
  return (yield* tryWithout(run, surplus, choose, anywhere.outcome.node.ID)) ?? anywhere;
}

/** Leaves out one more allocation at a time until the copy fits, on this node if one is given. */
function* tryWithout(
  run: EvaluationRun,
  surplus: readonly Allocation[],
  choose: Choose,
  nodeID?: string,
): Generator<void, (Room & { outcome: Choice }) | undefined> {
  const leaving: Allocation[] = [];
  let found: Choice | undefined;
  for (const alloc of surplus.filter(({ NodeID }) => NodeID === (nodeID ?? NodeID)).reverse()) {
    run.release(alloc);
    leaving.push(alloc);
    const outcome = yield* choose();
    if (isChoice(outcome) && outcome.node.ID === (nodeID ?? outcome.node.ID)) found = outcome;
    if (found) break;
    yield;
  }
  for (const alloc of leaving) run.retain(alloc);
  return found && { outcome: found, leaving };
}

// A stand-in is an allocation that the job no longer wants, and that serves until the wanted copies do. It stops at the
// latest when the deployment succeeds, or when a wanted copy needs its room.
import type { Allocation } from "@steppe/structs";

import { availability } from "../availability.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { StopReason } from "./stop-reasons.js";

/** Chooses one of the `surplus` that serves for each of `count` copies that does not. */
export function chooseStandIns(
  surplus: readonly Allocation[],
  copies: readonly Allocation[],
  count: number,
  silent: ReadonlySet<Allocation>,
): Allocation[] {
  if (surplus.length === 0) return [];
  const serves = (alloc: Allocation): boolean =>
    availability(alloc) === "serving" && !silent.has(alloc) && !alloc.DesiredTransition?.Migrate;
  return surplus.filter(serves).slice(0, Math.max(count - copies.filter(serves).length, 0));
}

/** Stops one of the run's stand-ins, on this node if one is given. Returns whether there was one. */
export function stopStandIn(run: EvaluationRun, nodeID?: string): boolean {
  const at = run.standIns.findLastIndex(({ NodeID }) => NodeID === (nodeID ?? NodeID));
  const [alloc] = at < 0 ? [] : run.standIns.splice(at, 1);
  if (alloc) run.stop({ alloc, reason: StopReason.notNeeded });
  return alloc !== undefined;
}

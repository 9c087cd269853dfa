import { type Allocation, EvalTrigger, NO_TRANSITION } from "@steppe/structs";
import { clientStatusState, lostAtMs } from "./disconnection.js";
import type { EvaluationRun } from "../evaluation-run.js";
import type { FollowUps } from "./follow-ups.js";
import type { GroupChanges } from "./reconciler.js";
import { replaceDisconnectedAtMs } from "./reschedule.js";

/** Marks allocations on disconnected nodes as unknown, schedules their timeout, and records reconnections. */
export function applyDisconnects(
  run: EvaluationRun,
  followUps: FollowUps,
  { disconnects, reconnects, handovers = [] }: Pick<GroupChanges, "disconnects" | "reconnects"> & Partial<GroupChanges>,
  stillUnknown: readonly Allocation[],
): void {
  const { nowMs } = run.context;
  for (const alloc of disconnects) {
    run.builder.markUnknown(alloc);
    const atMs = lostAtMs(alloc, nowMs);
    if (atMs < Infinity) followUps.request(alloc, atMs, EvalTrigger.maxDisconnectTimeout);
    const replaceAtMs = replaceDisconnectedAtMs(alloc, nowMs);
    if (replaceAtMs < atMs) followUps.wakeAt(replaceAtMs);
  }
  // A timeout's evaluation can run early: it may serve several allocations, or another leader's clock may have set it.
  for (const alloc of stillUnknown) {
    const atMs = lostAtMs(alloc, nowMs);
    if (atMs < Infinity) followUps.request(alloc, Math.ceil(atMs), EvalTrigger.maxDisconnectTimeout);
  }
  const reconnected = ({ AllocStates, ClientStatus }: Allocation): Pick<Allocation, "AllocStates"> => ({
    AllocStates: [...(AllocStates ?? []), clientStatusState(ClientStatus, nowMs)],
  });
  for (const alloc of reconnects) run.builder.change(alloc, reconnected(alloc));
  for (const { alloc, toNodeID } of handovers) {
    const move = { Migrate: true, StartFirst: true, ...(toNodeID && { MoveTo: toNodeID }) };
    const DesiredTransition = { ...NO_TRANSITION, ...alloc.DesiredTransition, ...move };
    run.builder.change(alloc, { ...reconnected(alloc), DesiredTransition });
  }
}

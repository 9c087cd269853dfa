import { planRebalance } from "@steppe/scheduler";
import { EventLoopSlices } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, type DesiredTransition, EvalTrigger } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import { moveAllocations } from "./move-allocations.js";

/**
 * Moves the allocations that cannot run on their node, as a rebalance does. One that has nowhere else to go stays, and
 * so keeps its disk. `findStuck` is called again after the planning, which can take a while.
 */
export async function moveToOtherNodes(
  context: LeaderContext,
  findStuck: (view: ReadView) => Allocation[],
  signal: AbortSignal,
  details: Partial<DesiredTransition> = {},
): Promise<void> {
  const { state, clock, random } = context;
  const view = state.snapshotView();
  const stuck = findStuck(view);
  const jobs = new Set(stuck.flatMap(({ Namespace, JobID }) => view.get("jobs", jobKey(Namespace, JobID)) ?? []));
  const planning = planRebalance(view, jobs, random, new Set(stuck.map(({ ID }) => ID)));
  const { Moves } = await new EventLoopSlices(clock).run(planning);
  const targets = new Map(Moves.map(({ AllocID, NodeID }) => [AllocID, NodeID]));
  const moving = findStuck(state).filter(({ ID }) => targets.has(ID));
  if (moving.length === 0 || signal.aborted) return;
  await moveAllocations(context, moving, EvalTrigger.nodeUpdate, ({ ID }) => ({
    ...details,
    MoveTo: targets.get(ID) ?? "",
  }));
}

import type { ServerContext } from "@steppe/server-context";
import { jobKey } from "@steppe/state";
import { type Allocation, type DesiredTransition, type Evaluation, terminalStatus } from "@steppe/structs";

import { jobEvaluation } from "../evaluations/job-evaluation.js";

const FAILURES_SHOWN_MAX = 10;

/** Marks allocations for migration, with one evaluation for each of their jobs. `detailsOf` changes the mark. */
export async function moveAllocations(
  context: Pick<ServerContext, "clock" | "random" | "propose">,
  allocs: readonly Allocation[],
  trigger: string,
  detailsOf: (alloc: Allocation) => Partial<DesiredTransition> = () => ({}),
): Promise<void> {
  const evaluations = new Map<string, Evaluation>();
  for (const { Namespace, JobID: ID, Job, NodeID } of allocs) {
    const key = jobKey(Namespace, ID);
    if (!evaluations.has(key))
      evaluations.set(key, jobEvaluation(context, { ...Job, Namespace, ID }, trigger, { NodeID }));
  }
  await context.propose("allocDesiredTransition", {
    allocs: Object.fromEntries(allocs.map((alloc) => [alloc.ID, { Migrate: true, ...detailsOf(alloc) }])),
    evaluations: [...evaluations.values()],
  });
}

/** Ends what keeps a migrating allocation running: the wait for its replacement's health, or for room to rebalance. */
export const withoutDelay = ({ DesiredTransition: marks }: Allocation): Partial<DesiredTransition> => ({
  ...(marks?.StartFirst && { StartFirst: false }),
  ...(marks?.MoveTo && { MoveTo: "" }),
});

/** Takes back a move whose replacement has not been placed. A mark cannot be set to null again. */
export const NO_MOVE: Partial<DesiredTransition> = { Migrate: false, StartFirst: false, MoveTo: "" };

/** Sentences about the allocations that keep running although they are, or were, to move. */
export function describeMoves(allocs: readonly Allocation[]): string[] {
  const live = allocs.filter((alloc) => !terminalStatus(alloc));
  const overlapping = live.filter(({ DesiredTransition: marks }) => marks?.StartFirst).map(({ Name }) => Name);
  const planned = live.filter(({ DesiredTransition: marks }) => marks?.MoveTo && !marks.StartFirst).length;
  return [
    ...(overlapping.length === 0
      ? []
      : [`start_first: ${overlapping.join(", ")} will stop when a replacement is healthy`]),
    ...(planned === 0 ? [] : [`a rebalance has ${planned} more to move`]),
    ...live
      .filter(({ DesiredTransition: marks }) => marks?.DrainWait && !marks.Migrate)
      .slice(0, FAILURES_SHOWN_MAX)
      .map(
        ({ Name, DesiredTransition: marks }) =>
          `a drain keeps ${Name}, the last copy that serves, because ${marks?.DrainWait}`,
      ),
    ...live
      .filter(({ DesiredTransition: marks }) => marks?.MoveFailure && !marks.Migrate)
      .slice(0, FAILURES_SHOWN_MAX)
      .map(({ Name, DesiredTransition: marks }) => `the last rebalance of ${Name} has failed: ${marks?.MoveFailure}`),
  ];
}

import type { ServerContext } from "@steppe/server-context";
import { jobKey } from "@steppe/state";
import type { Allocation, Evaluation } from "@steppe/structs";

import { jobEvaluation } from "./job-evaluation.js";

/** Marks allocations for migration, with one evaluation for each of their jobs. `staysStopped` forbids a replacement. */
export async function moveAllocations(
  context: Pick<ServerContext, "clock" | "random" | "propose">,
  allocs: readonly Allocation[],
  trigger: string,
  staysStopped: (alloc: Allocation) => boolean = () => false,
): Promise<void> {
  const evaluations = new Map<string, Evaluation>();
  for (const { Namespace, JobID: ID, Job, NodeID } of allocs) {
    const key = jobKey(Namespace, ID);
    if (!evaluations.has(key))
      evaluations.set(key, jobEvaluation(context, { ...Job, Namespace, ID }, trigger, { NodeID }));
  }
  await context.propose("allocDesiredTransition", {
    allocs: Object.fromEntries(
      allocs.map((alloc) => [
        alloc.ID,
        { Migrate: true, ...(staysStopped(alloc) && { MigrateDisablePlacement: true }) },
      ]),
    ),
    evaluations: [...evaluations.values()],
  });
}

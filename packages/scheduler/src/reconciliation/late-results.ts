import {
  AllocDesiredStatus,
  type Allocation,
  hasDoneItsWork,
  hasSucceeded,
  isUnreachableNode,
  type Job,
  JobType,
  serverTerminal,
  terminalStatus,
} from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { isOfVersion } from "./classification.js";
import { StopReason } from "./stop-reasons.js";

/**
 * Accepts the success of batch work that finished while its node was down, and was reported after its replacement had
 * started. That waits until the replacement has failed, is lost or must leave: a stop in the middle of its work
 * could damage the result. Returns the allocations as they are after this plan.
 */
export function acceptLateResults(run: EvaluationRun, job: Job, allocs: readonly Allocation[]): readonly Allocation[] {
  if (job.Type !== JobType.batch || !allocs.some(finishedWhileLost)) return allocs;
  const mayStillSucceed = (alloc: Allocation): boolean => {
    const node = run.view.get("nodes", alloc.NodeID);
    // This evaluation stops one that must leave its node, and the report of its end causes no other.
    const goesOn = !terminalStatus(alloc) && !alloc.DesiredTransition?.Migrate;
    return hasSucceeded(alloc) || (goesOn && node !== undefined && !isUnreachableNode(node));
  };
  const taken = new Set(allocs.filter((one) => isOfVersion(one, job) && mayStillSucceed(one)).map(({ Name }) => Name));
  return allocs.map((alloc) => {
    if (taken.has(alloc.Name) || !isOfVersion(alloc, job) || !finishedWhileLost(alloc)) return alloc;
    const wanted = { DesiredStatus: AllocDesiredStatus.run, DesiredDescription: "" };
    taken.add(alloc.Name);
    run.builder.change(alloc, wanted);
    return { ...alloc, ...wanted };
  });
}

const finishedWhileLost = (alloc: Allocation): boolean =>
  serverTerminal(alloc) && alloc.DesiredDescription === StopReason.lost && hasDoneItsWork(alloc);

import { type Job, JobType, ONE_OFF_META } from "@steppe/structs";

import type { ClassifiedAllocations } from "./classification.js";

/**
 * Lets the allocation of `steppe compose run` keep its slot when it is lost or preempted. The command runs at most
 * once, and starts only for its attached caller, so a replacement would fail without a start and hide the reason.
 */
export function keepOneOffSlot(job: Job, lists: ClassifiedAllocations): void {
  if (job.Type !== JobType.batch || job.Meta?.[ONE_OFF_META] === undefined) return;
  for (const alloc of lists.lost.splice(0)) lists.stopping.push(alloc);
  for (const alloc of lists.displaced.splice(0)) if (!lists.interrupted.includes(alloc)) lists.done.push(alloc);
}

import { allowsRescheduling, hasSameImages } from "@steppe/scheduler";
import { type Change, jobKeyOf, type ReadView } from "@steppe/state";
import { type Allocation, findGroup, JobType, lacksImage, terminalStatus } from "@steppe/structs";

import { scanAllocations } from "../loops/allocation-scan.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { moveToOtherNodes } from "./move-to-other-nodes.js";

const COALESCE_MS = 200;
const RETRY_MS = 10_000;

/**
 * Moves a service's copy whose node cannot get its image, and would retry for ever. The scheduler chooses a node that
 * has the image, or else one that has not failed to get it, so the moves come to an end. A key is that of a job.
 */
export class MissingImages implements Reconciler {
  readonly name = "missing-images";
  readonly pace: Pace = { coalesceMs: COALESCE_MS };

  constructor(private readonly context: LeaderContext) {}

  start(queue: LoopQueue): void {
    scanAllocations(this.context, queue, retriesPull, (alloc) => queue.enqueue(jobKeyOf(alloc)));
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table !== "allocations" || !change.after || !retriesPull(change.after)) continue;
      if (!change.before || !retriesPull(change.before)) queue.enqueue(jobKeyOf(change.after));
    }
  }

  async reconcile([key = ""]: readonly string[], run: LoopRun): Promise<void> {
    if (!this.context.state.byIndex("allocations", "byJob", key).some(retriesPull)) return;
    // Another node may return, or get room.
    run.enqueue(key, RETRY_MS);
    await moveToOtherNodes(this.context, (view) => movableCopies(view, key), run.signal);
  }
}

/** With the restart mode `fail`, the allocation fails in the end, and is rescheduled. */
function retriesPull(alloc: Allocation): boolean {
  if (!alloc.TaskStates || alloc.Job.Type !== JobType.service || terminalStatus(alloc)) return false;
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group || !allowsRescheduling(group.ReschedulePolicy)) return false;
  return group.Tasks.some(({ Name, RestartPolicy }) => {
    const state = alloc.TaskStates?.[Name];
    return state && RestartPolicy.Mode === "delay" && lacksImage(state);
  });
}

/** A move is planned for the job's current version, so it cannot find a node for other images. */
function movableCopies(view: ReadView, key: string): Allocation[] {
  const job = view.get("jobs", key);
  return view
    .byIndex("allocations", "byJob", key)
    .filter((alloc) => retriesPull(alloc) && !alloc.DesiredTransition?.Migrate)
    .filter((alloc) => hasSameImages(alloc, findGroup(job, alloc.TaskGroup)));
}

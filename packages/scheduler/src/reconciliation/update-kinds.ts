import { type Allocation, AllocClientStatus, type Job, type TaskGroup } from "@steppe/structs";
import { isOfVersion } from "./classification.js";
import type { Rollout } from "./deployments.js";

/** Decides how an allocation of an older version is updated. A retry replaces it with the same tasks. */
export type UpdateClassifier = (alloc: Allocation) => "inPlace" | "destructive" | "retry";

interface Updates {
  readonly inPlace: Allocation[];
  readonly destructive: Allocation[];
  /** Whether one of `destructive` needs its replacement for a change. A retry alone needs no canary. */
  readonly hasChanges: boolean;
  /** Failed, and left to their `reschedule` block, because they have no running tasks to update in place. */
  readonly skipped: Allocation[];
}

/** Allocations that have finished or are unreachable cannot be updated. */
const NOT_UPDATABLE: ReadonlySet<string> = new Set([
  AllocClientStatus.complete,
  AllocClientStatus.lost,
  AllocClientStatus.unknown,
]);

/** Sorts the allocations of older versions by the update that they get. */
export function splitUpdates(
  job: Job,
  group: TaskGroup,
  kept: readonly Allocation[],
  rollout: Rollout,
  classifyUpdate: UpdateClassifier,
): Updates {
  const failed: Allocation[] = [];
  const inPlace: Allocation[] = [];
  const retried: Allocation[] = [];
  const changed: Allocation[] = [];
  for (const alloc of kept) {
    if (isOfVersion(alloc, job) || NOT_UPDATABLE.has(alloc.ClientStatus)) continue;
    const kind = classifyUpdate(alloc);
    if (kind === "destructive") changed.push(alloc);
    else if (kind === "retry") retried.push(alloc);
    else if (alloc.ClientStatus === AllocClientStatus.failed) failed.push(alloc);
    else inPlace.push(alloc);
  }
  const destructive = [...retried, ...changed];
  const hasChanges = changed.length > 0;
  // A deployment that replaces copies begins with the failed ones, also if their tasks are the same. Otherwise each
  // release of those tasks would try them on a further copy that serves. Its total then includes the failed copies, so
  // it goes on with them if the others are gone.
  const replacesFailed = destructive.length > 0 || rollout.total > group.Count - failed.length;
  if (rollout.isUnfinished && replacesFailed)
    return { inPlace, hasChanges, destructive: [...failed, ...destructive], skipped: [] };
  return { inPlace, hasChanges, destructive, skipped: failed };
}

// The allocations beyond a group's count. A stand-in is one that serves until the wanted copies do. It stops at the
// latest when the deployment succeeds, or when a wanted copy needs its room.
import type { Allocation, Job, TaskGroup } from "@steppe/structs";

import { areInterchangeable, availability, stopsFirst } from "../availability.js";
import type { ClassifiedAllocations } from "./classification.js";
import { splitByCount } from "./names.js";
import { needsReplacement } from "./task-changes.js";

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

/** Returns a function that says whether a copy would have to be replaced. A lower count rather keeps another. */
export function outdatedCopies(job: Job, group: TaskGroup): (alloc: Allocation) => boolean {
  if (!areInterchangeable(job, group)) return () => false;
  const known = new Map<Job, boolean>();
  return ({ Job: own }) => {
    if (!known.has(own)) known.set(own, needsReplacement(own, job, group.Name));
    return known.get(own) === true;
  };
}

/** The running copies that a lower count would stop if it did not await its promotion. */
export function spareCopies(
  job: Job,
  group: TaskGroup,
  kept: readonly Allocation[],
  lists: ClassifiedAllocations,
): Allocation[] {
  const live = new Set(lists.live);
  return splitByCount(job, kept, group.Count, stopsFirst(job, group, lists.silent)).excess.filter((one) =>
    live.has(one),
  );
}

import { type Allocation, isCanary, nameIndex, type TaskGroup, terminalStatus } from "@steppe/structs";

import { allocationLists, type ClassifiedAllocations } from "./classification.js";

/** Whether an allocation has taken the place of one that migrates with `start_first`. */
export const succeeds = (successor: Allocation, leaving: Allocation): boolean =>
  successor.Name === leaving.Name &&
  successor.CreateIndex > leaving.CreateIndex &&
  isCanary(successor) === isCanary(leaving);

/** Takes the allocations whose replacements have started first out of the lists, so that they do not count twice. */
export function separateSucceeded(lists: ClassifiedAllocations): Allocation[] {
  const leaving = lists.migrating.filter((alloc) => alloc.DesiredTransition?.StartFirst !== undefined);
  if (leaving.length === 0) return [];
  const others = allocationLists.flatMap((name) => lists[name]);
  const succeeded = new Set(leaving.filter((alloc) => others.some((other) => succeeds(other, alloc))));
  lists.migrating = lists.migrating.filter((alloc) => !succeeded.has(alloc));
  return [...succeeded];
}

/** Whether a succeeded allocation stops now: the leader has released it, or a lower count has no place for its copy. */
export function isReleased(old: Allocation, group: TaskGroup, wantedNames: ReadonlySet<string>): boolean {
  if (!old.DesiredTransition?.StartFirst) return true;
  return isCanary(old) ? nameIndex(old) >= group.Count : !wantedNames.has(old.Name);
}

/** A returned copy waits for its replacement also without `start_first`. It must not outlast that one's update. */
export const updatedHandovers = (
  group: TaskGroup,
  succeeded: readonly Allocation[],
  due: readonly Allocation[],
): Allocation[] =>
  group.Migrate?.StartFirst
    ? []
    : succeeded.filter((old) => old.DesiredTransition?.StartFirst && due.some((one) => succeeds(one, old)));

/**
 * The allocations of a job that only wait for their replacements, so that a quota does not count them as well.
 * `placedNames` are the names of the replacements that are not among `allocs` yet.
 */
export function overlapping(allocs: readonly Allocation[], placedNames: ReadonlySet<string>): Allocation[] {
  const hasSuccessor = (leaving: Allocation): boolean =>
    placedNames.has(leaving.Name) || allocs.some((other) => succeeds(other, leaving) && !terminalStatus(other));
  return allocs.filter((alloc) => alloc.DesiredTransition?.StartFirst && !terminalStatus(alloc) && hasSuccessor(alloc));
}

// A rename is an update like any other: the allocations of the old name are outdated copies of the renamed group. So
// they get the same canaries, `max_parallel`, disks and rollback, without rules of their own.
import { jobKey, presentNamesIn, type ReadView } from "@steppe/state";
import { type Allocation, type Job, nameIndex } from "@steppe/structs";

import { allocationName } from "./allocation-row.js";

/**
 * `Name` is the copy's name in the renamed group, while `TaskGroup` still names the definition in the row's own `Job`.
 * Such a row is never stored, because it is never updated in place.
 */
type RenamedCopy = Allocation & { readonly RenamedTo?: string };

/** The job's allocations, of which those of renamed groups have their new names. */
export function copiesOf(
  view: ReadView,
  job: Job,
  stored: readonly Allocation[] = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID)),
): Allocation[] {
  const presentName = presentNamesIn(view, job);
  return stored.map((alloc): RenamedCopy => {
    const RenamedTo = presentName(alloc);
    if (RenamedTo === alloc.TaskGroup) return alloc;
    return { ...alloc, RenamedTo, Name: allocationName(job, RenamedTo, Math.max(nameIndex(alloc), 0)) };
  });
}

/** The name of the group to which a row of `copiesOf` belongs now. */
export const presentGroup = (alloc: RenamedCopy): string => alloc.RenamedTo ?? alloc.TaskGroup;

/** The new name of each renamed group among the rows of `copiesOf`. */
export function newGroupNames(allocs: readonly RenamedCopy[]): Map<string, string> {
  const names = new Map<string, string>();
  for (const { TaskGroup, RenamedTo } of allocs) if (RenamedTo !== undefined) names.set(TaskGroup, RenamedTo);
  return names;
}

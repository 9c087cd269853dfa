import { displacedCopies } from "@steppe/scheduler";
import { groupBy } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  hasStarted,
  type Job,
  JobType,
  keepsDisk,
  predecessorsOf,
  serverTerminal,
  type TaskGroup,
} from "@steppe/structs";

/**
 * The finished allocations that a copy's next allocation needs: the last one of a displaced copy, and those that may
 * have the disk of a copy that has not started again. They are computed once for each job and index of the state.
 */
export class CopyRecords {
  readonly #byJob = new Map<string, ReadonlySet<string>>();
  #index = 0;

  has(view: ReadView, job: Job, alloc: Allocation): boolean {
    if (view.index !== this.#index) this.#byJob.clear();
    this.#index = view.index;
    const key = jobKey(job.Namespace, job.ID);
    let ids = this.#byJob.get(key);
    if (!ids) {
      const byGroup = groupBy(view.byIndex("allocations", "byJob", key), ({ TaskGroup }) => TaskGroup);
      ids = new Set(job.TaskGroups.flatMap((group) => neededIDs(view, job, group, byGroup.get(group.Name) ?? [])));
      this.#byJob.set(key, ids);
    }
    return ids.has(alloc.ID);
  }
}

function neededIDs(view: ReadView, job: Job, group: TaskGroup, allocs: readonly Allocation[]): string[] {
  // The copy of a system job returns only to its own node, and needs nothing but the disk there.
  const mayReturn = ({ NodeID }: Allocation): boolean =>
    job.Type !== JobType.system || (keepsDisk(group) && view.get("nodes", NodeID) !== undefined);
  const displaced = displacedCopies(view, job, group, allocs).filter(mayReturn);
  const wanted = keepsDisk(group) ? allocs.filter((alloc) => !serverTerminal(alloc) && !alloc.NextAllocation) : [];
  const awaitingDisk = keepsDisk(group) ? [...displaced, ...wanted].filter((alloc) => !hasStarted(alloc)) : [];
  return [...displaced.map(({ ID }) => ID), ...awaitingDisk.flatMap(predecessorsOf)];
}

import type { Clock } from "@steppe/shared";
import type { Allocation, AssignedConfinement, AssignedDisk, AssignedNamespace, AssignedWait } from "@steppe/structs";

/** A full allocation, or only a stub if it has not changed since the query's index. */
export type Assignment = (Allocation | AssignmentStub) & AssignmentAdditions;

/** What can change without the allocation's index. Stubs have it too. */
export type AssignmentAdditions = AssignedDisk & AssignedConfinement & AssignedNamespace & AssignedWait;

/** Older servers leave out `ClientStatus`. */
type AssignmentStub = Pick<Allocation, "ID" | "AllocModifyIndex" | "DesiredStatus"> & { ClientStatus?: string };

/** A row of the response. If another row carries the same job, `JobOf` is that row's ID. */
export type AssignmentRow = Assignment & { JobOf?: string };

/** True for a row that carries the whole allocation. */
export function isFull(assignment: Assignment): assignment is Allocation {
  return "Job" in assignment && assignment.Job !== null && assignment.Job !== undefined;
}

/** This many new allocations in one response suggest a large job, with more on the way. Fewer are started at once. */
const BULK = 32;
/** The longest time that allocations are held back. */
const GATHER_MAX_MS = 1_000;

/**
 * Holds back the allocations of a large job until no more arrive. Servers commit them in many small steps. Starting
 * tasks at each step would take CPU from servers on the same machine, and send many small updates instead of one.
 */
export class AssignmentBatcher {
  readonly #clock: Clock;
  readonly #held = new Map<string, Allocation>();
  #sinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Allocations are being held back, so the next query should have a short wait time. */
  get waiting(): boolean {
    return this.#held.size > 0;
  }

  /**
   * Merges a response with the held allocations into the complete list. Returns undefined while more are expected.
   * `later`: the response's index is newer than the last one. If it is not, the held allocations may no longer exist.
   */
  take(received: readonly AssignmentRow[], later: boolean): Assignment[] | undefined {
    const rows = withJobs(received);
    const nowMs = this.#clock.monotonicMs();
    if (this.#held.size === 0) this.#sinceMs = nowMs;
    const fresh = rows.filter(isFull);
    if (later && fresh.length >= BULK && nowMs - this.#sinceMs < GATHER_MAX_MS) {
      for (const alloc of fresh) this.#held.set(alloc.ID, alloc);
      return undefined;
    }
    const all = rows.map((row) => {
      const held = isFull(row) ? undefined : this.#held.get(row.ID);
      return held?.AllocModifyIndex === row.AllocModifyIndex
        ? { ...held, AwaitedAllocation: row.AwaitedAllocation }
        : row;
    });
    this.#held.clear();
    return all;
  }

  /** Drops the held allocations. The next query must request all rows in full. */
  clear(): void {
    this.#held.clear();
  }
}

/** Resolves `JobOf`, so that the rows of one job share one object. */
function withJobs(received: readonly AssignmentRow[]): Assignment[] {
  const jobs = new Map<string, Allocation["Job"]>();
  for (const row of received) if (isFull(row)) jobs.set(row.ID, row.Job);
  return received.map(({ JobOf: holder, ...row }) => {
    const job = holder === undefined ? undefined : jobs.get(holder);
    return job === undefined ? row : { ...row, Job: job };
  });
}

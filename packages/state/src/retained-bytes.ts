import type { Change } from "./transaction.js";

/** Rough sizes on V8's heap. */
const CHANGE_BYTES = 64;
const OBJECT_BYTES = 24;
const FIELD_BYTES = 8;
const STRING_BYTES = 16;

/**
 * Estimates how much memory a history of changes keeps alive beyond the state itself. Use one instance per log entry.
 *
 * Only the old row counts. The new row is either still in the state, or the old row of a later change. Objects that
 * the two rows share do not count either, which keeps the estimate cheap: most writes replace a few small fields.
 */
export class RetainedBytes {
  /** Allocations share their job, so an entry that deletes many of them counts it once. */
  #countedJobs: Set<unknown> | undefined;

  of({ table, before, after }: Change): number {
    if (before === undefined) return CHANGE_BYTES;
    const [oldRow, newRow] = [before, after] as unknown as [Record<string, unknown>, Record<string, unknown>?];
    let bytes = CHANGE_BYTES + OBJECT_BYTES;
    for (const field in oldRow) {
      const value = oldRow[field];
      bytes += FIELD_BYTES;
      // Equal strings may be separate copies, so they always count.
      if (typeof value === "string") bytes += STRING_BYTES + value.length;
      if (typeof value !== "object" || value === null || value === newRow?.[field]) continue;
      if (table !== "allocations" || field !== "Job" || this.#isNewJob(value)) bytes += objectBytes(value);
    }
    return bytes;
  }

  #isNewJob(job: object): boolean {
    this.#countedJobs ??= new Set();
    return this.#countedJobs.size < this.#countedJobs.add(job).size;
  }
}

/** Not recursive, because a client can nest values deeply. */
function objectBytes(root: object): number {
  let bytes = 0;
  const pending = [root];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    bytes += OBJECT_BYTES;
    for (const value of (Array.isArray(next) ? next : Object.values(next)) as unknown[]) {
      bytes += FIELD_BYTES;
      if (typeof value === "string") bytes += STRING_BYTES + value.length;
      else if (typeof value === "object" && value !== null) pending.push(value);
    }
  }
  return bytes;
}

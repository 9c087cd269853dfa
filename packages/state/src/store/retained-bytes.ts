import { encodedTextsOf, isEncodedField } from "../schema/compact-allocation.js";
import type { Change } from "../transaction.js";
import { objectBytes, stringBytes, WORD_BYTES } from "./heap-size.js";

/** The record of a change, with the header of its old row. */
const CHANGE_BYTES = 88;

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
    const encoded = encodedTextsOf(oldRow);
    let bytes = CHANGE_BYTES + (encoded ? objectBytes(encoded) : 0);
    for (const field in oldRow) {
      if (isEncodedField(oldRow, field)) continue;
      const value = oldRow[field];
      bytes += WORD_BYTES;
      // Equal strings may be separate copies, so they always count.
      if (typeof value === "string") bytes += stringBytes(value);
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

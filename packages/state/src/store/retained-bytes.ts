import { encodedTextsOf, isEncodedField } from "../schema/compact-allocation.js";
import type { Change } from "../transaction.js";
import { objectBytes, stringBytes, WORD_BYTES } from "./heap-size.js";

/** The record of a change, with the header of its old row. */
const CHANGE_BYTES = 88;

/**
 * Estimates for each change of an entry how much memory a history keeps alive beyond the state itself.
 *
 * Only the old row counts. The new row is either still in the state, or the old row of a later change. Objects that
 * the two rows share do not count either, which keeps the estimate cheap: most writes replace a few small fields.
 */
export function retainedBytes(changes: readonly Change[]): number[] {
  // Allocations share their job, so an entry that deletes many of them counts it once.
  let countedJobs: Set<object> | undefined;
  const isNewJob = (job: object): boolean => (countedJobs ??= new Set()).size < countedJobs.add(job).size;
  return changes.map((change) => (change.before ? oldRowBytes(change, isNewJob) : 0) + CHANGE_BYTES);
}

function oldRowBytes({ table, before, after }: Change, isNewJob: (job: object) => boolean): number {
  const [oldRow, newRow] = [before, after] as unknown as [Record<string, unknown>, Record<string, unknown>?];
  const encoded = encodedTextsOf(oldRow);
  let bytes = encoded ? objectBytes(encoded) : 0;
  for (const field in oldRow) {
    if (encoded && isEncodedField(oldRow, field)) continue;
    const value = oldRow[field];
    bytes += WORD_BYTES;
    // Equal strings may be separate copies, so they always count.
    if (typeof value === "string") bytes += stringBytes(value);
    if (typeof value !== "object" || value === null || value === newRow?.[field]) continue;
    if (table !== "allocations" || field !== "Job" || isNewJob(value)) bytes += objectBytes(value);
  }
  return bytes;
}

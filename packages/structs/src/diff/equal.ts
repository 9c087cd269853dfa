import type { Job } from "../objects/job.js";

/** What changes of a job without anyone changing its specification. */
const NOT_SPEC: ReadonlySet<string> = new Set([
  "Status",
  "StatusDescription",
  "Stable",
  "Version",
  "SubmitTime",
  "CreateIndex",
  "ModifyIndex",
  "JobModifyIndex",
  "NomadTokenID",
  "VersionTag",
]);

/** Both canonical jobs ask for the same. Indexes of scaling policies count, as in Nomad. */
export function jobSpecEqual(a: Job, b: Job): boolean {
  for (const key in a) {
    if (NOT_SPEC.has(key)) continue;
    if (!deepEqual(a[key as keyof Job], b[key as keyof Job])) return false;
  }
  // A key that may be left out is not among those of a job without it.
  for (const key in b) if (!(key in a) && b[key as keyof Job] !== undefined && !NOT_SPEC.has(key)) return false;
  return true;
}

/**
 * Same JSON values, whatever the order of keys; a missing key equals undefined. Entries of the log are applied with it: what is still to be
 * compared waits in a list and not on the stack, whose size differs between processes.
 */
export function deepEqual(a: unknown, b: unknown): boolean {
  const waiting: unknown[] = [a, b];
  while (waiting.length > 0) {
    const [right, left] = [waiting.pop(), waiting.pop()];
    if (left === right) continue;
    if (typeof left !== "object" || typeof right !== "object" || left === null || right === null) return false;
    if (Array.isArray(left) !== Array.isArray(right)) return false;
    const alike = Array.isArray(left)
      ? compareItems(left, right as unknown[], waiting)
      : compareFields(left as Record<string, unknown>, right as Record<string, unknown>, waiting);
    if (!alike) return false;
  }
  return true;
}

/** Whether both may be equal: pairs that have to be looked into are added to `waiting`. */
function compareItems(left: readonly unknown[], right: readonly unknown[], waiting: unknown[]): boolean {
  if (left.length !== right.length) return false;
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) waiting.push(left[i], right[i]);
  return true;
}

function compareFields(left: Record<string, unknown>, right: Record<string, unknown>, waiting: unknown[]): boolean {
  let keys = 0;
  for (const key in left) {
    if (left[key] === undefined) continue;
    keys++;
    if (left[key] !== right[key]) waiting.push(left[key], right[key]);
  }
  for (const key in right) if (right[key] !== undefined) keys--;
  return keys === 0;
}

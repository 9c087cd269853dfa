// Services crash while a release restarts their database. Those crashes are no problem once the release has succeeded.
import { NS_PER_MS } from "@steppe/shared";
import { AllocClientStatus, type Allocation, lastFailure, markFailures, type TaskEvent } from "@steppe/structs";

import { CRASH_FADES_NS } from "../handlers/jobs/job-health.js";

/** The runs of a crash loop differ in length. */
const RUN_MARGIN_FACTOR = 1.5;

/**
 * Whether the copy has not crashed since `sinceNs`, and has run for clearly longer than it did between its crashes.
 * A release alone proves too little: it can begin and succeed between two crashes of a loop with long runs.
 */
export function hasRecoveredSince(
  alloc: Allocation,
  previous: Allocation | undefined,
  sinceNs: number,
  nowMs: number,
): boolean {
  const attempts = previous?.ClientStatus === AllocClientStatus.failed ? [previous, alloc] : [alloc];
  if ((lastFailure(attempts)?.Time ?? 0) >= sinceNs) return false;
  return Object.keys(alloc.TaskStates ?? {}).every((task) => {
    const events = attempts.map(({ TaskStates }) => TaskStates?.[task]?.Events ?? []);
    const longestNs = events.reduce((longest, own) => Math.max(longest, longestCrashedRunNs(own)), 0);
    const neededNs = Math.min(RUN_MARGIN_FACTOR * longestNs, CRASH_FADES_NS);
    const startNs = events.at(-1)?.findLast(({ Type }) => Type === "Started")?.Time ?? 0;
    return neededNs === 0 || nowMs * NS_PER_MS - startNs >= neededNs;
  });
}

/** A run that has lasted until the copy counted as healthy again is no part of a loop, and is left out. */
function longestCrashedRunNs(events: readonly TaskEvent[]): number {
  const failures = markFailures(events);
  let startNs = -Infinity;
  let longestNs = 0;
  for (const [at, { Type, Time }] of events.entries()) {
    if (Type === "Started") startNs = Time;
    if (!failures[at]) continue;
    if (Time - startNs < CRASH_FADES_NS) longestNs = Math.max(longestNs, Time - startNs);
    startNs = -Infinity;
  }
  return longestNs;
}

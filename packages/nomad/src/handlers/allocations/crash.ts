import {
  type Allocation,
  clientTerminal,
  DEPENDENCY_RECOVERY_EVENT,
  failureIn,
  markFailures,
  type TaskState,
} from "@steppe/structs";

/** How long a failure counts against a task that is running again. */
const RECENT_NS = 10 * 60e9;
/** A single restart does not count as crashing. */
const RESTARTS_MIN = 2;
/** "Until the allocation changes": the largest double that fits into the API's 64-bit nanosecond timestamps. */
export const UNTIL_CHANGED_NS = 2 ** 63 - 1024;

/**
 * The time in nanoseconds until which an allocation counts as crashing, or 0 if it does not. It is crashing if it waits
 * for a restart, or has recently been restarted more than once. Clients only compare the result with their clock.
 */
export function crashingUntil(alloc: Allocation): number {
  if (clientTerminal(alloc)) return 0;
  const rescheduled = alloc.RescheduleTracker?.Events ?? [];
  let until = rescheduled.length >= RESTARTS_MIN ? (rescheduled.at(-1)?.RescheduleTime ?? 0) + RECENT_NS : 0;
  for (const state of Object.values(alloc.TaskStates ?? {})) {
    const failure = state === null || state.Restarts === 0 ? undefined : failureIn(state);
    if (state === null || failure === undefined) continue;
    if (state.State === "pending" && state.Events?.at(-1)?.Type === "Restarting") return UNTIL_CHANGED_NS;
    if (countedRestarts(state) >= RESTARTS_MIN) until = Math.max(until, failure.Time + RECENT_NS);
  }
  return until;
}

/** The crashes before the recovery of a dependency say nothing about the task itself. */
function countedRestarts({ Events, Restarts }: TaskState): number {
  const events = Events ?? [];
  const recovery = events.findLastIndex(({ Type }) => Type === DEPENDENCY_RECOVERY_EVENT);
  return recovery < 0 ? Restarts : markFailures(events).slice(recovery).filter(Boolean).length;
}

/** Adds `CrashingUntil` to an allocation's API view, if it has crashed. */
export function withCrashingUntil<Row extends object>(
  row: Row,
  alloc: Allocation,
): Row & { readonly CrashingUntil?: number } {
  const until = crashingUntil(alloc);
  return until === 0 ? row : { ...row, CrashingUntil: until };
}

import { type Clock, MonotonicDeadline } from "@steppe/shared";

/** The end of a wait, as plain JSON, so that the next agent waits only for the rest. */
export interface Deadline {
  readonly atMs: number;
  readonly lengthMs: number;
}

/** From its first use on, a deadline does not depend on the wall clock. */
const running = new WeakMap<Deadline, MonotonicDeadline>();

export function deadlineIn(clock: Clock, lengthMs: number): Deadline {
  const deadline = { atMs: clock.nowMs() + lengthMs, lengthMs };
  remainingMs(clock, deadline);
  return deadline;
}

/** 0 once the deadline has passed. */
export function remainingMs(clock: Clock, deadline: Deadline): number {
  const monotonic = running.get(deadline) ?? new MonotonicDeadline(clock, deadline.atMs, deadline.lengthMs);
  running.set(deadline, monotonic);
  return monotonic.remainingMs;
}

import { MonotonicDeadline, must, NS_PER_MS, parseDuration } from "@steppe/shared";
import { type Change, variableKey } from "@steppe/state";
import type { EncryptedVariable } from "@steppe/structs";

import { Deadlines } from "../loops/deadlines.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LeaderLoop, LoopQueue } from "../loops/leader-loop.js";

/**
 * Releases locks that are not renewed within their TTL. A new leader gives every holder a whole TTL, because renewals
 * are not in the log. The end of the lock delay is in the state, so that an election does not shorten it.
 */
export class VariableLocks implements LeaderLoop {
  readonly name = "variable-locks";
  readonly #context: LeaderContext;
  readonly #deadlines: Deadlines;
  /** The lock delays that this leader began, by variable. */
  readonly #delays = new Map<string, MonotonicDeadline>();

  constructor(context: LeaderContext) {
    this.#context = context;
    this.#deadlines = new Deadlines(context, {
      action: "release an expired variable lock",
      resolutionMs: 10,
      expire: ([key = ""]) => this.#release(key),
    });
  }

  start(queue: LoopQueue): void {
    this.#deadlines.start(queue);
    for (const row of this.#context.state.scanIndex("variables", "locked")) this.#arm(row);
  }

  stop(): void {
    this.#deadlines.stop();
    this.#delays.clear();
  }

  /** Gives the holder another TTL. False if that is too late, because the release has been proposed. */
  renew(namespace: string, path: string): boolean {
    const key = variableKey(namespace, path);
    if (this.#deadlines.isExpiring(key)) return false;
    const row = this.#context.state.get("variables", key);
    if (row) this.#arm(row);
    return true;
  }

  /**
   * The time of day to compare the variable's lock delay with. If the delay has run out by the monotonic clock, that is
   * at least its stored end, which is too late if the wall clock was wrong when the delay began.
   */
  timeForLockMs(namespace: string, path: string): number {
    const nowMs = Math.round(this.#context.clock.nowMs());
    const delay = this.#delays.get(variableKey(namespace, path));
    if (delay === undefined) return nowMs;
    return delay.hasPassed ? Math.max(nowMs, delay.dueAtMs) : Math.min(nowMs, delay.dueAtMs - 1);
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "variables") continue;
      const { before, after, key } = change;
      if (!after?.FreeAtMs) this.#delays.delete(key);
      else if (before?.Lock) {
        const lengthMs = millisecondsOf(before.Lock.LockDelay);
        this.#delays.set(key, new MonotonicDeadline(this.#context.clock, after.FreeAtMs, lengthMs));
      }
      if (!after?.Lock) this.#deadlines.delete(key);
      else if (before?.Lock?.ID !== after.Lock.ID || before.ModifyIndex !== after.ModifyIndex) this.#arm(after);
    }
  }

  #arm({ Namespace, Path, Lock }: EncryptedVariable): void {
    if (Lock) this.#deadlines.set(variableKey(Namespace, Path), millisecondsOf(Lock.TTL));
  }

  async #release(key: string): Promise<void> {
    const { state, propose, clock, logger } = this.#context;
    const row = state.get("variables", key);
    if (!row?.Lock) return;
    logger.debug(`variables: the lock of ${row.Path} was not renewed in time`);
    await propose("variableLockRelease", {
      namespace: row.Namespace,
      path: row.Path,
      lockID: row.Lock.ID,
      freeAtMs: Math.round(clock.nowMs() + millisecondsOf(row.Lock.LockDelay)),
      decidedAt: state.index,
    });
  }
}

const millisecondsOf = (duration: string): number =>
  must(parseDuration(duration), "locks are stored with durations") / NS_PER_MS;

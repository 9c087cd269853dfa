import { must, parseDuration } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import type { EncryptedVariable } from "@steppe/structs";

import { Deadlines } from "./deadlines.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";

/**
 * Releases locks that are not renewed within their TTL. A new leader gives every holder a whole TTL, because renewals
 * are not in the log. The end of the lock delay is in the state, so that an election does not shorten it.
 */
export class VariableLocks implements LeaderLoop {
  readonly #context: LeaderContext;
  readonly #deadlines: Deadlines;

  constructor(context: LeaderContext) {
    this.#context = context;
    this.#deadlines = new Deadlines(context, {
      action: "release an expired variable lock",
      resolutionMs: 10,
      expire: ([key = ""]) => this.#release(key),
    });
  }

  start(): void {
    this.#deadlines.start();
    for (const row of this.#context.state.scanIndex("variables", "locked")) this.#arm(row);
  }

  stop(): void {
    this.#deadlines.stop();
  }

  /** Gives the holder another TTL. False if that is too late, because the release has been proposed. */
  renew(namespace: string, path: string): boolean {
    const key = jobKey(namespace, path);
    if (this.#deadlines.isExpiring(key)) return false;
    const row = this.#context.state.get("variables", key);
    if (row) this.#arm(row);
    return true;
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "variables") continue;
      const { before, after, key } = change;
      if (!after?.Lock) this.#deadlines.delete(key);
      else if (before?.Lock?.ID !== after.Lock.ID || before.ModifyIndex !== after.ModifyIndex) this.#arm(after);
    }
  }

  #arm({ Namespace, Path, Lock }: EncryptedVariable): void {
    if (Lock) this.#deadlines.set(jobKey(Namespace, Path), millisecondsOf(Lock.TTL));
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
  must(parseDuration(duration), "locks are stored with durations") / 1e6;

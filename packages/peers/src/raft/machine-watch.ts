import { type Clock, ClockJumps, type Logger } from "@steppe/shared";
import type { RawNode } from "raft-ts";

import { bestSuccessor } from "./leadership-transfer.js";
import type { RaftTiming } from "./options.js";

/** Far beyond a slow sync, and well within the time that a client waits for a write. */
const STALL_MS = 5000;

/** Notices the faults of this machine that Raft cannot see: a stalled disk, and a suspend. */
export class MachineWatch {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #timing: RaftTiming;
  readonly #jumps: ClockJumps;
  #write: object | undefined;
  /** Counted in ticks, not by the clock: a process that was paused has not waited for its disk. */
  #writeTicks = 0;
  #leaseVoidUntilMs = 0;

  constructor(clock: Clock, logger: Logger, timing: RaftTiming) {
    this.#clock = clock;
    this.#logger = logger;
    this.#timing = timing;
    this.#jumps = new ClockJumps(clock);
  }

  get diskStalled(): boolean {
    return this.#writeTicks * this.#timing.tickMs >= STALL_MS;
  }

  /** `write` identifies the write to the log that is in progress, and `leader` is this node if it leads. */
  tick(write: object | undefined, leader: RawNode | undefined): void {
    const wasStalled = this.diskStalled;
    this.#writeTicks = write !== undefined && write === this.#write ? this.#writeTicks + 1 : 0;
    this.#write = write;
    if (this.diskStalled && !wasStalled)
      this.#logger.error(`raft: a write to the log has not finished in ${STALL_MS / 1000} s: check this server's disk`);
    if (wasStalled && !this.diskStalled) this.#logger.info("raft: the disk responds again");
    // Heartbeats need no disk, so the followers would never replace this leader by themselves.
    const successor = this.diskStalled && leader ? bestSuccessor(leader) : undefined;
    if (successor !== undefined) leader?.transferLeader(successor);
    this.#checkForSuspend();
  }

  /**
   * False for a while after a suspend. The lease is counted on the monotonic clock, which stood still, so it may have
   * run out unnoticed. A wall clock that was set forward looks the same, and costs only a few slower reads.
   */
  trustsLease(): boolean {
    this.#checkForSuspend();
    return this.#clock.monotonicMs() >= this.#leaseVoidUntilMs;
  }

  #checkForSuspend(): void {
    const { tickMs, leaseTicks } = this.#timing;
    // The lease has a margin of one tick. Any lease from before the suspend is over after `leaseTicks`.
    if (this.#jumps.take() > tickMs / 2) this.#leaseVoidUntilMs = this.#clock.monotonicMs() + leaseTicks * tickMs;
  }
}

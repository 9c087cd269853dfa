import type { Clock } from "@steppe/shared";
import type { LogStore } from "@steppe/storage";
import { ProgressState, type Status } from "raft-ts";

import type { RaftStateMachine } from "./state-machine.js";

export interface CompactionLimits {
  /** The log is compacted when it holds more entries than this, */
  readonly entries: number;
  /** or more bytes. */
  readonly bytes: number;
  /**
   * How many entries stay for followers that lag; no more than half of them where it is their bytes that are too many.
   */
  readonly keepEntries: number;
  /** How often is looked; default: whenever the state has been brought to disk. */
  readonly intervalMs?: number;
}

export const DEFAULT_COMPACTION: CompactionLimits = {
  entries: 32_768,
  bytes: 96 * 1024 * 1024,
  keepEntries: 8_192,
};

export interface CompactionOptions {
  readonly log: LogStore;
  readonly stateMachine: RaftStateMachine;
  /** Brings what the state machine has flushed through to the disk. */
  readonly syncState: () => Promise<void>;
  readonly limits: CompactionLimits;
  readonly clock: Clock;
  /** Entries from here on are still needed by somebody who follows closely. */
  readonly neededFrom: () => number;
}

/**
 * Cuts the front off the log when it has become long. Invariant: the log never begins behind what the state has on
 * disk, really on disk, or a loss of power would leave a gap between the two.
 */
export class Compaction {
  readonly #options: CompactionOptions;
  #running = false;
  #lookedMs = -Infinity;

  constructor(options: CompactionOptions) {
    this.#options = options;
  }

  /** Compacts if it is time. */
  async run(): Promise<void> {
    if (this.#running || !this.#due()) return;
    this.#running = true;
    try {
      const { log, stateMachine, syncState, limits, neededFrom } = this.#options;
      await stateMachine.flush();
      const durable = stateMachine.durableIndex;
      await syncState();
      const present = log.lastIndex() - log.firstIndex() + 1;
      const half = Math.floor(present / 2);
      const kept = present > limits.entries ? limits.keepEntries : Math.min(limits.keepEntries, half);
      let index = Math.min(durable, log.lastIndex() - kept);
      // Somebody who is so far behind that the log grows without bound will get a snapshot.
      if (present < limits.entries * 4 && log.bytesSinceCompaction < limits.bytes * 4) {
        index = Math.min(index, neededFrom() - 1);
      }
      if (index >= log.firstIndex()) await log.compact(index);
    } finally {
      this.#running = false;
    }
  }

  #due(): boolean {
    const { log, limits, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#lookedMs < (limits.intervalMs ?? 0)) return false;
    this.#lookedMs = nowMs;
    return log.lastIndex() - log.firstIndex() + 1 > limits.entries || log.bytesSinceCompaction > limits.bytes;
  }
}

/** The first entry that a follower which is being sent entries, or a snapshot at `oldestSending`, will need. */
export function firstNeeded({ id: self, progress }: Status, oldestSending: number): number {
  let needed = oldestSending + 1;
  for (const [id, { recentActive, state, match }] of progress) {
    if (id !== self && recentActive && state !== ProgressState.snapshot) needed = Math.min(needed, match + 1);
  }
  return needed;
}

import type { Clock } from "@steppe/shared";
import type { LogStore } from "@steppe/storage";
import { ProgressState, type Status } from "raft-ts";

import type { RaftStateMachine } from "./state-machine.js";

export interface CompactionLimits {
  /** The log is compacted when it holds more entries than this. */
  readonly entries: number;
  /** The log is also compacted when it holds more bytes than this. */
  readonly bytes: number;
  /** How many entries stay for lagging followers. If the limit in bytes was exceeded, at most half of them stay. */
  readonly keepEntries: number;
  /** How often the limits are checked. Default: after every flush of the state. */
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
  /** Syncs the flushed state to disk. */
  readonly syncState: () => Promise<void>;
  readonly limits: CompactionLimits;
  readonly clock: Clock;
  /** The first entry that an active follower still needs. */
  readonly neededFrom: () => number;
}

/**
 * Drops the oldest entries of a long log. Invariant: an entry is dropped only after the state that includes it has been
 * synced. Otherwise a power failure would leave a gap between the state and the log.
 */
export class Compaction {
  readonly #options: CompactionOptions;
  #running = false;
  #checkedMs = -Infinity;

  constructor(options: CompactionOptions) {
    this.#options = options;
  }

  /** Compacts if the log exceeds a limit. */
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
      // A follower can delay compaction up to four times the limits. After that it gets a snapshot.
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
    if (nowMs - this.#checkedMs < (limits.intervalMs ?? 0)) return false;
    this.#checkedMs = nowMs;
    return log.lastIndex() - log.firstIndex() + 1 > limits.entries || log.bytesSinceCompaction > limits.bytes;
  }
}

/** The first entry that an active follower needs, or the receiver of a snapshot at `oldestSending`. */
export function firstNeeded({ id: self, progress }: Status, oldestSending: number): number {
  let needed = oldestSending + 1;
  for (const [id, { recentActive, state, match }] of progress) {
    if (id !== self && recentActive && state !== ProgressState.snapshot) needed = Math.min(needed, match + 1);
  }
  return needed;
}

import type { ServerContext } from "@steppe/server-context";
import { sleep } from "@steppe/shared";

/** How many parts a follower may lag behind. With up to 512 KiB each, the log keeps them through any compaction. */
export const LAG_PARTS_MAX = 128;
const POLL_MS = 20;
/** A follower that stores no entry for this long is not waited for, until it stores one again. */
const STALL_MS = 10_000;

/**
 * Returns a function to call after each part of a restore. It waits for the slowest follower that responds. A quorum
 * alone would leave that follower behind the compacted log, and it would get the leader's state with the staged rows
 * while it still holds its own copy of both.
 */
export function followerPace({ raft, operations, clock }: ServerContext): () => Promise<void> {
  const positions: number[] = [];
  let slowest = { needs: -1, sinceMs: 0 };
  return async () => {
    if (positions.push(raft.keptEntries().last) <= LAG_PARTS_MAX) return;
    const position = positions.shift() ?? 0;
    for (let needs = operations.firstNeededEntry(); needs <= position; needs = operations.firstNeededEntry()) {
      if (needs !== slowest.needs) slowest = { needs, sinceMs: clock.monotonicMs() };
      if (clock.monotonicMs() - slowest.sinceMs >= STALL_MS) return;
      await sleep(clock, POLL_MS);
    }
  };
}

import { yieldToEventLoop } from "@steppe/shared";
import type { LogStore } from "@steppe/storage";
import { EntryType, RawNode } from "raft-ts";

import { Compaction, DEFAULT_COMPACTION } from "./compaction.js";
import type { RaftDriverOptions, RaftTiming } from "./options.js";
import { raftErrors } from "./errors.js";
import { recoverRestore } from "./snapshots.js";
import type { RaftStateMachine } from "./state-machine.js";
import { StateFlusher } from "./state-flusher.js";

const MAX_MESSAGE_BYTES = 1024 * 1024;
const MAX_INFLIGHT_BYTES = 16 * 1024 * 1024;
const MAX_UNCOMMITTED_BYTES = 64 * 1024 * 1024;
const MAX_APPLYING_BYTES = 8 * 1024 * 1024;
const REPLAY_SLICE_BYTES = 128 * 1024;
const NO_BYTES = new Uint8Array(0);

/**
 * Checks that the log and the state on disk overlap, and throws `stateAhead` or `stateBehind` if they do not. Raises
 * the stored commit index to the applied index, because every applied entry was committed.
 */
export async function reconcile(log: LogStore, stateMachine: RaftStateMachine): Promise<void> {
  const durable = stateMachine.appliedIndex;
  if (durable > log.lastIndex()) throw raftErrors.stateAhead({ durable, last: log.lastIndex() });
  if (durable < log.firstIndex() - 1) throw raftErrors.stateBehind({ durable, first: log.firstIndex() - 1 });
  const { hardState } = log.initialState();
  if (durable > hardState.commit) await log.append({ hardState: { ...hardState, commit: durable } });
}

/**
 * Applies the entries that the log records as committed, before Raft starts and before the server serves reads. A state
 * that was rebuilt, or has lost its newest writes, would otherwise be visible to stale reads while it catches up.
 *
 * It stops before a change of the membership that is not stored yet, because only the Raft node can apply one.
 * `skipMembershipChanges` is for a caller that replaces the membership anyway.
 */
export async function replayCommitted(
  log: LogStore,
  stateMachine: RaftStateMachine,
  { skipMembershipChanges = false } = {},
): Promise<void> {
  await recoverRestore(log, stateMachine.appliedIndex);
  await reconcile(log, stateMachine);
  const committed = log.initialState().hardState.commit;
  while (stateMachine.appliedIndex < committed) {
    const entries = log.entries(stateMachine.appliedIndex + 1, committed + 1, REPLAY_SLICE_BYTES);
    for (const { index, term, type, data } of entries) {
      if (type !== EntryType.normal && index > log.configuration.index && !skipMembershipChanges) return;
      const entry = { index, term, data: type === EntryType.normal ? data : NO_BYTES };
      if (stateMachine.isLong?.(entry) === true) await stateMachine.prepare?.(entry);
      stateMachine.apply([entry]);
    }
    await yieldToEventLoop();
  }
}

/** The number of whole ticks that have certainly passed since this server's previous process exited. */
export function knownDowntimeTicks({ tickMs }: RaftTiming, { clock, lockedAtMs }: RaftDriverOptions): number {
  return lockedAtMs === undefined ? 0 : Math.floor((clock.monotonicMs() - lockedAtMs) / tickMs);
}

/** Creates the Raft node. All servers of a cluster must use the same options. */
export function makeNode(id: number, timing: RaftTiming, downtimeTicks: number, options: RaftDriverOptions): RawNode {
  const { log, stateMachine, random, logger } = options;
  return new RawNode({
    id,
    storage: log,
    applied: stateMachine.appliedIndex,
    random: () => random.next(),
    electionTick: timing.electionTicks,
    leaseTick: timing.leaseTicks,
    restedTicks: downtimeTicks,
    heartbeatTick: timing.heartbeatTicks,
    asyncStorageWrites: true,
    preVote: true,
    checkQuorum: true,
    leaderLease: true,
    disableProposalForwarding: true,
    stepDownOnRemoval: true,
    maxSizePerMsg: MAX_MESSAGE_BYTES,
    maxInflightBytes: MAX_INFLIGHT_BYTES,
    maxUncommittedEntriesSize: MAX_UNCOMMITTED_BYTES,
    maxCommittedSizePerReady: MAX_APPLYING_BYTES,
    logger: {
      info: (message) => logger.debug(`raft: ${message}`),
      warn: (message) => logger.debug(`raft: ${message}`),
      error: (message) => logger.error(`raft: ${message}`),
    },
  });
}

/** Creates the flusher, which writes the applied state to disk and then compacts the log. */
export function makeFlusher(
  { log, stateMachine, syncState, clock, compaction: limits = DEFAULT_COMPACTION }: RaftDriverOptions,
  { neededFrom, fail }: { neededFrom: () => number; fail: (error: unknown) => void },
): StateFlusher {
  const compaction = new Compaction({ log, stateMachine, syncState, clock, limits, neededFrom });
  return new StateFlusher({ stateMachine, compaction, clock, fail });
}

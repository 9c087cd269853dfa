import type { Clock, Logger, Random } from "@steppe/shared";
import type { LogStore } from "@steppe/storage";

import type { RpcHandlers } from "../rpc/types.js";
import type { CompactionLimits } from "./compaction.js";
import type { SnapshotFiles } from "./snapshot-files.js";
import type { RaftStateMachine } from "./state-machine.js";
import type { RaftTransport } from "./transport.js";

export interface RaftTiming {
  readonly tickMs: number;
  /** Ticks between heartbeats. */
  readonly heartbeatTicks: number;
  /** A follower campaigns after this many ticks without a leader, up to twice as many. */
  readonly electionTicks: number;
  /** A follower grants no vote for this many ticks after a heartbeat. The leader's lease is a little shorter. */
  readonly leaseTicks: number;
}

/**
 * An election starts only after 1.5 to 3 seconds of silence, so that a busy leader is not replaced. With half a million
 * jobs and no spare core, V8's garbage collection has paused a leader for 1.35 s. A leader whose process has exited is
 * replaced as soon as its lease expires: see FastElection.
 *
 * Heartbeats are much of an idle cluster's work. Two of them fit into the 200 ms for which a leader trusts a lease.
 */
export const DEFAULT_TIMING: RaftTiming = { tickMs: 50, heartbeatTicks: 2, electionTicks: 30, leaseTicks: 6 };

export interface RaftDriverOptions {
  /** The server's UUID; see `raftIdOf`. */
  readonly id: string;
  /** Already open. The caller closes it after `stop`. */
  readonly log: LogStore;
  /** Already loaded from disk. */
  readonly stateMachine: RaftStateMachine;
  /** Syncs the flushed state to disk: `RowStore.sync`. */
  readonly syncState: () => Promise<void>;
  /** The driver starts and closes it. */
  readonly transport: RaftTransport;
  readonly onRequest: RpcHandlers["onRequest"];
  readonly clock: Clock;
  /**
   * When the data directory was locked, by `clock`. The previous process had exited by then, so its last promise not to
   * vote is at least that old. Default: now.
   */
  readonly lockedAtMs?: number;
  readonly random: Random;
  readonly logger: Logger;
  /** Stores snapshots while they are received. It is emptied at the start. */
  readonly snapshotFiles: SnapshotFiles;
  /** The disk has failed, or an invariant is broken. The driver has stopped, and the process must exit. */
  readonly onFatal: (error: unknown) => void;
  /** Called when this server changes its role. */
  readonly onRole?: (role: "follower" | "candidate" | "leader") => void;
  readonly timing?: RaftTiming;
  readonly compaction?: CompactionLimits;
}

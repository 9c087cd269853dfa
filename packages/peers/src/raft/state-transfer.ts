import { Readable } from "node:stream";

import { assert, type Clock, errorMessage, type Logger, sleep, SteppeError } from "@steppe/shared";
import type { LogConfiguration, LogStore } from "@steppe/storage";

import { type CallPeer, type PeerRequestHandler, peerRequest, textResponse } from "../rpc/peer-requests.js";
import type { RpcResponse } from "../rpc/types.js";
import { raftErrors } from "./errors.js";
import { Members } from "./members.js";
import { recoverRestore } from "./snapshots.js";
import type { RaftStateMachine } from "./state-machine.js";

// A server that has lost its state, and whose log no longer begins at entry 1, copies the state from another server
// before it starts Raft. It cannot wait for an ordinary snapshot: its log is complete, so the leader sees no reason to
// send one, and dropping the log would break the promises that the server has made with it. While it copies, the
// server neither votes nor acknowledges entries, so for Raft it is simply down.

export const STATE_TRANSFER_PATH = "/state";
const POSITION_HEADER = "x-steppe-position";
const RETRY_MS = 250;
/** For this long only the leader is accepted as the source. Later any server is: the cluster may have no quorum. */
const LEADER_ONLY_MS = 3000;
const TIMEOUT_MS = 60_000;

interface StateRequest {
  /** An older state would leave a gap before the first entry of the requester's log. */
  readonly minIndex: number;
  readonly leaderOnly: boolean;
}

/** The last entry that a state includes, and the membership at that time. */
interface Position {
  readonly index: number;
  readonly term: number;
  readonly configuration: LogConfiguration;
}

export interface StateSource {
  readonly log: LogStore;
  readonly stateMachine: RaftStateMachine;
  readonly isLeader: () => boolean;
  /** True if this server's own state differs from the majority's. */
  readonly hasDiverged: () => boolean;
}

/** Streams this server's applied state to a server that has lost its own. */
export function serveState({ log, stateMachine, isLeader, hasDiverged }: StateSource): PeerRequestHandler {
  return (body) => {
    const { minIndex, leaderOnly } = body as StateRequest;
    const index = stateMachine.appliedIndex;
    if (leaderOnly && !isLeader()) return textResponse(503, "it is not the leader");
    if (hasDiverged()) return textResponse(503, "its state differs from the other servers'");
    if (log.pendingRestore !== undefined || !(index >= minIndex)) return textResponse(503, "it has not caught up");
    const position: Position = { index, term: log.term(index), configuration: log.configuration };
    const headers = { [POSITION_HEADER]: JSON.stringify(position) };
    return { status: 200, headers, body: Readable.from(stateMachine.snapshotChunks(), { objectMode: false }) };
  };
}

export interface StateFetch {
  /** This server's Raft ID. */
  readonly self: number;
  readonly log: LogStore;
  readonly stateMachine: RaftStateMachine;
  readonly call: CallPeer;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly timeoutMs?: number;
}

/** The RPC addresses of the other servers in the log's configuration, by Raft ID. */
export function otherServers(log: Pick<LogStore, "configuration">, self: number): Map<number, string> {
  const addresses = new Members(log.configuration).addresses();
  addresses.delete(self);
  return addresses;
}

/**
 * Replaces the state with that of another server. The term and the vote stay, and so does every entry of the log that
 * can still be committed. Call it before Raft starts.
 * @throws `stateUnavailable` if no server has started to send its state within the timeout
 */
export async function fetchState(options: StateFetch): Promise<void> {
  const { self, log, stateMachine, call, clock, logger, timeoutMs = TIMEOUT_MS } = options;
  const startMs = clock.monotonicMs();
  const failures = new Map<string, string>();
  do {
    const leaderOnly = clock.monotonicMs() - startMs < LEADER_ONLY_MS;
    const request = peerRequest(STATE_TRANSFER_PATH, { minIndex: log.firstIndex() - 1, leaderOnly });
    for (const [peer, address] of otherServers(log, self)) {
      const response = await call(peer, request).catch((error: unknown) => textResponse(503, errorMessage(error)));
      const failure = await install(options, response);
      if (failure === undefined)
        return void logger.warn(`raft: rebuilt the state from ${address}, at entry ${stateMachine.appliedIndex}`);
      failures.set(address, failure);
    }
    await sleep(clock, RETRY_MS);
  } while (clock.monotonicMs() - startMs < timeoutMs);
  const reasons = [...failures].map(([address, reason]) => `${address}: ${reason}`).join("; ");
  throw raftErrors.stateUnavailable({ reasons });
}

/** Returns why the response is of no use, or undefined once its state is on disk. Errors of the disk are thrown. */
async function install({ log, stateMachine }: StateFetch, response: RpcResponse): Promise<string | undefined> {
  const { status, headers, body } = response;
  const header = headers[POSITION_HEADER];
  if (!(body instanceof Readable)) return status === 503 ? body.toString() : "its version cannot send its state";
  try {
    if (header === undefined) return "its version cannot send its state";
    const position = JSON.parse(header) as Position;
    await prepareLog(log, position);
    await stateMachine.restore(body);
    assert(stateMachine.appliedIndex === position.index, `the state at entry ${position.index} has another index`);
    return undefined;
  } catch (error) {
    if (error instanceof SteppeError && error.code === "streamLost") return error.message;
    throw error;
  } finally {
    body.destroy();
    await recoverRestore(log, stateMachine.appliedIndex);
  }
}

/** Makes the log fit both the old state and the new one, so that a crash during the restore is harmless. */
async function prepareLog(log: LogStore, { index, term, configuration }: Position): Promise<void> {
  if (index > log.lastIndex() || log.term(index) !== term) {
    // The state is ahead of the log, or the log ends in entries that another leader has overwritten. As with an
    // ordinary snapshot, the log restarts after the state.
    const metadata = { index, term, confState: configuration.confState };
    return log.append({ pendingRestore: { metadata, configuration } });
  }
  // Entries up to `index` will not be applied here, so their changes of the membership must be stored now.
  const { hardState } = log.initialState();
  await log.append({
    hardState: { ...hardState, commit: Math.max(hardState.commit, index) },
    configuration: configuration.index > log.configuration.index ? configuration : undefined,
  });
}

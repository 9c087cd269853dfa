import { join } from "node:path";

import {
  clusterOf,
  type Exclusion,
  ExclusionFile,
  fetchState,
  type GossipKeys,
  keepFormatCurrent,
  openGossipKeys,
  otherServers,
  raftIdOf,
  readRecoveredCluster,
  type RecoveredCluster,
  recoverFromPeersFile,
  recoverRestore,
  RememberedPeers,
  replayCommitted,
  RpcTransport,
} from "@steppe/peers";
import { openServerKeys, type ServerKeys } from "@steppe/access";

import { LOG_VERSION, type StateStore } from "@steppe/state";
import { type LogStore, openLogStore, type RowStore } from "@steppe/storage";

import type { AgentParts } from "../parts.js";
import { retriesOnFullDisk } from "./disk-room.js";
import { FirstCatchUp } from "./first-catch-up.js";
import { loadStoredState } from "./stored-state.js";

/** A server's stored data. */
export interface Disk {
  readonly log: LogStore;
  readonly rows: RowStore;
  readonly state: StateStore;
  readonly keys: ServerKeys;
  /** Undefined if gossip is not encrypted. */
  readonly gossipKeys: GossipKeys | undefined;
  readonly peers: RememberedPeers;
  /** Set if this server has survived a recovery with a peers file. */
  readonly recovered: RecoveredCluster | undefined;
  /** Set if an earlier run was excluded from the cluster. */
  readonly exclusion: Exclusion | undefined;
  readonly exclusionFile: ExclusionFile;
  readonly firstCatchUp: FirstCatchUp;
  close(): Promise<void>;
}

/** Opens the server's files, and brings the state up to the committed entries of its log, repairing it if necessary. */
export async function openDisk(parts: AgentParts): Promise<Disk> {
  const { directory, logger, configuration } = parts;
  const keystore = directory.subdirectory("keystore");
  const keys = await openServerKeys(keystore);
  const warn = (text: string): void => void logger.warn(text);
  const gossipKeys = await openGossipKeys(join(keystore, "serf.keyring"), configuration.settings.server.encrypt, warn);
  const peers = await RememberedPeers.open(join(directory.path, "servers.json"), warn);
  let isOpen = false;
  const retries = retriesOnFullDisk(parts, () => isOpen);
  const log = await openLogStore(directory.subdirectory("raft"), { retries });
  const hasOtherServers = otherServers(log, raftIdOf(directory.nodeId)).size > 0;
  const loaded = loadStoredState(directory.subdirectory("state"), log, warn, { hasOtherServers, retries });
  const { rows, state } = await loaded.catch(async (error: unknown) => {
    await log.close();
    throw error;
  });
  let stopWatchingFormat = (): void => undefined;
  let firstCatchUp: FirstCatchUp | undefined;
  const close = async (): Promise<void> => {
    stopWatchingFormat();
    await firstCatchUp?.close();
    await log.close();
    await rows.close();
  };
  try {
    await recoverRestore(log, state.appliedIndex);
    if (state.appliedIndex < log.firstIndex() - 1 && hasOtherServers) await rebuildFromLeader(parts, log, state);
    const identity = await settleIdentity(parts, { log, rows, state });
    await replayCommitted(log, state);
    stopWatchingFormat = await keepFormatCurrent(directory, state, parts.onFatal);
    const path = join(directory.path, "caught-up");
    firstCatchUp = await FirstCatchUp.open({ path, state, warn }, log.lastIndex() === 0);
    isOpen = true;
    return { log, rows, state, keys, gossipKeys, peers, firstCatchUp, ...identity, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Applies a peers file if there is one, which ends an exclusion, and reads which cluster the server belongs to. */
async function settleIdentity(
  { directory, logger }: AgentParts,
  { log, rows, state }: Pick<Disk, "log" | "rows" | "state">,
): Promise<Pick<Disk, "recovered" | "exclusion" | "exclusionFile">> {
  const exclusionFile = new ExclusionFile(join(directory.path, "excluded.json"));
  const exclusion = await exclusionFile.read();
  const wasRecovered = await recoverFromPeersFile({
    directory: directory.subdirectory("raft"),
    id: directory.nodeId,
    log,
    stateMachine: state,
    logger,
    syncState: () => rows.sync(),
    cluster: () => clusterOf(state),
    wasLeftOut: exclusion !== undefined,
  });
  if (wasRecovered) await exclusionFile.remove();
  const recovered = await readRecoveredCluster(directory.subdirectory("raft"));
  return { recovered, exclusion: wasRecovered ? undefined : exclusion, exclusionFile };
}

/** No port of this agent is open yet, so clients and node agents use the other servers meanwhile. */
async function rebuildFromLeader(parts: AgentParts, log: LogStore, state: StateStore): Promise<void> {
  const { configuration, directory, wireClock: clock, random, logger, tls } = parts;
  logger.warn(
    `raft: the state ends at entry ${state.appliedIndex}, but the log begins at entry ${log.firstIndex()}: ` +
      "this server serves nothing until it has copied the state from the leader",
  );
  const self = raftIdOf(directory.nodeId);
  const transport = new RpcTransport({
    identity: { region: configuration.region, id: self, logVersion: LOG_VERSION },
    ...configuration.bind.rpc,
    clock,
    random,
    logger,
    peers: tls?.peerConnections(),
  });
  transport.startWithoutListener();
  try {
    transport.setPeers(otherServers(log, self));
    const call = transport.call.bind(transport);
    await fetchState({ self, log, stateMachine: state, call, clock, logger });
  } finally {
    await transport.close();
  }
}

import { join } from "node:path";

import { type GossipKeys, openGossipKeys, recoverFromPeersFile, RememberedPeers } from "@steppe/peers";
import { openServerKeys, type ServerKeys } from "@steppe/access";

import type { StateStore } from "@steppe/state";
import { openLogStore, type RowStore } from "@steppe/storage";

import type { AgentParts } from "../parts.js";
import { loadStoredState } from "./stored-state.js";

/** What a server has on disk. */
export interface Disk {
  readonly log: Awaited<ReturnType<typeof openLogStore>>;
  readonly rows: RowStore;
  readonly state: StateStore;
  readonly keys: ServerKeys;
  /** Undefined where members are exchanged in plain. */
  readonly gossipKeys: GossipKeys | undefined;
  readonly peers: RememberedPeers;
  close(): Promise<void>;
}

/** The log and the rows, with the state that was stored; after a recovery if there is a peers file. */
export async function openDisk({ directory, logger, configuration }: AgentParts): Promise<Disk> {
  const keystore = directory.subdirectory("keystore");
  const keys = await openServerKeys(keystore);
  const warn = (text: string): void => void logger.warn(text);
  const gossipKeys = await openGossipKeys(join(keystore, "serf.keyring"), configuration.settings.server.encrypt, warn);
  const peers = await RememberedPeers.open(join(directory.path, "servers.json"), warn);
  const log = await openLogStore(directory.subdirectory("raft"));
  const { rows, state } = await loadStoredState(directory.subdirectory("state"), log, warn).catch(
    async (error: unknown) => {
      await log.close();
      throw error;
    },
  );
  const close = async (): Promise<void> => {
    await log.close();
    await rows.close();
  };
  try {
    await recoverFromPeersFile({
      directory: directory.subdirectory("raft"),
      id: directory.nodeId,
      log,
      stateMachine: state,
      logger,
      syncState: () => rows.sync(),
    });
  } catch (error) {
    await close();
    throw error;
  }
  return { log, rows, state, keys, gossipKeys, peers, close };
}

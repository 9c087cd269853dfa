import { createHash } from "node:crypto";
import { readFile, rename } from "node:fs/promises";
import { join } from "node:path";

import { errorMessage, isUUID, type Logger } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import type { LogConfiguration, LogStore } from "@steppe/storage";
import { emptyConfState, type Entry, EntryType } from "raft-ts";

import { raftErrors } from "./errors.js";
import type { ServerAddress } from "./members.js";
import { raftIdOf } from "./raft-id.js";
import { replayCommitted } from "./startup.js";
import type { RaftStateMachine } from "./state-machine.js";

const PEERS_FILE = "peers.json";
const IDENTITY_FILE = "recovered-cluster.json";

/** The cluster's ID after a recovery. It overrides the one in the state, which only the next leader can change. */
export interface RecoveredCluster {
  readonly cluster: string;
  /** The ID that the servers which were left out still have; "" if the cluster had none. */
  readonly formerCluster: string;
}

/** An element of the file's array: `[{"id": UUID, "address": "host:port", "name"?: text, "non_voter"?: bool}]`. */
interface Peer {
  readonly id: string;
  readonly address: string;
  readonly name?: string;
  readonly non_voter?: boolean;
}

export interface PeersRecovery {
  /** Where the file is looked for: `<data_dir>/raft`. */
  readonly directory: string;
  /** This server's UUID. */
  readonly id: string;
  readonly log: LogStore;
  readonly stateMachine: RaftStateMachine;
  readonly syncState: () => Promise<void>;
  readonly logger: Logger;
  /** The cluster ID in the state. */
  readonly cluster?: () => string;
  /** An earlier recovery has left this server out, so it starts a history of its own whatever the file lists. */
  readonly wasLeftOut?: boolean;
}

const NO_BYTES = new Uint8Array(0);
const READ_BYTES = 4 * 1024 * 1024;

/**
 * Recovers from a permanent loss of quorum: if a peers file exists, its servers replace the Raft configuration. Every
 * surviving server must get the same file while all are stopped. Call this before Raft starts. Returns whether there
 * was a file, and throws `peersFile` if it is unusable.
 *
 * Servers that the file leaves out may return with other entries at the same indexes and terms, which Raft cannot tell
 * apart. So the cluster gets a new ID. The survivors cannot agree on one yet, so each derives it from the old ID and
 * the file.
 *
 * No acknowledged write that any surviving server has is lost: their logs are kept, and the newest log wins the
 * election. But no configuration change in a log may take effect after the file's, here or on a follower that receives
 * the log. So committed entries are applied and compacted away (followers get a snapshot with the new configuration),
 * and configuration changes among the remaining entries become empty entries. A crash in between is harmless, because
 * the file is renamed only at the end.
 */
export async function recoverFromPeersFile(recovery: PeersRecovery): Promise<boolean> {
  const file = join(recovery.directory, PEERS_FILE);
  const bytes = await readFile(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return undefined;
    throw raftErrors.peersFile({ file, reason: errorMessage(error) }, error);
  });
  if (bytes === undefined) return false;
  const { log, logger, id } = recovery;
  const peers = parsePeers(file, bytes);
  if (!peers.some((peer) => peer.id === id))
    throw raftErrors.peersFile({ file, reason: `this server, ${id}, is not listed` });
  if (log.lastIndex() === 0)
    throw raftErrors.peersFile({ file, reason: "this server has no Raft log to recover from" });
  await replaceServers(recovery, peers, (identity) =>
    writeDurably(join(recovery.directory, IDENTITY_FILE), `${JSON.stringify(identity)}\n`),
  );
  await rename(file, `${file}.applied`);
  logger.warn(
    `raft: the servers are now those of ${file}, in place of what the log has: ` +
      peers.map((peer) => `${peer.id} at ${peer.address}${peer.non_voter === true ? " (no vote)" : ""}`).join(", "),
  );
  return true;
}

/** The steps of that recovery. `saveIdentity` is called first, if the cluster gets a new ID. */
export async function replaceServers(
  recovery: Omit<PeersRecovery, "directory" | "id" | "logger">,
  peers: readonly Peer[],
  saveIdentity: (identity: RecoveredCluster) => Promise<void> | void,
): Promise<void> {
  const { log } = recovery;
  const committed = await applyCommitted(recovery);
  const isListed = (raftId: number): boolean => peers.some((peer) => raftIdOf(peer.id) === raftId);
  const { voters, learners } = log.configuration.confState;
  if (recovery.wasLeftOut === true || ![...voters, ...learners].every(isListed))
    await saveIdentity(identityAfter(recovery.cluster?.() ?? "", peers));
  const configuration = configurationOf(peers, log.configuration, committed);
  await log.append({ entries: withoutChanges(entriesAfter(log, committed)), configuration });
  await log.compact(committed);
}

function identityAfter(formerCluster: string, peers: readonly Peer[]): RecoveredCluster {
  const ids = peers.map(({ id }) => id).sort();
  const hex = createHash("sha256")
    .update([formerCluster, ...ids].join())
    .digest("hex");
  return { cluster: hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "$1-$2-$3-$4-$5"), formerCluster };
}

/** The outcome of this server's last recovery, if it had one. Throws `peersFile` if the record is damaged. */
export async function readRecoveredCluster(directory: string): Promise<RecoveredCluster | undefined> {
  const file = join(directory, IDENTITY_FILE);
  const text = await readIfExists(file);
  if (text === undefined) return undefined;
  const [, cluster = "", formerCluster = ""] = /^{"cluster":"(.*)","formerCluster":"(.*)"}\n$/.exec(text) ?? [];
  if (!isUUID(cluster)) throw raftErrors.peersFile({ file, reason: "it is damaged" });
  return { cluster, formerCluster };
}

function parsePeers(file: string, bytes: Uint8Array): Peer[] {
  let parsed: unknown;
  try {
    parsed = readJson(bytes, PEERS_FILE);
  } catch (error) {
    throw raftErrors.peersFile({ file, reason: errorMessage(error) }, error);
  }
  const valid =
    Array.isArray(parsed) &&
    parsed.every((peer: Partial<Peer> | null) => {
      const { id, address, name, non_voter } = peer ?? {};
      if (typeof id !== "string" || !/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id)) return false;
      if (typeof address !== "string" || !/^.+:\d+$/.test(address)) return false;
      return ["string", "undefined"].includes(typeof name) && ["boolean", "undefined"].includes(typeof non_voter);
    });
  if (!valid)
    throw raftErrors.peersFile({ file, reason: 'it must be [{"id": "UUID", "address": "HOST:RPC-PORT"}, ...]' });
  const peers = parsed as Peer[];
  if (new Set(peers.map((peer) => raftIdOf(peer.id))).size < peers.length)
    throw raftErrors.peersFile({ file, reason: "a server is listed twice" });
  if (peers.every((peer) => peer.non_voter === true))
    throw raftErrors.peersFile({ file, reason: "it names no server that votes" });
  return peers;
}

/** Applies and syncs all entries that are known to be committed. Returns the last one's index. */
async function applyCommitted({
  log,
  stateMachine,
  syncState,
}: Pick<PeersRecovery, "log" | "stateMachine" | "syncState">): Promise<number> {
  await replayCommitted(log, stateMachine, { skipMembershipChanges: true });
  await stateMachine.flush();
  await syncState();
  return stateMachine.appliedIndex;
}

function entriesAfter(log: LogStore, index: number): Entry[] {
  const tail: Entry[] = [];
  while (index + tail.length < log.lastIndex())
    for (const each of log.entries(index + tail.length + 1, log.lastIndex() + 1, READ_BYTES)) tail.push(each);
  return tail;
}

/**
 * The entries from the first configuration change on, with each change made an empty entry; none if there is no change.
 */
function withoutChanges(entries: readonly Entry[]): Entry[] {
  const first = entries.findIndex((entry) => entry.type !== EntryType.normal);
  if (first < 0) return [];
  return entries
    .slice(first)
    .map((entry) => (entry.type === EntryType.normal ? entry : { ...entry, type: EntryType.normal, data: NO_BYTES }));
}

function configurationOf(peers: readonly Peer[], before: LogConfiguration, index: number): LogConfiguration {
  const known = new Map(((before.context ?? []) as ServerAddress[]).map((server) => [server.id, server]));
  const idsOf = (voting: boolean): number[] =>
    peers
      .filter((peer) => (peer.non_voter !== true) === voting)
      .map((peer) => raftIdOf(peer.id))
      .sort((a, b) => a - b);
  return {
    index,
    confState: { ...emptyConfState, voters: idsOf(true), learners: idsOf(false) },
    context: peers.map(({ id, address, name }) => ({ id, address, name: name ?? known.get(id)?.name ?? id })),
  };
}

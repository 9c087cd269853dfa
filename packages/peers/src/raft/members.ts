import { assert } from "@steppe/shared";
import type { LogConfiguration } from "@steppe/storage";
import type { ConfState } from "raft-ts";

import type { RaftPeer } from "./raft.js";
import { raftIdOf } from "./raft-id.js";

/** A server as it is recorded in the log's configuration changes. */
export interface ServerAddress {
  /** The server's UUID. */
  readonly id: string;
  readonly name: string;
  /** `host:port` of its RPC. */
  readonly address: string;
}

export function encodeServer(server: ServerAddress): Uint8Array {
  const { id, name, address } = server;
  return Buffer.from(JSON.stringify({ id, name, address }));
}

function decodeServer(context: Uint8Array | undefined): ServerAddress | undefined {
  return context === undefined ? undefined : (JSON.parse(Buffer.from(context).toString()) as ServerAddress);
}

/**
 * The servers in the cluster as of the last applied configuration change, and their addresses. Addresses come from the
 * log; gossip overrides them when a server moves.
 */
export class Members {
  #configuration: LogConfiguration;
  readonly #servers = new Map<number, ServerAddress>();
  readonly #moved = new Map<number, { name: string; address: string }>();

  constructor(configuration: LogConfiguration) {
    this.#configuration = configuration;
    this.replace(configuration);
  }

  /** The configuration in its stored form. */
  get configuration(): LogConfiguration {
    return this.#configuration;
  }

  /** Adopts a configuration from the log or a snapshot. */
  replace(configuration: LogConfiguration): void {
    this.#configuration = configuration;
    this.#servers.clear();
    for (const server of (configuration.context ?? []) as ServerAddress[])
      this.#servers.set(raftIdOf(server.id), server);
  }

  /**
   * Sets the bootstrap servers. Raft has all of them in its configuration before the entries that add them are applied.
   */
  seed(servers: readonly ServerAddress[]): void {
    for (const server of servers) this.#servers.set(raftIdOf(server.id), server);
  }

  /** Records the result of the configuration change at `index`. Returns the configuration to store. */
  change(index: number, confState: ConfState, raftId: number, context: Uint8Array | undefined): LogConfiguration {
    const server = decodeServer(context);
    if (server !== undefined) this.#servers.set(raftId, server);
    const present = new Set([...confState.voters, ...confState.learners, ...confState.votersOutgoing]);
    for (const id of this.#servers.keys()) if (!present.has(id)) this.#servers.delete(id);
    for (const id of present) assert(this.#servers.has(id), `Raft node ${id} has no server`);
    this.#configuration = { index, confState, context: [...this.#servers.values()] };
    return this.#configuration;
  }

  /** Records a server's gossiped name and address. Returns true if either changed. */
  move(uuid: string, name: string, address: string): boolean {
    const raftId = raftIdOf(uuid);
    const before = this.#moved.get(raftId) ?? this.#servers.get(raftId);
    if (before?.address === address && before.name === name) return false;
    this.#moved.set(raftId, { name, address });
    return true;
  }

  /** Drops a server's gossiped address, leaving the one in the configuration, if any. */
  forget(uuid: string): void {
    this.#moved.delete(raftIdOf(uuid));
  }

  get(raftId: number): RaftPeer | undefined {
    const server = this.#servers.get(raftId);
    if (server === undefined) return undefined;
    const { name, address } = this.#moved.get(raftId) ?? server;
    const peer = { id: server.id, name, address, voter: this.#configuration.confState.voters.includes(raftId) };
    return peer.address === server.address ? peer : { ...peer, movedFrom: server.address };
  }

  /**
   * All known addresses, also outside the configuration: a joining server must respond before it knows the
   * configuration.
   */
  addresses(): Map<number, string> {
    const found = new Map<number, string>();
    for (const [raftId, { address }] of this.#servers) found.set(raftId, address);
    for (const [raftId, { address }] of this.#moved) found.set(raftId, address);
    return found;
  }

  names(): string[] {
    return this.raftIds().map((id) => this.get(id)?.name ?? String(id));
  }

  raftIds(): number[] {
    return [...this.#servers.keys()].sort((a, b) => a - b);
  }
}

import type { Server as HttpServer } from "node:http";
import type { AddressInfo } from "node:net";

import { assert, type Clock, errorMessage, type Logger, type Random } from "@steppe/shared";
import { type Message } from "raft-ts";

import { ConnectionLimit } from "./connection-limit.js";
import type { PeerConnections } from "../tls/agent-tls.js";
import { rpcErrors } from "./errors.js";
import { InboundConnection } from "./inbound-connection.js";
import { reserveOpenFiles } from "./open-files.js";
import { type LinkOptions, OutboundLink } from "./outbound-link.js";
import { listen, type PeerListener } from "./sockets.js";
import type { RpcHandlers, RpcIdentity, RpcRequest, RpcResponse } from "./types.js";

export interface RpcTransportOptions {
  readonly identity: RpcIdentity;
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Receives the connections on this port that speak HTTP. */
  readonly httpServer?: HttpServer | undefined;
  /** TLS settings; plaintext if omitted. */
  readonly peers?: PeerConnections | undefined;
  /** The limit on concurrent connections from one address; 0, the default, means no limit. */
  readonly connectionsPerClientMax?: number;
}

/** The servers' connections to each other: one from each server to each of its peers. */
export class RpcTransport {
  readonly #options: RpcTransportOptions;
  readonly #links = new Map<number, OutboundLink>();
  #listener: PeerListener | undefined;
  #handlers: LinkOptions["handlers"] | undefined;

  constructor(options: RpcTransportOptions) {
    this.#options = options;
  }

  /** Listens, from now on calling the handlers. Rejects with `portInUse` or `listenFailed`. */
  async start(handlers: RpcHandlers): Promise<void> {
    const { host, port, identity, clock, logger, httpServer, peers, connectionsPerClientMax = 0 } = this.#options;
    const limit = new ConnectionLimit(connectionsPerClientMax);
    this.#handlers = handlers;
    this.#listener = await listen({ host, port, purpose: "RPC", setting: "ports.rpc", peers }, (socket) => {
      if (limit.admit(socket)) new InboundConnection(socket, { identity, handlers, clock, logger, httpServer, peers });
      else socket.destroy();
    });
    reserveOpenFiles(this.#listener.server, "server", logger);
    this.#listener.server.on("error", (error) => logger.error(`rpc: accepting connections: ${errorMessage(error)}`));
    this.#listener.server.on("tlsClientError", (error) => logger.debug(`rpc: ${errorMessage(error)}`));
  }

  /** For a server that only sends requests. To the other servers it appears to be down. */
  startWithoutListener(): void {
    this.#handlers = { onUnreachable: () => undefined, onRefused: () => undefined };
  }

  /** The port that it listens on. */
  get port(): number {
    assert(this.#listener !== undefined, "the transport has not been started");
    return (this.#listener.server.address() as AddressInfo).port;
  }

  /** Connects to a peer, or moves the connection to its new address. */
  setPeer(peer: number, address: string): void {
    assert(this.#handlers !== undefined, "the transport has not been started");
    if (peer === this.#options.identity.id) return;
    const link = this.#links.get(peer);
    if (link !== undefined) return link.setAddress(address);
    this.#links.set(peer, new OutboundLink({ ...this.#options, peer, address, handlers: this.#handlers }));
  }

  /** Connects to these peers, and to no others. */
  setPeers(addresses: ReadonlyMap<number, string>): void {
    for (const peer of this.peers()) if (!addresses.has(peer)) this.removePeer(peer);
    for (const [peer, address] of addresses) this.setPeer(peer, address);
  }

  removePeer(peer: number): void {
    this.#links.get(peer)?.close();
    this.#links.delete(peer);
  }

  /** The peers that have a link, connected or not. */
  peers(): number[] {
    return [...this.#links.keys()];
  }

  isConnected(peer: number): boolean {
    return this.#links.get(peer)?.ready === true;
  }

  /** Sends a Raft message, or drops it and calls `onUnreachable`. */
  send(message: Message): void {
    if (this.#links.get(message.to)?.send(message) !== true) this.#handlers?.onUnreachable(message.to);
  }

  /** Sends queued frames now instead of at the end of the event-loop iteration. */
  flush(): void {
    for (const link of this.#links.values()) link.flush();
  }

  /** See `OutboundLink.call`. */
  call(peer: number, request: RpcRequest, signal?: AbortSignal): Promise<RpcResponse> {
    const link = this.#links.get(peer);
    if (link === undefined)
      return Promise.reject(rpcErrors.notSent({ peer, address: "?", reason: "its address is not known" }));
    return link.call(request, signal);
  }

  /** See `OutboundLink.sendSnapshot`. */
  sendSnapshot(peer: number, header: unknown, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const link = this.#links.get(peer);
    if (link === undefined)
      return Promise.reject(rpcErrors.notSent({ peer, address: "?", reason: "its address is not known" }));
    return link.sendSnapshot(header, chunks);
  }

  /** Closes all connections, including those passed to the HTTP server. */
  async close(): Promise<void> {
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    await this.#listener?.close();
  }
}

import { createSocket, type RemoteInfo, type Socket } from "node:dgram";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { isIPv6 } from "node:net";
import { endianness, networkInterfaces } from "node:os";

import { type Clock, inBackground } from "@steppe/shared";

export interface UdpListenerOptions {
  readonly host: string;
  readonly port: number;
  readonly clock: Clock;
  /** Returns the response to a datagram, or undefined for none. Never rejects. */
  readonly respond: (message: Buffer) => Promise<Buffer | undefined>;
  readonly onError: (error: unknown) => void;
}

const SOCKETS_MAX = 1024;
const SCAN_INTERVAL_MS = 1000;

/**
 * A UDP listener that responds from the address that the client sent to, as RFC 2181 4.1 requires. A wildcard socket
 * responds from the address that the route prefers, and Node has no `IP_PKTINFO`. So each address of the machine gets
 * its own socket, and the wildcard socket receives only datagrams for addresses that have none yet.
 */
export class UdpListener {
  readonly #options: UdpListenerOptions;
  readonly #isWildcard: boolean;
  /** By address. Undefined if binding has failed. */
  readonly #sockets = new Map<string, Promise<Socket | undefined>>();
  #scannedMs = -Infinity;
  #closed = false;

  constructor(options: UdpListenerOptions) {
    this.#options = options;
    this.#isWildcard = options.host === "0.0.0.0" || options.host === "::";
  }

  /** Rejects with the error of `bind`. */
  async start(): Promise<void> {
    const { host } = this.#options;
    this.#sockets.set(host, Promise.resolve(await this.#bind(host)));
    if (this.#isWildcard) await this.#bindNewAddresses();
  }

  async close(): Promise<void> {
    this.#closed = true;
    const sockets = await Promise.all(this.#sockets.values());
    this.#sockets.clear();
    await Promise.all(sockets.flatMap((socket) => (socket === undefined ? [] : [once(socket.close(), "close")])));
  }

  async #bind(address: string): Promise<Socket> {
    // Unlike `SO_REUSEADDR`, `SO_REUSEPORT` shares a port only with processes of the same user.
    const socket = createSocket({ type: isIPv6(address) ? "udp6" : "udp4", reusePort: this.#isWildcard });
    try {
      await once(socket.bind({ port: this.#options.port, address, exclusive: true }), "listening");
    } catch (error) {
      socket.close();
      throw error;
    }
    const isWildcard = this.#isWildcard && address === this.#options.host;
    socket.on("message", (message, client) => inBackground(this.#serve(socket, isWildcard, message, client)));
    socket.on("error", this.#options.onError);
    return socket;
  }

  async #serve(socket: Socket, isWildcard: boolean, message: Buffer, client: RemoteInfo): Promise<void> {
    const response = await this.#options.respond(message);
    if (response === undefined) return;
    const own = isWildcard ? await this.#socketFor(client) : undefined;
    if (this.#closed) return;
    const address = own === undefined ? client.address : unmapped(client.address);
    // Ignore send errors: the client may be unreachable.
    (own ?? socket).send(response, client.port, address, () => undefined);
  }

  /** Binds the addresses that have appeared. Returns the socket that the client has sent to, if that can be known. */
  async #socketFor(client: RemoteInfo): Promise<Socket | undefined> {
    if (this.#options.clock.monotonicMs() - this.#scannedMs >= SCAN_INTERVAL_MS) await this.#bindNewAddresses();
    if (!unmapped(client.address).startsWith("127.")) return undefined;
    const address = await loopbackDestination(client.port, this.#options.port);
    return address === undefined ? undefined : this.#socketAt(address);
  }

  async #bindNewAddresses(): Promise<void> {
    this.#scannedMs = this.#options.clock.monotonicMs();
    const addresses = Object.values(networkInterfaces())
      .flatMap((entries) => entries ?? [])
      // A link-local IPv6 address cannot be bound without its interface.
      .filter(({ family, scopeid }) => family === "IPv4" || (this.#options.host === "::" && scopeid === 0));
    await Promise.all(addresses.map(({ address }) => this.#socketAt(address)));
  }

  #socketAt(address: string): Promise<Socket | undefined> {
    const known = this.#sockets.get(address);
    if (known !== undefined) return known;
    if (this.#closed || this.#sockets.size >= SOCKETS_MAX) return Promise.resolve(undefined);
    // An address can be unusable for a moment, such as a new IPv6 address. The next scan tries it again.
    const socket = this.#bind(address).catch(() => void this.#sockets.delete(address));
    this.#sockets.set(address, socket);
    return socket;
  }
}

const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, "");

/**
 * All of 127.0.0.0/8 is local, but no interface lists these addresses. A client on this machine has usually connected
 * its socket, so Linux's table of sockets shows where it sent to.
 */
async function loopbackDestination(clientPort: number, port: number): Promise<string | undefined> {
  const table = await readFile("/proc/net/udp", "latin1").catch(() => "");
  const hex = (value: number): string => value.toString(16).toUpperCase().padStart(4, "0");
  const digits = new RegExp(`:${hex(clientPort)} ([0-9A-F]{8}):${hex(port)} `).exec(table)?.[1];
  if (digits === undefined) return undefined;
  const bytes = Buffer.from(digits, "hex");
  return (endianness() === "LE" ? bytes.reverse() : bytes).join(".");
}

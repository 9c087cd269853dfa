import type { AddressInfo, Socket } from "node:net";

import { BACKGROUND, type Clock, defineErrors, errorMessage, type Logger, Mutex } from "@steppe/shared";

import { reserveOpenFiles } from "../rpc/open-files.js";
import { dial, listen, parseAddress } from "../rpc/sockets.js";
import type { PeerConnections } from "../tls/agent-tls.js";
import { isKeyRequest } from "./gossip-key-operations.js";
import type { GossipKeys } from "./gossip-keys.js";

/** The longest accepted line: enough for a full list of several hundred members. */
const LINE_BYTES_MAX = 256 * 1024;

const errors = defineErrors({
  memberUnreachable: { message: "No answer from {address} within {timeoutMs} ms" },
  memberAddress: { message: "The address {address} of a server is not host:port" },
  memberFailed: { message: "No connection to {address}: {reason}" },
  memberClosed: { message: "{address} closed the connection (have both the same server.encrypt and tls.rpc?)" },
  memberNotSealed: { message: "The message is not encrypted with any of the gossip keys" },
});

/** Encryption contexts. They differ so that a request that is reflected back cannot pass as a reply. */
const REQUEST = "steppe members request";
const REPLY = "steppe members reply";

const encodeLine = (value: unknown, context: string, keys: GossipKeys | undefined): string =>
  `${keys?.seal(JSON.stringify(value), context) ?? JSON.stringify(value)}\n`;

/** @throws if the line is not JSON, or none of the keys decrypts it */
function decodeLine(line: string, context: string, keys: GossipKeys | undefined): unknown {
  const text = keys === undefined ? line : keys.open(line, context);
  if (text === undefined) throw errors.memberNotSealed();
  return JSON.parse(text);
}

/** Reads newline-terminated values. A line that is too long or invalid closes the connection. */
function readLines(socket: Socket, parseLine: (line: string) => unknown, onValue: (value: unknown) => void): void {
  let rest = "";
  socket.setEncoding("utf8");
  socket.on("data", (text: string) => {
    rest += text;
    if (rest.length > LINE_BYTES_MAX) return void socket.destroy();
    let newline: number;
    while ((newline = rest.indexOf("\n")) >= 0) {
      const line = rest.slice(0, newline);
      rest = rest.slice(newline + 1);
      try {
        onValue(parseLine(line));
      } catch {
        // Invalid input from the network only closes its own connection.
        socket.destroy();
        return;
      }
    }
  });
}

/** A listening socket. `close` also closes the accepted connections. */
export interface MemberListener {
  readonly port: number;
  close(): Promise<void>;
}

/** The TLS settings and gossip keys that keep out non-members. Without either, traffic is plaintext. */
export interface Protection {
  readonly peers?: PeerConnections | undefined;
  readonly keys?: GossipKeys | undefined;
}

/** Federated regions share no gossip key, and rely on TLS alone. */
const keysFor = (socket: Socket, { peers, keys }: Protection): GossipKeys | undefined =>
  peers?.isFederated?.(socket) === true ? undefined : keys;

/** Whether the peer lacks a valid certificate for a server of that region. */
export type RejectsRegion = (region: string) => boolean;

/** Listens for other servers. `handle` returns the reply to a request (or a promise of it), or undefined to hang up. */
export async function listenForMembers(
  host: string,
  port: number,
  handle: (request: unknown, refuses: RejectsRegion, remoteHost: string) => unknown,
  protection: Protection & { readonly logger: Pick<Logger, "warn"> },
): Promise<MemberListener> {
  const { peers, logger } = protection;
  const listening = { host, port, purpose: "the exchange of members", setting: "ports.serf", peers };
  const { server, close } = await listen(listening, (socket) => {
    // Members are trusted, and not every holder of a certificate from the CA is a server.
    if (peers?.verifyServer(socket) !== undefined) return void socket.destroy();
    const keys = keysFor(socket, protection);
    socket.setTimeout(60_000, () => socket.destroy());
    socket.on("error", () => socket.destroy());
    const send = (reply: unknown): void => {
      if (reply === undefined) socket.destroy();
      else socket.write(encodeLine(reply, REPLY, keys));
    };
    const remoteHost = (socket.remoteAddress ?? "").replace(/^::ffff:/, "");
    // Replies must be sent in request order, which is how the client matches them.
    const replies = new Mutex();
    readLines(
      socket,
      (line) => decodeLine(line, REQUEST, keys),
      (request) => {
        // A federated region may have been removed since it connected, and it never gets the gossip keys.
        if (peers?.isFederated?.(socket) === true && (isKeyRequest(request) || peers.verifyServer(socket)))
          return void socket.destroy();
        const reply = handle(request, (region) => peers?.verifyServer(socket, region) !== undefined, remoteHost);
        replies.run(async () => send(await reply)).catch(() => void socket.destroy());
      },
    );
  });
  reserveOpenFiles(server, "server", logger);
  // Failed handshakes from unknown clients are not worth logging.
  server.on("tlsClientError", () => undefined);
  return { port: (server.address() as AddressInfo).port, close };
}

interface PendingRequest {
  resolve: (reply: unknown) => void;
  reject: (error: Error) => void;
}

/** A persistent connection to another server. Replies arrive in request order. */
export class MemberConnection {
  readonly #address: string;
  readonly #clock: Clock;
  readonly #protection: Protection;
  #socket: Socket | undefined;
  #waiting: PendingRequest[] = [];
  /** The messages that wait for the handshake, which shows how to encode them. Undefined after it. */
  #unsent: unknown[] | undefined;
  /** Consecutive connection attempts that got no reply. */
  #failures = 0;

  constructor(address: string, clock: Clock, protection: Protection = {}) {
    this.#address = address;
    this.#clock = clock;
    this.#protection = protection;
  }

  request(message: unknown, timeoutMs: number): Promise<unknown> {
    const address = this.#address;
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(
        timeoutMs,
        () => this.#fail(errors.memberUnreachable({ address, timeoutMs })),
        BACKGROUND,
      );
      const settle = <T>(fn: (value: T) => void) => {
        return (value: T) => {
          timer.clear();
          fn(value);
        };
      };
      const socket = this.#open();
      this.#waiting.push({ resolve: settle(resolve), reject: settle(reject) });
      if (this.#unsent === undefined) this.#send(socket, message);
      else this.#unsent.push(message);
    });
  }

  #send(socket: Socket, message: unknown): void {
    const keys = keysFor(socket, this.#protection);
    if (keys === undefined && isKeyRequest(message)) socket.destroy();
    else socket.write(encodeLine(message, REQUEST, keys));
  }

  /** Whether the connected peer lacks a valid certificate for a server of the region. */
  refuses(region: string): boolean {
    const socket = this.#unsent === undefined ? this.#socket : undefined;
    return socket !== undefined && this.#protection.peers?.verifyServer(socket, region) !== undefined;
  }

  close(): void {
    this.#fail(errors.memberClosed({ address: this.#address }));
  }

  #open(): Socket {
    if (this.#socket !== undefined) return this.#socket;
    const target = parseAddress(this.#address);
    if (target === undefined) throw errors.memberAddress({ address: this.#address });
    const { peers } = this.#protection;
    const unsent: unknown[] = (this.#unsent = []);
    const onReady = (): void => {
      if (socket.destroyed) return;
      const refusal = peers?.verifyServer(socket);
      if (refusal !== undefined) return void socket.destroy(refusal);
      this.#unsent = undefined;
      for (const message of unsent) this.#send(socket, message);
    };
    const socket = dial({ ...target, peers, failures: this.#failures++, onReady });
    this.#socket = socket;
    socket.on("error", (error) => {
      if (this.#socket === socket)
        this.#fail(errors.memberFailed({ address: this.#address, reason: errorMessage(error) }, error));
    });
    socket.on("close", () => {
      if (this.#socket === socket) this.#fail(errors.memberClosed({ address: this.#address }));
    });
    readLines(
      socket,
      (line) => decodeLine(line, REPLY, keysFor(socket, this.#protection)),
      (reply) => {
        this.#failures = 0;
        this.#waiting.shift()?.resolve(reply);
      },
    );
    return socket;
  }

  #fail(error: Error): void {
    this.#socket?.destroy();
    this.#socket = undefined;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { reject } of waiting) reject(error);
  }
}

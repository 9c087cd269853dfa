import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";

import { splitAddress } from "@steppe/api";
import { type Clock, errorMessage, type Logger } from "@steppe/shared";
import { type Answer, decode, encode, RECURSION_DESIRED, TRUNCATED_RESPONSE } from "dns-packet";

import type { DnsSettings } from "./settings.js";

export type Protocol = "udp" | "tcp";

const HEADER_BYTES = 12;
/** NOERROR and NXDOMAIN. With any other code the next recursor is asked. */
const FINAL_CODES = [0, 3];
/**
 * Each question has a socket of its own. The limit also ends a loop in which a recursor forwards back to this server.
 */
const PENDING_MAX = 256;

/** Calls `receive` with each message from the recursor, and returns a function that closes the socket. */
type Exchange = (
  address: string,
  query: Buffer,
  receive: (message: Buffer) => void,
  fail: (error: Error) => void,
) => () => void;

const EXCHANGES: Readonly<Record<Protocol, Exchange>> = {
  // A connected socket has a random port, and takes datagrams from that recursor only.
  udp: (address, query, receive, fail) => {
    const { host, port } = splitAddress(address);
    const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
    socket
      .on("message", receive)
      .on("error", fail)
      .on("connect", () => socket.send(query));
    socket.connect(port, host);
    return () => void socket.close();
  },
  tcp: (address, query, receive, fail) => {
    const socket = connect(splitAddress(address));
    let pending = Buffer.alloc(0);
    socket.on("error", fail).on("close", () => fail(new Error("the connection was closed")));
    socket.on("data", (chunk: Buffer) => {
      pending = Buffer.concat([pending, chunk]);
      if (pending.length < 2 || pending.length < 2 + pending.readUInt16BE(0)) return;
      receive(pending.subarray(2, 2 + pending.readUInt16BE(0)));
      socket.destroy();
    });
    socket.write(Buffer.concat([Buffer.from([query.length >> 8, query.length & 0xff]), query]));
    return () => void socket.destroy();
  },
};

/** The name servers that answer for names outside the catalog's domain. Nothing is cached. */
export class Recursors {
  readonly #settings: DnsSettings;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Each ends a question that is still open. */
  readonly #pending = new Set<() => void>();
  /** The recursors whose failure has been logged since they last answered. */
  readonly #failing = new Set<string>();
  #isStopped = false;

  constructor(options: { settings: DnsSettings; clock: Clock; logger: Logger }) {
    this.#settings = options.settings;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** The response of the first recursor that has one. */
  async forward(query: Buffer, protocol: Protocol): Promise<Buffer | undefined> {
    // The client's own ID may be easy to guess.
    const own = Buffer.from(query);
    own.writeUInt16BE(randomInt(0x10000));
    for (const address of this.#settings.recursors) {
      if (this.#isStopped || this.#pending.size >= PENDING_MAX) break;
      const response = await this.#ask(address, own, protocol).catch((error: unknown) =>
        this.#noteFailure(address, error),
      );
      if (response === undefined) continue;
      this.#failing.delete(address);
      if (FINAL_CODES.includes(response.readUInt8(3) & 0xf))
        return Buffer.concat([query.subarray(0, 2), response.subarray(2)]);
    }
    return undefined;
  }

  /** The address records of a name, with the aliases that lead to them. Empty if no recursor knows any. */
  async addressesOf(name: string, type: "A" | "AAAA"): Promise<Answer[]> {
    const query = encode({ type: "query", flags: RECURSION_DESIRED, questions: [{ name, type }] });
    let response = await this.forward(query, "udp");
    if (response && response.readUInt16BE(2) & TRUNCATED_RESPONSE) response = await this.forward(query, "tcp");
    return ((response && decode(response).answers) ?? []).filter(
      (record) => record.type === type || record.type === "CNAME",
    );
  }

  stop(): void {
    this.#isStopped = true;
    for (const end of this.#pending) end();
  }

  #ask(address: string, query: Buffer, protocol: Protocol): Promise<Buffer | undefined> {
    return new Promise((resolve, reject) => {
      const end = (): void => {
        if (!this.#pending.delete(end)) return;
        timer.clear();
        close();
        resolve(undefined);
      };
      const fail = (error: Error): void => {
        reject(error);
        end();
      };
      const receive = (message: Buffer): void => {
        if (message.length < HEADER_BYTES || message.readUInt16BE(0) !== query.readUInt16BE(0)) return;
        resolve(message);
        end();
      };
      const close = EXCHANGES[protocol](address, query, receive, fail);
      const timer = this.#clock.after(this.#settings.recursorTimeoutMs, () =>
        fail(new Error("it has not answered in time")),
      );
      this.#pending.add(end);
    });
  }

  #noteFailure(address: string, error: unknown): undefined {
    if (!this.#failing.has(address))
      this.#logger.warn(`dns: the recursor ${address} has failed: ${errorMessage(error)}`);
    this.#failing.add(address);
    return undefined;
  }
}

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";

import { unpack } from "msgpackr";

import { raftIdOf } from "@steppe/peers";

/** A server behind its proxy: where it really listens, and where its identity is kept. */
export interface ProxiedServer {
  readonly name: string;
  readonly rpc: string;
  readonly dataDir: string;
}

/** A connection between two servers. Its frames are not touched: a direction flows, or stands still as in a partition. */
interface Connection {
  readonly dialer: string;
  readonly acceptor: string;
  readonly near: Socket;
  readonly far: Socket;
}

/**
 * The servers' network: each server is reached by the others through a proxy of its own, which knows from the first frame who
 * dials. What one server sends to another can be held back, in one direction or both, as when packets are lost: nothing is
 * refused, nothing is closed, and what was held back arrives when the partition heals (as TCP sends it again).
 */
export class Network {
  readonly #proxies = new Map<string, Server>();
  readonly #connections = new Set<Connection>();
  readonly #blocked = new Set<string>();
  #servers: readonly ProxiedServer[] = [];

  /** Opens a proxy for each name, on any free port. */
  static async open(names: readonly string[]): Promise<Network> {
    const network = new Network();
    for (const name of names) {
      const proxy = createServer({ noDelay: true }, (socket) => network.#accept(name, socket));
      proxy.listen(0, "127.0.0.1");
      await once(proxy, "listening");
      network.#proxies.set(name, proxy);
    }
    return network;
  }

  /** The address that a server must advertise. */
  addressOf(name: string): string {
    const { port } = (this.#proxies.get(name) as Server).address() as AddressInfo;
    return `127.0.0.1:${port}`;
  }

  connectTo(servers: readonly ProxiedServer[]): void {
    this.#servers = servers;
  }

  /** Holds back what `from` sends to `to`. */
  block(from: string, to: string): void {
    this.#blocked.add(`${from}>${to}`);
    this.#applyBlocks();
  }

  /** No server of one side hears any of the other. */
  partition(side: readonly string[], other: readonly string[]): void {
    for (const a of side) {
      for (const b of other) {
        this.block(a, b);
        this.block(b, a);
      }
    }
  }

  heal(): void {
    this.#blocked.clear();
    this.#applyBlocks();
  }

  async close(): Promise<void> {
    for (const { near, far } of this.#connections) {
      near.destroy();
      far.destroy();
    }
    await Promise.all([...this.#proxies.values()].map((proxy) => new Promise((done) => proxy.close(done))));
  }

  /** A connection begins with a frame that says who dials: length u32, kind u8, {from, to, ...}. */
  #accept(acceptor: string, near: Socket): void {
    let hello = Buffer.alloc(0);
    near.on("error", () => near.destroy());
    const onData = (bytes: Buffer): void => {
      hello = Buffer.concat([hello, bytes]);
      if (hello.byteLength < 5 || hello.byteLength < 4 + hello.readUInt32BE(0)) return;
      near.off("data", onData);
      near.pause();
      const { from } = unpack(hello.subarray(5, 4 + hello.readUInt32BE(0))) as { from: number };
      this.#join(this.#nameOf(from), acceptor, near, hello);
    };
    near.on("data", onData);
  }

  #join(dialer: string, acceptor: string, near: Socket, sent: Buffer): void {
    const [host, port] = (this.#servers.find(({ name }) => name === acceptor) as ProxiedServer).rpc.split(":");
    const far = connect({ port: Number(port), host: host as string, noDelay: true });
    const connection = { dialer, acceptor, near, far };
    this.#connections.add(connection);
    near.unshift(sent);
    far.on("error", () => far.destroy());
    near.on("data", (bytes: Buffer) => far.write(bytes));
    far.on("data", (bytes: Buffer) => near.write(bytes));
    // That a process is gone cannot be seen through a partition either.
    near.on("close", () => this.#isBlocked(dialer, acceptor) || far.destroy());
    far.on("close", () => this.#isBlocked(acceptor, dialer) || near.destroy());
    this.#apply(connection);
  }

  #nameOf(raftId: number): string {
    const found = this.#servers.find(({ dataDir }) => {
      try {
        return raftIdOf(readFileSync(join(dataDir, "node-id"), "utf8").trim()) === raftId;
      } catch {
        // It has not been started yet.
        return false;
      }
    });
    return found?.name ?? `server ${raftId}`;
  }

  #isBlocked(from: string, to: string): boolean {
    return this.#blocked.has(`${from}>${to}`);
  }

  #applyBlocks(): void {
    for (const connection of this.#connections) this.#apply(connection);
  }

  #apply(connection: Connection): void {
    const { dialer, acceptor, near, far } = connection;
    const out = this.#isBlocked(dialer, acceptor);
    const back = this.#isBlocked(acceptor, dialer);
    if (out) near.pause();
    else near.resume();
    if (back) far.pause();
    else far.resume();
    if (!out && near.destroyed) far.destroy();
    if (!back && far.destroyed) near.destroy();
    if (near.destroyed && far.destroyed) this.#connections.delete(connection);
  }
}

import { decodeMessage, encodeMessage, FRAME_PAYLOAD, type RaftTransport, type RpcHandlers } from "@steppe/peers";
import { must } from "@steppe/shared";
import type { Message } from "raft-ts";

import type { Checker } from "./checker.js";
import type { Endpoint, Network } from "./network.js";
import type { SimulatedProcess } from "./process.js";

/** How often a sender checks that the snapshot's receiver is still alive. */
const POLL_MS = 100;

/** The driver's transport on the simulated network. Messages travel as the bytes that real servers send. */
export class SimulatedTransport implements RaftTransport {
  readonly #id: number;
  readonly #process: SimulatedProcess;
  readonly #network: Network;
  readonly #checker: Checker;
  readonly #accepts: (from: number) => boolean;
  #endpoint: Endpoint | undefined;

  /** `accepts` stands for the hello frames, with which a server can refuse a peer. */
  constructor(
    id: number,
    process: SimulatedProcess,
    network: Network,
    checker: Checker,
    accepts: (from: number) => boolean = () => true,
  ) {
    this.#accepts = accepts;
    this.#id = id;
    this.#process = process;
    this.#network = network;
    this.#checker = checker;
  }

  start(handlers: RpcHandlers): Promise<void> {
    this.#endpoint = { id: this.#id, process: this.#process, handlers, accepts: this.#accepts, peers: new Set() };
    this.#network.attach(this.#endpoint);
    return Promise.resolve();
  }

  setPeers(addresses: ReadonlyMap<number, string>): void {
    must(this.#endpoint, "the transport has not been started").peers = new Set(addresses.keys());
  }

  send(message: Message): void {
    const endpoint = must(this.#endpoint, "the transport has not been started");
    this.#checker.sent(message);
    const bytes = encodeMessage(message).subarray(FRAME_PAYLOAD);
    const arrives =
      endpoint.peers.has(message.to) &&
      this.#network.isAccepted(this.#id, message.to) &&
      this.#network.send(this.#id, message.to, (peer) => peer.handlers.onMessage(decodeMessage(bytes)));
    if (!arrives) endpoint.handlers.onUnreachable(message.to);
  }

  flush(): void {
    // Every message is sent at once.
  }

  async sendSnapshot(peer: number, header: unknown, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const sent: unknown = JSON.parse(JSON.stringify(header));
    const stream = new SnapshotStream();
    const receiver = await this.#hop(peer);
    let result: { error: unknown } | "ok" | undefined;
    receiver.process.after(0, () => {
      receiver.handlers.onSnapshot(this.#id, sent, stream.chunks()).then(
        () => (result = "ok"),
        (error: unknown) => (result = { error }),
      );
    });
    try {
      for await (const chunk of chunks) {
        const bytes = Uint8Array.from(chunk);
        if ((await this.#hop(peer)) !== receiver) throw new Error("the connection is lost");
        receiver.process.after(0, () => stream.push(bytes));
      }
      receiver.process.after(0, () => stream.end());
      while (result === undefined) {
        await this.#process.sleep(POLL_MS);
        if ((await this.#hop(peer)) !== receiver) throw new Error("the connection is lost");
      }
    } catch (error) {
      receiver.process.after(0, () => stream.end(new Error("the sender is gone", { cause: error })));
      throw error;
    }
    if (result !== "ok") throw result.error;
  }

  close(): Promise<void> {
    if (this.#endpoint !== undefined) this.#network.detach(this.#endpoint);
    return Promise.resolve();
  }

  #hop(peer: number): Promise<Endpoint> {
    return this.#network.hop(this.#process, this.#id, peer);
  }
}

/** The pieces of a snapshot as they arrive. */
class SnapshotStream {
  readonly #chunks: Uint8Array[] = [];
  #ended = false;
  #error: Error | undefined;
  #wake: (() => void) | undefined;

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#wake?.();
  }

  end(error?: Error): void {
    this.#ended = true;
    this.#error = error;
    this.#wake?.();
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    for (;;) {
      while (this.#chunks.length > 0) yield this.#chunks.shift()!;
      if (this.#error !== undefined) throw this.#error;
      if (this.#ended) return;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

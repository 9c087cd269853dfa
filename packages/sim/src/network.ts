import { seededRandom, type Random } from "@steppe/shared";
import type { RpcHandlers } from "@steppe/peers";

import type { Faults } from "./faults.js";
import type { SimulatedProcess } from "./process.js";
import type { World } from "./world.js";

/** A server's process as the network knows it. */
export interface Endpoint {
  readonly id: number;
  readonly process: SimulatedProcess;
  readonly handlers: RpcHandlers;
  readonly accepts: (peer: number) => boolean;
  /** The Raft IDs of the peers that it is connected to. */
  peers: ReadonlySet<number>;
}

/**
 * The network between the servers. It delays, loses, duplicates and reorders messages, and can be cut in one or both
 * directions.
 */
export class Network {
  readonly world: World;
  readonly faults: Faults;
  readonly random: Random;
  readonly #endpoints = new Map<number, Endpoint>();
  readonly #cuts = new Map<string, number>();

  constructor(world: World, faults: Faults) {
    this.world = world;
    this.faults = faults;
    this.random = world.randomFor("network");
  }

  attach(endpoint: Endpoint): void {
    this.#endpoints.set(endpoint.id, endpoint);
  }

  detach(endpoint: Endpoint): void {
    if (this.#endpoints.get(endpoint.id) === endpoint) this.#endpoints.delete(endpoint.id);
  }

  endpoint(id: number): Endpoint | undefined {
    const found = this.#endpoints.get(id);
    return found?.process.alive === true ? found : undefined;
  }

  /** Drops all traffic in one direction for this long. */
  cut(from: number, to: number, durationMs: number): void {
    const key = `${from}>${to}`;
    this.#cuts.set(key, Math.max(this.#cuts.get(key) ?? 0, this.world.nowMs + durationMs));
  }

  heal(): void {
    this.#cuts.clear();
  }

  isCut(from: number, to: number): boolean {
    return (this.#cuts.get(`${from}>${to}`) ?? 0) > this.world.nowMs;
  }

  /** False if one of two running servers refuses the other. */
  isAccepted(from: number, to: number): boolean {
    const [sender, receiver] = [this.endpoint(from), this.endpoint(to)];
    return receiver === undefined || (receiver.accepts(from) && sender?.accepts(to) !== false);
  }

  /** Sends a single message. Returns false if the sender can tell at once that it will not arrive. */
  send(from: number, to: number, deliver: (endpoint: Endpoint) => void): boolean {
    const { faults, random } = this;
    const { lossPercent, duplicatePercent } = faults.options;
    // Each message takes exactly one number from the shared generator, whatever happens to it.
    const messageRandom = seededRandom(Math.floor(random.next() * 2 ** 32));
    if (this.endpoint(to) === undefined) return false;
    if (this.isCut(from, to)) return messageRandom.next() < 0.5;
    if (faults.chance(messageRandom, lossPercent)) return true;
    const copies = faults.chance(messageRandom, duplicatePercent) ? 2 : 1;
    for (let i = 0; i < copies; i++) this.#deliver(from, to, faults.messageDelayMs(messageRandom), deliver);
    return true;
  }

  #deliver(from: number, to: number, delayMs: number, deliver: (endpoint: Endpoint) => void): void {
    this.world.after(delayMs, () => {
      const endpoint = this.endpoint(to);
      if (endpoint === undefined || this.isCut(from, to) || !endpoint.accepts(from)) return;
      endpoint.process.after(0, () => {
        if (this.#endpoints.get(to) === endpoint) deliver(endpoint);
      });
    });
  }

  /** One transfer over a TCP-like connection: it arrives in order, or the connection breaks. */
  async hop(from: SimulatedProcess, fromId: number, to: number): Promise<Endpoint> {
    await from.sleep(exponentialHop(this.random, this.faults));
    const endpoint = this.endpoint(to);
    const broken = this.faults.chance(this.random, this.faults.options.snapshotBreakPercent);
    const isCut = this.isCut(fromId, to) || this.isCut(to, fromId);
    if (endpoint === undefined || broken || isCut || !this.isAccepted(fromId, to))
      throw new Error("the connection is lost");
    return endpoint;
  }

  /** Called when a process has exited: its connected peers find its port closed. */
  processExited(id: number): void {
    for (const peer of this.#endpoints.values()) {
      if (peer.id === id || !peer.peers.has(id) || this.isCut(id, peer.id)) continue;
      this.refuse(peer, id);
    }
  }

  /** Tells one server that another one's port refuses connections. */
  refuse(peer: Endpoint, id: number): void {
    peer.process.after(1 + this.random.next() * 20, () => {
      if (this.#endpoints.get(peer.id) === peer) peer.handlers.onRefused(id);
    });
  }
}

function exponentialHop(random: Random, faults: Faults): number {
  return -Math.log(1 - random.next()) * faults.options.networkDelayMs;
}

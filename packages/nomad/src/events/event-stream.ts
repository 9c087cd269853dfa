import { Readable } from "node:stream";

import type { Clock, Timer } from "@steppe/shared";

import type { EventBroker, EventCursor } from "./event-broker.js";
import type { Subscription } from "./subscription.js";

export interface EventStreamOptions {
  readonly broker: EventBroker;
  readonly subscription: Subscription;
  readonly fromIndex: number;
  readonly clock: Clock;
  readonly format: EventFormat;
  /** Still allowed to read; asked for every entry that concerns the reader. Where it is not, the stream ends. */
  readonly allowed: () => boolean;
}

/** How events are written: one JSON object a line, or Server-Sent Events. */
export interface EventFormat {
  readonly contentType: string;
  readonly heartbeat: Buffer;
  frame(line: Buffer, index: number): Buffer;
}

const NEWLINE = Buffer.from("\n");

export const jsonLines: EventFormat = {
  contentType: "application/json",
  heartbeat: Buffer.from("{}\n"),
  frame: (line) => Buffer.concat([line, NEWLINE]),
};

/** The event's id is the entry's index: browsers send the last one back when they connect again. */
export const serverSentEvents: EventFormat = {
  contentType: "text/event-stream",
  heartbeat: Buffer.from(": heartbeat\n\n"),
  frame: (line, index) => Buffer.concat([Buffer.from(`id: ${index}\ndata: `), line, NEWLINE, NEWLINE]),
};

const HEARTBEAT_MS = 10_000;
/** Bytes that are kept for a client that does not read; more is not made for it. */
const BUFFER_BYTES = 64 * 1024;

/** The events of a subscription, as fast as the client takes them. Ends when what comes next is no longer kept. */
export class EventStream extends Readable {
  readonly #options: EventStreamOptions;
  readonly #cursor: EventCursor;
  readonly #heartbeat: Timer;
  #stopWaiting: (() => void) | undefined;
  #pumping = false;
  #lastSentMs: number;

  constructor(options: EventStreamOptions) {
    super({ highWaterMark: BUFFER_BYTES });
    this.#options = options;
    this.#cursor = options.broker.cursor(options.fromIndex);
    this.#lastSentMs = options.clock.monotonicMs();
    this.#heartbeat = options.clock.every(HEARTBEAT_MS, () => this.#beat(), true);
    // The first one tells the client that it is connected.
    this.push(options.format.heartbeat);
  }

  override _read(): void {
    if (this.#stopWaiting === undefined && !this.#pumping) this.#pumpInTurn();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#heartbeat.clear();
    this.#stopWaiting?.();
    this.#options.broker.trim();
    done(error);
  }

  #pumpInTurn(): void {
    if (this.#options.broker.turns.isOver()) this.#pumpLater();
    else this.#pump();
  }

  /** Takes at least one step, also where the turn is over: a reader that has waited must get on. */
  #pump(): void {
    this.#stopWaiting = undefined;
    this.#pumping = false;
    if (this.destroyed) return;
    const { broker, subscription, clock, format, allowed } = this.#options;
    const startMs = clock.monotonicMs();
    const outOfTime = (): boolean => broker.turns.isOver();
    for (;;) {
      const batch = this.#cursor.peek();
      if (batch === "lost") return void this.push(null);
      if (batch === undefined) {
        this.#stopWaiting = broker.wait(() => this.#pumpInTurn());
        return;
      }
      const line = batch.line(subscription, outOfTime);
      if (line === "later") return this.#pumpLater();
      if (line !== null && !allowed()) return void this.push(null);
      this.#cursor.advance();
      if (line !== null) {
        this.#lastSentMs = startMs;
        if (!this.push(format.frame(line, batch.index))) return broker.trim();
      }
      if (outOfTime()) return this.#pumpLater();
    }
  }

  /** Others get their turn first. */
  #pumpLater(): void {
    this.#pumping = true;
    void this.#options.broker.turns.next().then(() => this.#pump());
  }

  /** Says that the stream lives; a client that has not read the last of it needs none, and is cut when it is too far behind. */
  #beat(): void {
    if (this.#cursor.peek() === "lost") this.destroy();
    else if (this.readableLength === 0 && this.#options.clock.monotonicMs() - this.#lastSentMs >= HEARTBEAT_MS / 2)
      this.push(this.#options.format.heartbeat);
  }
}

import { Turns } from "@steppe/pipeline";
import { systemClock, TURN_BUDGET_MS } from "@steppe/shared";
import type { Change, CommandName, StateStore } from "@steppe/state";

import { EventBatch } from "./event-batch.js";

export interface EventBrokerOptions {
  readonly state: Pick<StateStore, "subscribe" | "onRestore" | "get">;
  /** How many log entries are kept for those who come later or are slow; default 1024. */
  readonly entriesMax?: number;
}

/** Changes that the kept entries may have together: a plan may have thousands. */
const CHANGES_MAX = 100_000;
/** Bytes of serialized events that are kept for other readers. */
const CACHED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Keeps the last log entries as events. Readers have a position in it and take what they can: a slow one costs nothing, and is closed when
 * what it should read next is gone.
 */
export class EventBroker {
  /** One budget for all readers. With one for each, a turn would grow with their number. */
  readonly turns = new Turns(systemClock, TURN_BUDGET_MS.events);
  readonly #state: EventBrokerOptions["state"];
  readonly #entriesMax: number;
  #batches: EventBatch[] = [];
  /** The position of the first batch: positions count all batches since the start. */
  #start = 0;
  #changes = 0;
  readonly #waiting = new Set<() => void>();
  #wakeScheduled = false;
  #generation = 0;

  constructor({ state, entriesMax = 1024 }: EventBrokerOptions) {
    this.#state = state;
    this.#entriesMax = entriesMax;
    state.subscribe((changes, index, command) => this.#add(changes, index, command));
    state.onRestore(() => this.#clear());
  }

  /**
   * A reader's place: at the first entry that is kept whose index is at least this one. It is lost when the entry that it is at is dropped,
   * or when the state is replaced.
   */
  cursor(fromIndex: number): EventCursor {
    const found = this.#batches.findIndex((batch) => batch.index >= fromIndex);
    const position = this.#start + (found < 0 ? this.#batches.length : found);
    return new EventCursor(position, this.#generation, this);
  }

  /** What is at a position: undefined where nothing is yet, `lost` where it was dropped. */
  at(position: number, generation: number): EventBatch | undefined | "lost" {
    if (generation !== this.#generation || position < this.#start) return "lost";
    return this.#batches[position - this.#start];
  }

  /** Calls `wake` once, soon after the next entry. Returns how to end that. */
  wait(wake: () => void): () => void {
    this.#waiting.add(wake);
    return () => this.#waiting.delete(wake);
  }

  /** The agent stops: readers come to an end, which a connection that breaks off is not. */
  close(): void {
    this.#clear();
  }

  /** Drops what was serialized of the oldest entries while there is too much of it. */
  trim(): void {
    let bytes = 0;
    for (const batch of this.#batches) bytes += batch.cachedBytes;
    for (const batch of this.#batches) {
      if (bytes <= CACHED_BYTES_MAX) return;
      bytes -= batch.cachedBytes;
      batch.forget();
    }
  }

  #add(changes: readonly Change[], index: number, command: CommandName): void {
    if (changes.length === 0 || this.#entriesMax === 0) return;
    this.#batches.push(new EventBatch(index, changes, command, this.#state));
    this.#changes += changes.length;
    // In runs: taking the first one off a long array for every entry would cost more than the entry.
    const count = this.#batches.length;
    const drop = count > this.#entriesMax * 2 ? count - this.#entriesMax : 0;
    let dropped = 0;
    while (dropped < count - 1 && (dropped < drop || this.#changes > CHANGES_MAX))
      this.#changes -= this.#batches[dropped++]?.changeCount ?? 0;
    if (dropped > 0) {
      this.#batches = this.#batches.slice(dropped);
      this.#start += dropped;
    }
    this.#scheduleWake();
  }

  /** The state was replaced: what comes next does not follow from what was sent. */
  #clear(): void {
    this.#generation++;
    this.#start += this.#batches.length;
    this.#batches = [];
    this.#changes = 0;
    this.#scheduleWake();
  }

  /** Once for all entries of a turn, and not within the one that applies them. */
  #scheduleWake(): void {
    if (this.#wakeScheduled || this.#waiting.size === 0) return;
    this.#wakeScheduled = true;
    setImmediate(() => {
      this.#wakeScheduled = false;
      const waiting = [...this.#waiting];
      this.#waiting.clear();
      for (const wake of waiting) wake();
    });
  }
}

/** Where a reader is. */
export class EventCursor {
  #position: number;
  readonly #generation: number;
  readonly #broker: EventBroker;

  constructor(position: number, generation: number, broker: EventBroker) {
    this.#position = position;
    this.#generation = generation;
    this.#broker = broker;
  }

  /** The batch that is to be read next. */
  peek(): EventBatch | undefined | "lost" {
    return this.#broker.at(this.#position, this.#generation);
  }

  advance(): void {
    this.#position++;
  }
}

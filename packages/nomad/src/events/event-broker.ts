import { EventLoopBudget } from "@steppe/pipeline";
import { systemClock, EVENT_LOOP_BUDGET_MS } from "@steppe/shared";
import type { Change, CommandName, StateStore } from "@steppe/state";

import { EventBatch } from "./event-batch.js";

export interface EventBrokerOptions {
  readonly state: Pick<StateStore, "subscribe" | "onRestore" | "onDropHistory" | "get">;
  /** How many log entries are buffered for late or slow subscribers. Default: 1024. */
  readonly entriesMax?: number;
}

/** The limit on the changes of all buffered entries. One plan can have thousands. */
const CHANGES_MAX = 100_000;
/** The limit on the memory of the old rows that the buffered entries refer to. */
const RETAINED_BYTES_MAX = 32 * 1024 * 1024;
/** The limit on the serialized events that are cached for other subscribers. */
const CACHED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Buffers the latest log entries as events. Each subscriber reads at its own position, so a slow one costs no memory.
 * Its stream is closed when the next entry that it needs has been dropped.
 */
export class EventBroker {
  /** All subscribers share one time budget, so that an event-loop iteration does not grow with their number. */
  readonly budget = new EventLoopBudget(systemClock, EVENT_LOOP_BUDGET_MS.events);
  readonly #state: EventBrokerOptions["state"];
  readonly #entriesMax: number;
  #batches: EventBatch[] = [];
  /** The position of the first batch: positions count all batches since the start. */
  #start = 0;
  #changes = 0;
  /** The estimated size of each batch, and the sum. */
  #sizes: number[] = [];
  #bytes = 0;
  readonly #waiting = new Set<() => void>();
  #wakeScheduled = false;
  #generation = 0;

  constructor({ state, entriesMax = 1024 }: EventBrokerOptions) {
    this.#state = state;
    this.#entriesMax = entriesMax;
    state.subscribe((changes, index, command, sizes) => this.#add(changes, index, command, sizes));
    state.onRestore(() => this.#clear());
    state.onDropHistory(() => this.#clear());
  }

  /**
   * A cursor at the first buffered entry with at least this index. The cursor is lost when its entry is dropped, or
   * when the state is replaced.
   */
  cursor(fromIndex: number): EventCursor {
    const found = this.#batches.findIndex((batch) => batch.index >= fromIndex);
    const position = this.#start + (found < 0 ? this.#batches.length : found);
    return new EventCursor(position, this.#generation, this);
  }

  /** The batch at a position: undefined if there is none yet, `lost` if it was dropped. */
  at(position: number, generation: number): EventBatch | undefined | "lost" {
    if (generation !== this.#generation || position < this.#start) return "lost";
    return this.#batches[position - this.#start];
  }

  /** Calls `wake` once, soon after the next entry. Returns a function that cancels the wait. */
  wait(wake: () => void): () => void {
    this.#waiting.add(wake);
    return () => this.#waiting.delete(wake);
  }

  /** Ends all streams in an orderly way when the agent stops, so that clients see no broken connection. */
  close(): void {
    this.#clear();
  }

  /** Evicts the serialized events of the oldest entries until the cache is within its limit. */
  trim(): void {
    let bytes = 0;
    for (const batch of this.#batches) bytes += batch.cachedBytes;
    for (const batch of this.#batches) {
      if (bytes <= CACHED_BYTES_MAX) return;
      bytes -= batch.cachedBytes;
      batch.forget();
    }
  }

  #add(changes: readonly Change[], index: number, command: CommandName, sizes: readonly number[]): void {
    if (changes.length === 0 || this.#entriesMax === 0) return;
    this.#batches.push(new EventBatch(index, changes, command, this.#state));
    this.#changes += changes.length;
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    this.#sizes.push(bytes);
    this.#bytes += bytes;
    // Drop in bulk: shifting a long array for every entry would cost more than the entry.
    const count = this.#batches.length;
    const drop = count > this.#entriesMax * 2 ? count - this.#entriesMax : 0;
    let dropped = 0;
    while (dropped < count - 1 && (dropped < drop || this.#changes > CHANGES_MAX || this.#bytes > RETAINED_BYTES_MAX)) {
      this.#changes -= this.#batches[dropped]?.changeCount ?? 0;
      this.#bytes -= this.#sizes[dropped++] ?? 0;
    }
    if (dropped > 0) {
      this.#batches = this.#batches.slice(dropped);
      this.#sizes = this.#sizes.slice(dropped);
      this.#start += dropped;
    }
    this.#scheduleWake();
  }

  /** Invalidates all cursors: after a restore, new events do not continue the ones that were sent. */
  #clear(): void {
    this.#generation++;
    this.#start += this.#batches.length;
    this.#batches = [];
    this.#changes = 0;
    this.#sizes = [];
    this.#bytes = 0;
    this.#scheduleWake();
  }

  /** Wakes the subscribers once for all entries of this event-loop iteration, in the next one. */
  #scheduleWake(): void {
    if (this.#wakeScheduled || this.#waiting.size === 0) return;
    this.#wakeScheduled = true;
    systemClock.immediate(() => {
      this.#wakeScheduled = false;
      const waiting = [...this.#waiting];
      this.#waiting.clear();
      for (const wake of waiting) wake();
    });
  }
}

/** A subscriber's position in the buffer. */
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

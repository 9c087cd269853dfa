import type { Random } from "@steppe/shared";
import type { OpenDatabase } from "@steppe/storage";

import { type Device, SimulatedDatabase, type StoredData } from "./database.js";
import type { Faults } from "./faults.js";
import type { SimulatedProcess } from "./process.js";
import type { World } from "./world.js";

/** How a machine's process died. */
export type CrashKind = "killed" | "powerLoss";

/**
 * The disk of one machine, which outlives the server's processes. Synced writes survive; a power loss can drop the tail
 * of the unsynced ones. A write in progress at a crash survives entirely or not at all, because LevelDB discards a torn
 * write.
 */
export class SimulatedDisk implements Device {
  readonly #world: World;
  readonly #stored = new Map<string, StoredData>();
  readonly #random: Random;
  readonly #faults: Faults;
  #open: SimulatedDatabase[] = [];
  #stalledUntilMs = 0;
  #writeTrigger: { writes: number; readonly fn: () => void } | undefined;
  readonly files = new Map<string, Uint8Array[]>();
  /** The log was deliberately corrupted, and the server must detect that. */
  damaged = false;

  constructor(world: World, random: Random, faults: Faults) {
    this.#world = world;
    this.#random = random;
    this.#faults = faults;
  }

  /** Opens databases for this process. */
  opener(process: SimulatedProcess): OpenDatabase {
    return (path) => {
      let stored = this.#stored.get(path);
      if (stored === undefined) this.#stored.set(path, (stored = { durable: new Map(), unsynced: [] }));
      const database = new SimulatedDatabase(stored, this, process, this.#random, this.#faults);
      this.#open.push(database);
      return Promise.resolve(database);
    };
  }

  /** Deletes a database. No process may have it open. */
  erase(path: string): void {
    this.#stored.delete(path);
  }

  /** No write completes for this long. */
  stall(durationMs: number): void {
    this.#stalledUntilMs = this.#world.nowMs + durationMs;
  }

  stallMs(): number {
    return this.#faults.quiet ? 0 : Math.max(0, this.#stalledUntilMs - this.#world.nowMs);
  }

  /** Calls `fn` after this many further writes, before the last one's writer is notified. */
  afterWrites(writes: number, fn: () => void): void {
    this.#writeTrigger = { writes, fn };
  }

  onWritten(): void {
    if (this.#writeTrigger === undefined || --this.#writeTrigger.writes > 0) return;
    const { fn } = this.#writeTrigger;
    this.#writeTrigger = undefined;
    fn();
  }

  /** Decides which writes survive the death of the process. */
  settle(kind: CrashKind): void {
    this.#writeTrigger = undefined;
    for (const database of this.#open) database.abandon();
    this.#open = [];
    for (const stored of this.#stored.values()) {
      const kept = kind === "killed" ? stored.unsynced.length : this.#below(stored.unsynced.length + 1);
      for (const write of stored.unsynced.slice(0, kept)) write(stored.durable);
      stored.unsynced = [];
    }
  }

  /**
   * Corrupts the stored log: flips a bit, or deletes a record other than the last. Returns a description, or undefined
   * if the log is too short.
   */
  damage(): string | undefined {
    const log = this.#stored.get("raft");
    const chunks = [...(log?.durable.keys() ?? [])].filter((key) => !key.startsWith("m:")).sort();
    if (log === undefined || chunks.length < 2) return undefined;
    const lose = this.#random.next() < 0.3 && chunks.length >= 3;
    // Entries near the end are not known to be committed, so only the damage itself can reveal the problem.
    const atEnd = this.#random.next() < 0.5;
    // The first chunk may be obsolete after a compaction, and losing the last one looks like a torn tail.
    const from = lose ? 1 : 0;
    const end = lose ? chunks.length - 1 : chunks.length;
    const key = chunks[atEnd ? Math.max(from, end - 1 - this.#below(3)) : from + this.#below(end - from)]!;
    this.damaged = true;
    if (lose) {
      log.durable.delete(key);
      return "a record of the log is lost";
    }
    const value = Uint8Array.from(log.durable.get(key)!);
    value[this.#below(value.length)]! ^= 1 << this.#below(8);
    log.durable.set(key, value);
    return "a bit of the log is flipped";
  }

  #below(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }
}

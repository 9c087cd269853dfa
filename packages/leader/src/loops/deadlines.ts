import { BACKGROUND, errorMessage, inBackground, type Timer } from "@steppe/shared";
import type { LeaderContext } from "./leader-context.js";
import type { LoopQueue } from "./leader-loop.js";

const RETRY_MS = 1000;

export interface DeadlinesOptions {
  /** What `expire` does, for the log: "release a lock". */
  readonly action: string;
  /** Deadlines are rounded up to a multiple of this, and those that fall together share a timer. */
  readonly resolutionMs: number;
  /** Acts on keys whose time is over. If it rejects, they expire again a second later, unless they are renewed. */
  readonly expire: (keys: string[]) => Promise<unknown>;
  /** Keys in one call of `expire`; 1 by default. */
  readonly batchSize?: number;
}

/** Calls of `expire` in progress. Each is a log entry, and thousands of keys can expire together. */
const CONCURRENCY = 16;

interface Entry {
  atMs: number;
  /** Undefined once the key has expired. */
  bucket: Bucket | undefined;
}

interface Bucket {
  readonly atMs: number;
  readonly keys: Set<string>;
  readonly timer: Timer;
}

/**
 * Expires what is not renewed in time: heartbeats, sessions, locks and leases. Times are monotonic.
 *
 * A renewal costs one write, however many keys there are: the key stays in its bucket, and moves to a later one only
 * when that bucket's timer fires.
 */
export class Deadlines {
  readonly #context: Pick<LeaderContext, "clock" | "logger">;
  readonly #options: DeadlinesOptions;
  readonly #entries = new Map<string, Entry>();
  readonly #buckets = new Map<number, Bucket>();
  /** Expired keys that wait for a call of `expire`. */
  readonly #due = new Set<string>();
  /** The keys of each call in progress. */
  readonly #calls = new Set<ReadonlyMap<string, Entry | undefined>>();
  /** The keys whose last expiry has failed. The loop shows the error until each has expired, or need not any more. */
  readonly #failedKeys = new Set<string>();
  #running = false;
  #failing = false;
  #loop: Pick<LoopQueue, "report"> | undefined;

  constructor(context: Pick<LeaderContext, "clock" | "logger">, options: DeadlinesOptions) {
    this.#context = context;
    this.#options = options;
  }

  get size(): number {
    return this.#entries.size;
  }

  keys(): Iterable<string> {
    return this.#entries.keys();
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  /** The key's expiry may already be in the log. A renewal must not be acknowledged then: it would not hold. */
  isExpiring(key: string): boolean {
    for (const call of this.#calls) if (call.has(key)) return true;
    return false;
  }

  /** Each call of `expire` shows in the status of `loop`. */
  start(loop?: Pick<LoopQueue, "report">): void {
    this.#loop = loop;
    this.#running = true;
  }

  /** Forgets all keys. Until the next `start`, `set` does nothing. */
  stop(): void {
    this.#running = false;
    for (const { timer } of this.#buckets.values()) timer.clear();
    this.#buckets.clear();
    this.#entries.clear();
    this.#due.clear();
    this.#failedKeys.clear();
  }

  /** Lets the key expire after `delayMs`, in place of any earlier deadline. */
  set(key: string, delayMs: number): void {
    if (!this.#running) return;
    this.#forgetFailure(key);
    const atMs = this.#context.clock.monotonicMs() + delayMs;
    const entry = this.#entries.get(key);
    if (entry?.bucket && entry.bucket.atMs <= atMs + this.#options.resolutionMs) {
      entry.atMs = atMs;
      return;
    }
    this.delete(key);
    this.#entries.set(key, { atMs, bucket: this.#enter(key, atMs) });
  }

  delete(key: string): void {
    this.#forgetFailure(key);
    const bucket = this.#entries.get(key)?.bucket;
    this.#entries.delete(key);
    this.#due.delete(key);
    if (!bucket?.keys.delete(key) || bucket.keys.size > 0) return;
    bucket.timer.clear();
    this.#buckets.delete(bucket.atMs);
  }

  #forgetFailure(key: string): void {
    if (this.#failedKeys.delete(key) && this.#failedKeys.size === 0) this.#loop?.report();
  }

  #enter(key: string, deadlineMs: number): Bucket {
    const { clock } = this.#context;
    const { resolutionMs } = this.#options;
    const atMs = Math.ceil(deadlineMs / resolutionMs) * resolutionMs;
    let bucket = this.#buckets.get(atMs);
    if (!bucket) {
      const timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => this.#fire(atMs), BACKGROUND);
      this.#buckets.set(atMs, (bucket = { atMs, keys: new Set(), timer }));
    }
    bucket.keys.add(key);
    return bucket;
  }

  #fire(atMs: number): void {
    const keys = this.#buckets.get(atMs)?.keys ?? [];
    this.#buckets.delete(atMs);
    const nowMs = this.#context.clock.monotonicMs();
    for (const key of keys) {
      const entry = this.#entries.get(key) as Entry;
      entry.bucket = entry.atMs > nowMs ? this.#enter(key, entry.atMs) : undefined;
      if (!entry.bucket) this.#due.add(key);
    }
    this.#expireDue();
  }

  #expireDue(): void {
    while (this.#due.size > 0 && this.#calls.size < CONCURRENCY) {
      const batch = new Map<string, Entry | undefined>();
      for (const key of this.#due) {
        this.#due.delete(key);
        if (batch.set(key, this.#entries.get(key)).size === (this.#options.batchSize ?? 1)) break;
      }
      inBackground(this.#expire(batch));
    }
  }

  async #expire(batch: ReadonlyMap<string, Entry | undefined>): Promise<void> {
    const { action, expire } = this.#options;
    let failure: string | undefined;
    this.#calls.add(batch);
    try {
      await expire([...batch.keys()]);
    } catch (error) {
      failure = errorMessage(error);
      const level = this.#running && !this.#failing ? "warn" : "debug";
      this.#context.logger[level](`cannot ${action} yet, will retry: ${failure}`);
    }
    const failed = (this.#failing = failure !== undefined);
    this.#calls.delete(batch);
    for (const [key, entry] of batch) {
      // Set or deleted meanwhile.
      if (this.#entries.get(key) !== entry) continue;
      if (failed) this.set(key, RETRY_MS);
      else this.#entries.delete(key);
    }
    for (const key of batch.keys())
      if (failed && this.#entries.has(key)) this.#failedKeys.add(key);
      else this.#failedKeys.delete(key);
    if (failed && this.#running) this.#loop?.report(failure);
    if (this.#failedKeys.size === 0) this.#loop?.report();
    this.#expireDue();
  }
}

import type { Change, ReadView } from "@steppe/state";

/** The key that `pace.intervalMs` queues. A loop that compares everything at once needs no other. */
export const TICK = "";

/** Work that runs only on the leader. A `LoopRunner` starts it, and starts it again after a restore. */
export interface LeaderLoop {
  /** Names the loop in the log and in the metrics. */
  readonly name: string;
  /** The loop starts only once this is true, which the runner checks after each log entry. */
  isNeeded?(): boolean;
  /** Rebuilds the loop's memory from the state. */
  start?(queue: LoopQueue): void;
  /** Forgets the loop's memory. */
  stop?(): void;
  /** Called inside the application of each log entry, so it only takes notes and queues keys. */
  observe?(changes: readonly Change[], queue: LoopQueue, index: number): void;
}

/** A loop without timers of its own: it queues keys, and the runner calls `reconcile` with them. */
export interface Reconciler extends LeaderLoop {
  readonly pace: Pace;
  readonly fullPass?: FullPass;
  /**
   * Compares what is wanted with the state, and takes the next step. No two runs have the same key at once. If it
   * throws, the keys run again after a back-off.
   */
  reconcile(keys: readonly string[], run: LoopRun): Promise<unknown> | void;
}

export interface Pace {
  /** Keys that are queued within this time after the first run together. Default: 0. */
  readonly coalesceMs?: number;
  /** Queues `TICK` at this interval, for work that time triggers or that has to poll. */
  readonly intervalMs?: number;
  /** The most keys in one run. Default: 1. */
  readonly batchSize?: number;
  /** The most runs at once. Default: 1. */
  readonly concurrency?: number;
  /** The bounds of the back-off. Default: from half a second to 5 seconds, or to `intervalMs` if that is longer. */
  readonly retry?: { readonly minMs: number; readonly maxMs: number };
}

/**
 * Finds work that no event has queued, at the start and then periodically. It only reads. A result of `reconcile` could
 * not serve instead: by then the loop's own write has queued the key, which looks like a race with an event.
 */
export interface FullPass {
  /** The keys to check. It yields undefined for a row that it skips, so that a time slice can end there. */
  keys(view: ReadView): Iterable<string | undefined>;
  /** Whether a key that is neither queued nor running has work in the live state. A generator runs in time slices. */
  hasWork(key: string): boolean | Generator<void, boolean>;
}

export interface LoopQueue {
  /** Aborts when the loop stops. Undefined while it is stopped. */
  readonly signal: AbortSignal | undefined;
  /** Queues a key to run after `delayMs`, by default with the current coalescing window. The earliest time wins. */
  enqueue(key: string, delayMs?: number): void;
  /** Whether the key is queued, waits for a retry, or is running. */
  has(key: string): boolean;
  /** Records a run that the loop has timed itself, as `Deadlines` does, with its error if it failed. */
  report(error?: string): void;
}

export interface LoopRun extends Pick<LoopQueue, "enqueue"> {
  /** Aborts at the end of leadership and at a restore. After the abort, `enqueue` and `fail` do nothing. */
  readonly signal: AbortSignal;
  /** Fails some of the run's keys, so that the others need not run again with them. */
  fail(keys: readonly string[], error: unknown): void;
}

export interface LoopStatus {
  readonly name: string;
  /** When the last run or full pass ended, in milliseconds since the Unix epoch. */
  readonly lastRunMs: number | undefined;
  /** The newest error, until everything that failed has succeeded. */
  readonly lastError: string | undefined;
  readonly failures: number;
  /** How often a periodic full pass has found work that nothing had queued. */
  readonly repairs: number;
  readonly lastRepairedKey: string | undefined;
}

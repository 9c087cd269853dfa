import { BACKGROUND, type Clock, NS_PER_MS, type Timer, WALL_CLOCK_CHECK_MS } from "@steppe/shared";
import { jobKeyOf } from "@steppe/state";
import { type Evaluation, JobType } from "@steppe/structs";

import { ReadyQueue } from "./ready-queue.js";
import { SystemJobsFirst } from "./system-jobs-first.js";

/** The kinds of jobs that are scheduled, as `enabled_schedulers` names them, in alphabetical order. */
export const SCHEDULER_KINDS: readonly string[] = Object.values(JobType).sort();

/** How many times an evaluation is delivered before it is marked as failed. */
export const DELIVERY_LIMIT = 3;
const FIRST_RETRY_DELAY_MS = 1000;
const RETRY_DELAY_MS = 20_000;

interface Entry {
  readonly evaluation: Evaluation;
  deliveries: number;
  hasWaited?: boolean;
}

interface Delayed {
  readonly entry: Entry;
  /** By the wall clock. */
  readonly atMs: number;
  /** By the monotonic clock: the limit in case the wall clock is wrong, or was when `atMs` was computed. */
  readonly latestMs: number;
}

/** The evaluations of one job. Only `current` can be ready or in progress; the others wait for it. */
interface JobQueue {
  current: Entry;
  readonly waiting: Entry[];
}

export type NackOutcome = "retried" | "exhausted";

/**
 * Queues pending evaluations in the order of `ReadyQueue`, and never delivers two of the same job at once. Of those
 * that arrive while their job is being evaluated, only the newest runs: it sees all that the others would have seen.
 *
 * - `enqueue`: an evaluation is delayed until its wait time, then waits for the job's current one, then is ready.
 * - `take`: it is unacknowledged until `ack` or `nack`.
 * - `ack`: it is complete or blocked. `BlockedEvaluations` enqueues a blocked one again when there is capacity.
 * - `nack`: it is ready again after a delay, or fails after DELIVERY_LIMIT deliveries.
 */
export class EvaluationBroker {
  readonly #clock: Clock;
  readonly #onReady: () => void;
  #ready = new ReadyQueue<Entry>();
  readonly #jobs = new Map<string, JobQueue>();
  readonly #known = new Set<string>();
  readonly #delayed = new Map<string, Delayed>();
  #timer: Timer | undefined;
  /** Evaluations that would be ready if their scheduler were enabled. */
  #held: Entry[] = [];
  #heldKinds: ReadonlySet<string> = new Set();
  readonly #systemFirst = new SystemJobsFirst<Entry>();
  #paused = false;

  /** `onReady` is called whenever there is something to take. */
  constructor(clock: Clock, onReady: () => void) {
    this.#clock = clock;
    this.#onReady = onReady;
  }

  get readyCount(): number {
    return this.#ready.size;
  }

  /** Ready, waiting, delayed and unacknowledged evaluations together. */
  get size(): number {
    return this.#known.size;
  }

  has(evalID: string): boolean {
    return this.#known.has(evalID);
  }

  /** Nomad's broker metrics. `pending` wait for other evaluations or a disabled scheduler; `waiting` are delayed. */
  counts(): { ready: number; unacked: number; pending: number; waiting: number } {
    const waiting = this.#delayed.size;
    let pending = this.#held.length + this.#systemFirst.heldCount;
    for (const queue of this.#jobs.values()) pending += queue.waiting.length;
    const ready = this.#ready.size;
    return { ready, unacked: this.size - ready - pending - waiting, pending, waiting };
  }

  /** The same for one type of job. */
  countsOf(kind: string): { ready: number; unacked: number } {
    const isOfKind = ({ evaluation }: Entry): boolean => evaluation.Type === kind;
    const ready = this.#ready.entries().filter(isOfKind).length;
    let current = 0;
    for (const { current: entry } of this.#jobs.values())
      if (isOfKind(entry) && !this.#delayed.has(entry.evaluation.ID)) current++;
    return { ready, unacked: current - ready - this.#held.filter(isOfKind).length };
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Pausing drops all evaluations and ignores new ones. After resuming, the caller must refill it from the state. */
  setPaused(paused: boolean): void {
    this.#paused = paused;
    if (paused) this.clear();
  }

  /** The job types whose schedulers are enabled. */
  get kinds(): readonly string[] {
    return SCHEDULER_KINDS.filter((kind) => !this.#heldKinds.has(kind));
  }

  /** Delivers only evaluations of these job types. Others are held until their type is enabled again. */
  setKinds(kinds: readonly string[]): void {
    this.#heldKinds = new Set(SCHEDULER_KINDS.filter((kind) => !kinds.includes(kind)));
    const entries = [...this.#held, ...this.#systemFirst.clear(), ...this.#ready.entries()];
    this.#held = [];
    this.#ready = new ReadyQueue();
    for (const entry of entries) this.#push(entry);
  }

  /** Adds an evaluation, unless it is already queued. One with a wait time becomes ready when that has passed. */
  enqueue(evaluation: Evaluation): void {
    if (this.#paused || this.#known.has(evaluation.ID)) return;
    this.#known.add(evaluation.ID);
    const dueMs = dueTimeMs(evaluation, this.#clock.nowMs());
    const entry: Entry = { evaluation, deliveries: 0 };
    if (dueMs > this.#clock.nowMs()) this.#delay(entry, dueMs, intendedWaitMs(evaluation, dueMs));
    else this.#admit(entry);
  }

  /** Forgets an evaluation whose wait time has not come. One that waits for a retry still holds its job's queue. */
  dropDelayed(evalID: string): void {
    if (this.#delayed.get(evalID)?.entry.deliveries !== 0) return;
    this.#delayed.delete(evalID);
    this.#known.delete(evalID);
  }

  /** Delivers up to `limit` evaluations. The caller must `ack`, `nack` or `requeue` each. */
  take(limit: number): Evaluation[] {
    const taken: Evaluation[] = [];
    while (taken.length < limit) {
      const entry = this.#ready.shift();
      if (!entry) break;
      if (this.#systemFirst.hold(entry)) continue;
      entry.deliveries++;
      taken.push(entry.evaluation);
    }
    return taken;
  }

  /** Completes an evaluation. Returns the superseded evaluations of its job, which the caller must cancel. */
  ack(evaluation: Evaluation): Evaluation[] {
    this.#known.delete(evaluation.ID);
    const key = keyOf(evaluation);
    const queue = this.#jobs.get(key);
    if (queue?.current.evaluation.ID !== evaluation.ID) return [];
    this.#jobs.delete(key);
    for (const entry of this.#systemFirst.finish(evaluation, queue.waiting.length === 0)) this.#push(entry);
    if (queue.waiting.length === 0) return [];
    queue.waiting.sort((a, b) => a.evaluation.CreateIndex - b.evaluation.CreateIndex);
    const newest = queue.waiting.pop() as Entry;
    for (const { evaluation: superseded } of queue.waiting) this.#known.delete(superseded.ID);
    this.#admit(newest);
    return queue.waiting.map((entry) => entry.evaluation);
  }

  /** Retries an evaluation after a delay, unless it has reached the delivery limit. */
  nack(evaluation: Evaluation): NackOutcome {
    const queue = this.#jobs.get(keyOf(evaluation));
    if (queue?.current.evaluation.ID !== evaluation.ID) return "retried";
    for (const entry of this.#systemFirst.finish(evaluation, true)) this.#push(entry);
    if (queue.current.deliveries >= DELIVERY_LIMIT) return "exhausted";
    const delayMs = queue.current.deliveries === 1 ? FIRST_RETRY_DELAY_MS : RETRY_DELAY_MS;
    this.#delay(queue.current, this.#clock.nowMs() + delayMs, delayMs);
    return "retried";
  }

  /** Makes an evaluation ready again at once, to run on newer state. This does not count as a failed delivery. */
  requeue(evaluation: Evaluation): void {
    const entry = this.#jobs.get(keyOf(evaluation))?.current;
    if (entry?.evaluation.ID !== evaluation.ID) return;
    entry.deliveries = 0;
    this.#push(entry);
  }

  clear(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#ready = new ReadyQueue();
    this.#held = [];
    this.#systemFirst.clear();
    this.#jobs.clear();
    this.#known.clear();
    this.#delayed.clear();
  }

  #admit(entry: Entry): void {
    const key = keyOf(entry.evaluation);
    const queue = this.#jobs.get(key);
    // A job whose evaluation awaits a retry, or whose scheduler is disabled, must hold up no other.
    const canRun =
      !this.#heldKinds.has(entry.evaluation.Type) && !this.#delayed.has(queue?.current.evaluation.ID ?? "");
    if (canRun) this.#systemFirst.note(entry.evaluation);
    if (queue) queue.waiting.push(entry);
    else {
      this.#jobs.set(key, { current: entry, waiting: [] });
      this.#push(entry);
    }
  }

  #push(entry: Entry): void {
    if (this.#heldKinds.has(entry.evaluation.Type)) {
      this.#held.push(entry);
      return;
    }
    this.#ready.push(entry);
    this.#onReady();
  }

  #delay(entry: Entry, atMs: number, waitMs: number): void {
    // With some slack, so that the wall clock decides unless it is clearly wrong.
    const latestMs = this.#clock.monotonicMs() + waitMs + WALL_CLOCK_CHECK_MS;
    this.#delayed.set(entry.evaluation.ID, { entry, atMs, latestMs });
    this.#schedule();
  }

  /** How long a delayed evaluation still has to wait, as of now. */
  #remaining(): (delayed: Delayed) => number {
    const [nowMs, monotonicMs] = [this.#clock.nowMs(), this.#clock.monotonicMs()];
    return ({ atMs, latestMs }) => Math.min(atMs - nowMs, latestMs - monotonicMs);
  }

  /** A single timer serves all delayed evaluations. */
  #schedule(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    if (this.#delayed.size === 0) return;
    const remainingMs = this.#remaining();
    let delayMs = WALL_CLOCK_CHECK_MS;
    for (const delayed of this.#delayed.values()) delayMs = Math.min(delayMs, remainingMs(delayed));
    this.#timer = this.#clock.after(Math.max(delayMs, 0), () => this.#release(), BACKGROUND);
  }

  #release(): void {
    const remainingMs = this.#remaining();
    for (const [id, delayed] of [...this.#delayed]) {
      if (remainingMs(delayed) > 0) continue;
      const { entry } = delayed;
      this.#delayed.delete(id);
      // A nacked evaluation is still its job's current one.
      if (this.#jobs.get(keyOf(entry.evaluation))?.current === entry) this.#push(entry);
      else this.#admit(entry);
    }
    this.#schedule();
  }
}

export function keyOf(evaluation: Evaluation): string {
  return jobKeyOf(evaluation);
}

/** The whole wait, by the clock that created the evaluation. */
function intendedWaitMs({ CreateTime }: Evaluation, dueMs: number): number {
  return dueMs > CreateTime / NS_PER_MS ? dueMs - CreateTime / NS_PER_MS : Infinity;
}

/** When an evaluation may run: `WaitUntil`, or `Wait` (ns) after now. */
function dueTimeMs(evaluation: Evaluation, nowMs: number): number {
  const untilMs = evaluation.WaitUntil ? Date.parse(evaluation.WaitUntil) : NaN;
  if (!Number.isNaN(untilMs)) return untilMs;
  return evaluation.Wait ? nowMs + evaluation.Wait / NS_PER_MS : nowMs;
}

import { type Clock, type Timer, WALL_CLOCK_CHECK_MS } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import type { Evaluation } from "@steppe/structs";

import { SCHEDULER_KINDS } from "./scheduler-kinds.js";

/** How often an evaluation is handed out before it is given up. */
export const DELIVERY_LIMIT = 3;
const FIRST_RETRY_DELAY_MS = 1000;
const RETRY_DELAY_MS = 20_000;

interface Entry {
  readonly evaluation: Evaluation;
  deliveries: number;
}

interface Delayed {
  readonly entry: Entry;
  /** By the wall clock. */
  readonly atMs: number;
  /** By the monotonic clock: the limit in case the wall clock is wrong, or was when `atMs` was computed. */
  readonly latestMs: number;
}

/** The evaluations of one job: at most one is ready or handed out, the others wait for it. */
interface JobQueue {
  current: Entry;
  readonly waiting: Entry[];
}

/** What came of giving an evaluation back. */
export type NackOutcome = "retried" | "exhausted";

/**
 * Which evaluation is next: by priority, then by age; never two of one job at a time. Those that come while one of their job is at work
 * wait for it, and then only the newest of them runs: it sees all that the others would have seen.
 *
 *     delayed ──its time──▶ waiting ──the job's last one is done──▶ ready ──take──▶ handed out ──ack──▶ complete, or blocked
 *                                                                    ▲                  │
 *                                                                    └── after a delay ─┴─ nack: failed after DELIVERY_LIMIT
 *
 * One that is blocked is in `BlockedEvaluations`, and comes back as pending when there is room.
 */
export class EvaluationBroker {
  readonly #clock: Clock;
  readonly #onReady: () => void;
  /** By priority; within one, in order of arrival. */
  readonly #ready = new Map<number, Entry[]>();
  readonly #heads = new Map<number, number>();
  readonly #jobs = new Map<string, JobQueue>();
  readonly #known = new Set<string>();
  readonly #delayed = new Map<string, Delayed>();
  #timer: Timer | undefined;
  /** What would be ready but for its kind, which is not handed out. */
  #held: Entry[] = [];
  #heldKinds: ReadonlySet<string> = new Set();
  #readyCount = 0;
  #paused = false;

  /** `onReady` is called whenever there is something to take. */
  constructor(clock: Clock, onReady: () => void) {
    this.#clock = clock;
    this.#onReady = onReady;
  }

  get readyCount(): number {
    return this.#readyCount;
  }

  /** Ready, waiting, delayed and handed out. */
  get size(): number {
    return this.#known.size;
  }

  /** How many are ready, handed out, waiting for another of their job or for their kind, and waiting for their time. */
  counts(): { ready: number; unacked: number; pending: number; waiting: number } {
    const waiting = this.#delayed.size;
    let pending = this.#held.length;
    for (const queue of this.#jobs.values()) pending += queue.waiting.length;
    return { ready: this.#readyCount, unacked: this.size - this.#readyCount - pending - waiting, pending, waiting };
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** While it is paused it forgets what it has and takes nothing in: afterwards it is to be filled from the state. */
  setPaused(paused: boolean): void {
    this.#paused = paused;
    if (paused) this.clear();
  }

  /** The kinds of jobs whose evaluations are handed out. */
  get kinds(): readonly string[] {
    return SCHEDULER_KINDS.filter((kind) => !this.#heldKinds.has(kind));
  }

  /** Hands out evaluations of jobs of these kinds only; those of others wait until theirs is among them again. */
  setKinds(kinds: readonly string[]): void {
    this.#heldKinds = new Set(SCHEDULER_KINDS.filter((kind) => !kinds.includes(kind)));
    const ready = [...this.#ready].flatMap(([priority, queue]) => queue.slice(this.#heads.get(priority) ?? 0));
    const entries = [...this.#held, ...ready];
    this.#held = [];
    this.#forgetReady();
    for (const entry of entries) this.#push(entry);
  }

  /** Takes an evaluation in, unless it is here already. One with a time to wait for comes up when it is due. */
  enqueue(evaluation: Evaluation): void {
    if (this.#paused || this.#known.has(evaluation.ID)) return;
    this.#known.add(evaluation.ID);
    const dueMs = dueTimeMs(evaluation, this.#clock.nowMs());
    const entry: Entry = { evaluation, deliveries: 0 };
    if (dueMs > this.#clock.nowMs()) this.#delay(entry, dueMs, intendedWaitMs(evaluation, dueMs));
    else this.#admit(entry);
  }

  /** Hands out up to `limit` evaluations, each until `ack` or `nack`. */
  take(limit: number): Evaluation[] {
    const taken: Evaluation[] = [];
    for (const priority of [...this.#ready.keys()].sort((a, b) => b - a)) {
      const queue = this.#ready.get(priority) as Entry[];
      let head = this.#heads.get(priority) ?? 0;
      for (; head < queue.length && taken.length < limit; head++) {
        const entry = queue[head] as Entry;
        entry.deliveries++;
        taken.push(entry.evaluation);
      }
      if (head === queue.length) {
        this.#ready.delete(priority);
        this.#heads.delete(priority);
      } else this.#heads.set(priority, head);
      if (taken.length === limit) break;
    }
    this.#readyCount -= taken.length;
    return taken;
  }

  /** The evaluation is done. Returns those of its job that are superseded: they are to be canceled. */
  ack(evaluation: Evaluation): Evaluation[] {
    this.#known.delete(evaluation.ID);
    const key = keyOf(evaluation);
    const queue = this.#jobs.get(key);
    if (queue?.current.evaluation.ID !== evaluation.ID) return [];
    this.#jobs.delete(key);
    if (queue.waiting.length === 0) return [];
    queue.waiting.sort((a, b) => a.evaluation.CreateIndex - b.evaluation.CreateIndex);
    const newest = queue.waiting.pop() as Entry;
    for (const { evaluation: superseded } of queue.waiting) this.#known.delete(superseded.ID);
    this.#admit(newest);
    return queue.waiting.map((entry) => entry.evaluation);
  }

  /** Gives an evaluation back: it comes up again after a pause, or not at all when it was handed out too often. */
  nack(evaluation: Evaluation): NackOutcome {
    const queue = this.#jobs.get(keyOf(evaluation));
    if (queue?.current.evaluation.ID !== evaluation.ID) return "retried";
    if (queue.current.deliveries >= DELIVERY_LIMIT) return "exhausted";
    const delayMs = queue.current.deliveries === 1 ? FIRST_RETRY_DELAY_MS : RETRY_DELAY_MS;
    this.#delay(queue.current, this.#clock.nowMs() + delayMs, delayMs);
    return "retried";
  }

  /** Gives an evaluation back to be taken again at once, on newer state; that is no failure. */
  requeue(evaluation: Evaluation): void {
    const entry = this.#jobs.get(keyOf(evaluation))?.current;
    if (entry?.evaluation.ID !== evaluation.ID) return;
    entry.deliveries = 0;
    this.#push(entry);
  }

  /** Forgets everything. */
  clear(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#forgetReady();
    this.#held = [];
    this.#jobs.clear();
    this.#known.clear();
    this.#delayed.clear();
  }

  #forgetReady(): void {
    this.#ready.clear();
    this.#heads.clear();
    this.#readyCount = 0;
  }

  #admit(entry: Entry): void {
    const key = keyOf(entry.evaluation);
    const queue = this.#jobs.get(key);
    if (queue) queue.waiting.push(entry);
    else {
      this.#jobs.set(key, { current: entry, waiting: [] });
      this.#push(entry);
    }
  }

  #push(entry: Entry): void {
    const { Priority: priority, Type } = entry.evaluation;
    if (this.#heldKinds.has(Type)) return void this.#held.push(entry);
    const queue = this.#ready.get(priority);
    if (queue) queue.push(entry);
    else this.#ready.set(priority, [entry]);
    this.#readyCount++;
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

  /** One timer, for the earliest. */
  #schedule(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    if (this.#delayed.size === 0) return;
    const remainingMs = this.#remaining();
    let delayMs = WALL_CLOCK_CHECK_MS;
    for (const delayed of this.#delayed.values()) delayMs = Math.min(delayMs, remainingMs(delayed));
    this.#timer = this.#clock.after(Math.max(delayMs, 0), () => this.#release(), true);
  }

  #release(): void {
    const remainingMs = this.#remaining();
    for (const [id, delayed] of [...this.#delayed]) {
      if (remainingMs(delayed) > 0) continue;
      const { entry } = delayed;
      this.#delayed.delete(id);
      // One that was handed out before still holds its job's place.
      if (this.#jobs.get(keyOf(entry.evaluation))?.current === entry) this.#push(entry);
      else this.#admit(entry);
    }
    this.#schedule();
  }
}

function keyOf(evaluation: Evaluation): string {
  return jobKey(evaluation.Namespace, evaluation.JobID);
}

/** The whole wait, by the clock that created the evaluation. */
function intendedWaitMs({ CreateTime }: Evaluation, dueMs: number): number {
  return dueMs > CreateTime / 1e6 ? dueMs - CreateTime / 1e6 : Infinity;
}

/** When an evaluation may run: `WaitUntil`, or `Wait` (ns) after now. */
function dueTimeMs(evaluation: Evaluation, nowMs: number): number {
  const untilMs = evaluation.WaitUntil ? Date.parse(evaluation.WaitUntil) : NaN;
  if (!Number.isNaN(untilMs)) return untilMs;
  return evaluation.Wait ? nowMs + evaluation.Wait / 1e6 : nowMs;
}

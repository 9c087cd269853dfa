import { EventLoopSlices, inBackground, Mutex, pause } from "@steppe/shared";
import type { Change } from "@steppe/state";

import { KeyQueue } from "./key-queue.js";
import type { LeaderContext } from "./leader-context.js";
import type { LeaderLoop, LoopStatus } from "./leader-loop.js";

const FULL_PASS_INTERVAL_MS = 60_000;

type RunnerContext = Pick<LeaderContext, "state" | "clock" | "random" | "logger">;

export interface RunnerOptions {
  /** The time from the end of one full pass to the start of the next. */
  readonly fullPassIntervalMs?: number | undefined;
  /** Called after a restore, to stop and start the runner together with other things. */
  readonly restart?: () => void;
}

/** Runs leader loops: it passes the applied entries to them, and owns their timers, retries and full passes. */
export class LoopRunner {
  readonly #context: RunnerContext;
  readonly #options: RunnerOptions;
  /** In the order of start and notification. */
  readonly #queues = new Map<LeaderLoop, KeyQueue>();
  /** Full passes run one at a time, so that together they take one time slice of an event-loop iteration. */
  readonly #passes = new Mutex();
  readonly #slices: EventLoopSlices;
  #stops: (() => void)[] = [];

  constructor(context: RunnerContext, loops: readonly LeaderLoop[], options: RunnerOptions = {}) {
    this.#context = context;
    this.#options = options;
    this.#slices = new EventLoopSlices(context.clock);
    this.add(loops);
  }

  get running(): boolean {
    return this.#stops.length > 0;
  }

  add(loops: readonly LeaderLoop[]): void {
    for (const loop of loops) this.#queues.set(loop, new KeyQueue(this.#context, loop));
    if (this.running) for (const queue of this.#queues.values()) this.#startIfNeeded(queue);
  }

  start(): void {
    if (this.running) return;
    const { state } = this.#context;
    const abort = new AbortController();
    this.#stops = [
      () => abort.abort(),
      state.subscribe((changes, index) => this.#observe(changes, index)),
      state.onRestore(this.#options.restart ?? (() => this.#restart())),
    ];
    for (const queue of this.#queues.values()) this.#startIfNeeded(queue);
    inBackground(this.#repeatFullPasses(abort.signal));
  }

  stop(): void {
    for (const stop of this.#stops.splice(0)) stop();
    for (const queue of this.#queues.values()) queue.stop();
  }

  /** The counters continue across terms. */
  status(): LoopStatus[] {
    return [...this.#queues.values()].map((queue) => queue.status());
  }

  has(loop: LeaderLoop, key: string): boolean {
    return this.#queues.get(loop)?.has(key) === true;
  }

  #restart(): void {
    this.stop();
    this.start();
  }

  #startIfNeeded(queue: KeyQueue): void {
    if (queue.signal !== undefined || queue.loop.isNeeded?.() === false) return;
    queue.start();
    inBackground(this.#fullPass(queue, false));
  }

  #observe(changes: readonly Change[], index: number): void {
    for (const queue of this.#queues.values()) {
      if (queue.signal === undefined) this.#startIfNeeded(queue);
      else queue.loop.observe?.(changes, queue, index);
    }
  }

  async #repeatFullPasses(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await pause(this.#context.clock, this.#options.fullPassIntervalMs ?? FULL_PASS_INTERVAL_MS, signal);
      for (const queue of this.#queues.values()) if (!signal.aborted) await this.#fullPass(queue, true);
    }
  }

  /** The first pass after a start finds what the last leader has left, which `counts` as no repair. */
  async #fullPass(queue: KeyQueue, counts: boolean): Promise<void> {
    const { signal } = queue;
    if (signal === undefined || queue.loop.fullPass === undefined) return;
    await this.#passes.run(() =>
      signal.aborted ? undefined : this.#slices.run(queue.fullPass(this.#context.state.snapshotView(), counts)),
    );
  }
}

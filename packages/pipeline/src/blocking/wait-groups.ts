import { BACKGROUND, type Clock, errorMessage, EventLoopSlices, systemClock } from "@steppe/shared";
import { type ReadView, type StateStore, tracked } from "@steppe/state";

import { httpErrors } from "../errors.js";

/** The number of waiters that are resolved per event-loop iteration: about 2 ms of work. */
const WAKES_PER_ITERATION = 128;

/** The part of a read's result that decides whether to keep blocking. */
interface IndexedResult {
  readonly index: number;
  /** If set, this decides instead of the index whether the waiters are resolved. */
  readonly hasChanges?: boolean;
}

interface Waiter<F> {
  readonly minIndex: number;
  /** Resolves the waiter. `outcome` is a function, because the evaluation may throw. */
  readonly settle: (outcome: () => F) => void;
}

/** The waiters of equal requests. They differ only in their index. */
interface Group<F> {
  readonly key: string;
  readonly evaluate: (view: ReadView) => F;
  readonly waiters: Set<Waiter<F>>;
  /** The result of the last evaluation. It is valid until `woken` is set. */
  found: F;
  unwatch: () => void;
  woken: boolean;
  /** Set if a restore has replaced the state. All waiters are then resolved, whatever their index. */
  abandoned: boolean;
}

export interface WaitOptions<F> {
  /** Equal for requests with equal responses. */
  readonly key: string;
  /** The wait ends when the result's index exceeds this. */
  readonly minIndex: number;
  readonly timeoutMs: number;
  readonly evaluate: (view: ReadView) => F;
  readonly signal: AbortSignal | undefined;
}

/**
 * Blocking queries. Equal requests share one watch and, when it fires, one evaluation, so five thousand watchers of a
 * key cost as much as one. The evaluation is deferred to the end of the event-loop iteration, so that a batch of log
 * entries triggers it only once, outside the write path.
 */
export class WaitGroups<F extends IndexedResult> {
  readonly #state: StateStore;
  readonly #clock: Clock;
  readonly #groups = new Map<string, Group<F>>();
  readonly #woken = new Set<Group<F>>();
  readonly #deliveries: { readonly waiter: Waiter<F>; readonly outcome: () => F }[] = [];
  /** For each waiter whose time is up, the function that resolves it with the current result. */
  readonly #expired = new Set<() => void>();
  readonly #slices = new EventLoopSlices(systemClock);
  #scheduled = false;

  constructor(state: StateStore, clock: Clock) {
    this.#state = state;
    this.#clock = clock;
  }

  /** The number of waiters. */
  get size(): number {
    let count = 0;
    for (const group of this.#groups.values()) count += group.waiters.size;
    return count;
  }

  /**
   * Returns the first result with an index above `minIndex`, synchronously if there is one now. On timeout, it returns
   * the current result.
   * @throws `canceled` when the signal is aborted
   */
  wait(options: WaitOptions<F>): F | Promise<F> {
    const group = this.#groups.get(options.key);
    if (group !== undefined && !group.woken) {
      if (isNewer(group.found, options.minIndex)) return group.found;
      return this.#join(group, options);
    }
    const view = tracked(this.#state);
    const found = options.evaluate(view);
    if (isNewer(found, options.minIndex)) return found;
    return this.#join(group ?? this.#open(options, found, view.watchKeys), options);
  }

  #open(options: WaitOptions<F>, found: F, watchKeys: Set<string>): Group<F> {
    const { key, evaluate } = options;
    const group: Group<F> = {
      key,
      evaluate,
      waiters: new Set(),
      found,
      unwatch: () => undefined,
      woken: false,
      abandoned: false,
    };
    this.#groups.set(key, group);
    this.#watch(group, watchKeys);
    return group;
  }

  #watch(group: Group<F>, watchKeys: Set<string>): void {
    group.woken = false;
    group.abandoned = false;
    group.unwatch = this.#state.watch(watchKeys, (abandoned) => {
      group.woken = true;
      group.abandoned ||= abandoned === true;
      this.#woken.add(group);
      this.#schedule();
    });
  }

  #join(group: Group<F>, options: WaitOptions<F>): Promise<F> {
    const { signal, minIndex, timeoutMs } = options;
    return new Promise((resolve, reject) => {
      const settle = (outcome: () => F): void => {
        timer.clear();
        this.#expired.delete(expire);
        group.waiters.delete(waiter);
        this.#closeIfEmpty(group);
        try {
          resolve(outcome());
        } catch (error) {
          reject(error instanceof Error ? error : new Error(errorMessage(error)));
        }
      };
      const cancel = (): void => settle(throwCanceled);
      const waiter: Waiter<F> = { minIndex, settle };
      const expire = (): void => settle(() => options.evaluate(this.#state));
      const onTimeout = (): void => {
        this.#expired.add(expire);
        this.#schedule();
      };
      const timer = this.#clock.after(timeoutMs, onTimeout, BACKGROUND);
      group.waiters.add(waiter);
      if (signal?.aborted === true) return cancel();
      // The listener is not removed, because the signal belongs to this request and is collected with it.
      signal?.addEventListener("abort", cancel, { once: true });
    });
  }

  #closeIfEmpty(group: Group<F>): void {
    if (group.waiters.size > 0 || this.#groups.get(group.key) !== group) return;
    group.unwatch();
    this.#groups.delete(group.key);
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    systemClock.immediate(() => this.#flush());
  }

  #flush(): void {
    this.#scheduled = false;
    // Each node agent has a group of its own, so a system job wakes thousands.
    this.#slices.begin();
    for (const group of this.#woken) {
      this.#woken.delete(group);
      if (this.#groups.get(group.key) === group) this.#evaluate(group);
      if (this.#slices.isOver()) break;
    }
    for (const { waiter, outcome } of this.#deliveries.splice(0, WAKES_PER_ITERATION)) waiter.settle(outcome);
    // The longer an iteration of the event loop takes, the more queries expire in it, which must not prolong the next.
    if (this.#expired.size > 0) this.#slices.begin();
    for (const expire of this.#expired) {
      expire();
      if (this.#slices.isOver()) break;
    }
    if (this.#deliveries.length + this.#woken.size + this.#expired.size > 0) this.#schedule();
  }

  /** Evaluates a group's read again. Waiters with an older index are resolved, and the others keep waiting. */
  #evaluate(group: Group<F>): void {
    const { abandoned } = group;
    const view = tracked(this.#state);
    let outcome: () => F;
    let found: F | undefined;
    try {
      const result = (found = group.found = group.evaluate(view));
      outcome = () => result;
    } catch (error) {
      outcome = () => {
        throw error;
      };
    }
    const staying: Waiter<F>[] = [];
    for (const waiter of group.waiters) {
      if (abandoned || found === undefined || isNewer(found, waiter.minIndex))
        this.#deliveries.push({ waiter, outcome });
      else staying.push(waiter);
    }
    group.waiters.clear();
    for (const waiter of staying) group.waiters.add(waiter);
    if (staying.length > 0) this.#watch(group, view.watchKeys);
    else this.#groups.delete(group.key);
  }
}

const isNewer = (found: IndexedResult, minIndex: number): boolean => found.hasChanges ?? found.index > minIndex;

function throwCanceled(): never {
  throw httpErrors.canceled();
}

// A service with one copy has no instance for some seconds in each of its releases, and after a reboot of its machine.
// Its clients would restart with an empty address, and then again, one at a time, long after the service is back.
import type { Clock } from "@steppe/shared";
import { type TemplateFunction, textOf } from "@steppe/template";

const KEPT_MS = 30_000;
/** The task's record has at most this many queries of a template. */
const RECORDED_MAX = 100;
const LISTING_FUNCTIONS = ["nomadService", "service", "connect"];

type Functions = Readonly<Record<string, TemplateFunction>>;

interface Listing {
  readonly instances: readonly unknown[];
  /** Set while the service has no instance. */
  keptUntilMs?: number;
}

/** The instances that one template has last listed, for each of its queries. */
export class RecentInstances {
  readonly #clock: Clock;
  #listings = new Map<string, Listing>();
  /** The queries for which the last rendering has got no instance. */
  readonly #emptyQueries = new Set<string>();
  /** The end of the wait for the instances of an earlier agent. Infinity once that is over. */
  #waitEndMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the functions that list instances, for one rendering. They call `onKept` if they give the last instances in
   * place of none. A query that the previous rendering has not made is forgotten.
   */
  beginRendering(functions: Functions, onKept: (query: string) => void): Functions {
    const before = this.#listings;
    const listings = (this.#listings = new Map<string, Listing>());
    this.#emptyQueries.clear();
    const list = (name: string, args: unknown[]): readonly unknown[] => {
      const [query, nowMs] = [[name, ...args.map(textOf)].join("\0"), this.#clock.monotonicMs()];
      const instances = functions[name]?.(...args) as readonly unknown[];
      if (instances.length > 0) listings.set(query, { instances });
      else this.#emptyQueries.add(query);
      const last = instances.length > 0 ? undefined : before.get(query);
      if (!last || (last.keptUntilMs ??= nowMs + KEPT_MS) <= nowMs) return instances;
      listings.set(query, last);
      onKept(query);
      return last.instances;
    };
    return Object.fromEntries(LISTING_FUNCTIONS.map((name) => [name, (...args) => list(name, args)]));
  }

  /** The queries for which the last rendering has listed instances. */
  get listedQueries(): string[] {
    return [...this.#listings.keys()].slice(0, RECORDED_MAX);
  }

  /**
   * Call this after each complete rendering. A new agent knows only for which queries the file has instances. If one of
   * those has none at first, the whole file has to stay as it is for a while.
   */
  awaitsEarlierInstances(recordedQueries: readonly string[]): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.#waitEndMs ??= nowMs + KEPT_MS;
    const isEmpty = recordedQueries.some((query) => this.#emptyQueries.has(query));
    if (!isEmpty || this.#waitEndMs <= nowMs) this.#waitEndMs = Infinity;
    return this.#waitEndMs < Infinity;
  }

  /** When the template has to be rendered again. Infinity if its file has no former instance. */
  get keptUntilMs(): number {
    // A rendering that lacks data does not end the wait.
    let firstMs =
      this.#waitEndMs !== undefined && this.#waitEndMs > this.#clock.monotonicMs() ? this.#waitEndMs : Infinity;
    for (const { keptUntilMs = Infinity } of this.#listings.values()) firstMs = Math.min(firstMs, keptUntilMs);
    return firstMs;
  }
}

// A service with one copy has no instance for some seconds in each of its releases, and after a reboot of its machine.
// Its clients would restart with an empty address, and then again, one at a time, long after the service is back.
import type { Clock } from "@steppe/shared";
import { type TemplateFunction, textOf } from "@steppe/template";

const KEPT_MS = 30_000;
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
    const list = (name: string, args: unknown[]): readonly unknown[] => {
      const [query, nowMs] = [[name, ...args.map(textOf)].join("\0"), this.#clock.monotonicMs()];
      const instances = functions[name]?.(...args) as readonly unknown[];
      if (instances.length > 0) listings.set(query, { instances });
      const last = instances.length > 0 ? undefined : before.get(query);
      if (!last || (last.keptUntilMs ??= nowMs + KEPT_MS) <= nowMs) return instances;
      listings.set(query, last);
      onKept(query);
      return last.instances;
    };
    return Object.fromEntries(LISTING_FUNCTIONS.map((name) => [name, (...args) => list(name, args)]));
  }

  /** When the template has to be rendered again. Infinity if it lists no former instance. */
  get keptUntilMs(): number {
    let firstMs = Infinity;
    for (const { keptUntilMs = Infinity } of this.#listings.values()) firstMs = Math.min(firstMs, keptUntilMs);
    return firstMs;
  }
}

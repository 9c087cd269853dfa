import type { ReadView } from "@steppe/state";
import {
  addAmounts,
  allocationAmounts,
  type Allocation,
  noAmounts,
  type QuotaAmounts,
  quotaExcess,
  type QuotaLimit,
  terminalStatus,
} from "@steppe/structs";

/**
 * The remaining quota of a namespace, adjusted as a plan places and stops allocations. The scheduler and the plan
 * applier both use it, so they agree.
 */
export class QuotaBudget {
  readonly #view: ReadView;
  readonly #limit: QuotaLimit;
  #used: QuotaAmounts;

  private constructor(
    view: ReadView,
    readonly name: string,
    limit: QuotaLimit,
  ) {
    this.#view = view;
    this.#limit = limit;
    this.#used = view.get("quotaUsages", name) ?? noAmounts();
  }

  /** Undefined if the namespace has no quota limit in the region. */
  static of(view: ReadView, namespace: string, region: string): QuotaBudget | undefined {
    const name = quotaOf(view, namespace);
    const limit = name && view.get("quotas", name)?.Limits.find(({ Region }) => Region === region);
    return limit ? new QuotaBudget(view, name, limit) : undefined;
  }

  /** One message for each dimension that `amounts` would exceed, after preempting the `freed` allocations. */
  excess(amounts: QuotaAmounts, freed: readonly Allocation[] = []): string[] {
    let used = this.#used;
    for (const alloc of freed) if (this.#counts(alloc)) used = addAmounts(used, allocationAmounts(alloc), -1);
    return quotaExcess(this.#limit, used, amounts);
  }

  take(amounts: QuotaAmounts): void {
    this.#used = addAmounts(this.#used, amounts);
  }

  /** Returns the resources of an existing allocation that the plan stops. */
  release(alloc: Allocation): void {
    if (this.#counts(alloc)) this.#used = addAmounts(this.#used, allocationAmounts(alloc), -1);
  }

  /** Undoes `release`. */
  retain(alloc: Allocation): void {
    if (this.#counts(alloc)) this.take(allocationAmounts(alloc));
  }

  #counts(alloc: Allocation): boolean {
    return !terminalStatus(alloc) && quotaOf(this.#view, alloc.Namespace) === this.name;
  }
}

/** The name of a namespace's quota; "" for none. */
export function quotaOf(view: Pick<ReadView, "get">, namespace: string): string {
  return view.get("namespaces", namespace)?.Quota ?? "";
}

import { addAmounts, allocationAmounts, noAmounts, type QuotaAmounts, terminalStatus } from "@steppe/structs";
import type { Allocation } from "../../schema/rows.js";

/** Sums of whole numbers up to this are exact in any order, for more allocations than a server can hold. */
const AMOUNT_MAX = 2 ** 28;

interface Usage {
  amounts: QuotaAmounts;
  allocations: number;
  /** How many of the allocations are left out of `amounts`, because they would make the sums inexact. */
  inexact: number;
}

const ifLive = (alloc: Allocation | undefined): Allocation | undefined =>
  alloc && !terminalStatus(alloc) ? alloc : undefined;

/** What the live allocations of each namespace hold, so that a quota is attached without reading them. */
export class UsageTally {
  private readonly byNamespace = new Map<string, Usage>();

  replace(before: Allocation | undefined, after: Allocation | undefined): void {
    const [held, holds] = [ifLive(before), ifLive(after)];
    if (held?.Namespace === holds?.Namespace && held?.AllocatedResources === holds?.AllocatedResources) return;
    if (held) this.add(held, -1);
    if (holds) this.add(holds, 1);
  }

  /** A rounded sum depends on the order of its terms, so it is taken from `all` allocations, as on older servers. */
  of(namespace: string, all: () => Iterable<Allocation>): QuotaAmounts {
    const { amounts = noAmounts(), inexact = 0 } = this.byNamespace.get(namespace) ?? {};
    if (inexact === 0) return { ...amounts };
    let total = noAmounts();
    for (const alloc of all())
      if (alloc.Namespace === namespace && ifLive(alloc)) total = addAmounts(total, allocationAmounts(alloc));
    return total;
  }

  private add(alloc: Allocation, times: number): void {
    const usage = this.byNamespace.get(alloc.Namespace) ?? { amounts: noAmounts(), allocations: 0, inexact: 0 };
    const amounts = exactAmounts(alloc);
    if (amounts) usage.amounts = addAmounts(usage.amounts, amounts, times);
    else usage.inexact += times;
    usage.allocations += times;
    if (usage.allocations === 0) this.byNamespace.delete(alloc.Namespace);
    else this.byNamespace.set(alloc.Namespace, usage);
  }
}

const isExact = (amount: number): boolean => Number.isInteger(amount) && Math.abs(amount) <= AMOUNT_MAX;

function exactAmounts(alloc: Allocation): QuotaAmounts | undefined {
  try {
    const amounts = allocationAmounts(alloc);
    const { CPU, Cores, MemoryMB, MemoryMaxMB, Ports = 0, Devices } = amounts;
    return [CPU, Cores, MemoryMB, MemoryMaxMB, Ports, ...Object.values(Devices)].every(isExact) ? amounts : undefined;
  } catch {
    // A row of an edited snapshot may lack its resources, which must not keep a server from loading its state.
    return undefined;
  }
}

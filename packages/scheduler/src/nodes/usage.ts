import type { ReadView } from "@steppe/state";
import type { Allocation, Node } from "@steppe/structs";
import { terminalStatus } from "@steppe/structs";
import type { QuotaBudget } from "./quotas.js";
import { allocationHolding, type Holding, NodeUsage } from "./resources.js";

/**
 * The usage of the nodes that an evaluation looks at: read once per node, then kept up to date with what the plan stops
 * and places. The cost of a placement therefore depends neither on the number of nodes nor of allocations.
 */
export class UsageMap {
  readonly #view: ReadView;
  readonly #budget: QuotaBudget | undefined;
  readonly #shared: UsageCache | undefined;
  /** Of nodes whose usage is this plan's own. */
  readonly #byNode = new Map<string, NodeUsage>();
  /** Nodes on which the plan stops something: what others share of them is not true here. */
  readonly #relieved = new Set<string>();
  readonly #stopped = new Set<string>();
  readonly #placed = new Map<string, Holding[]>();

  /** `shared` is read as long as the plan leaves a node as it is: most nodes that are looked at are not chosen. */
  constructor(view: ReadView, budget?: QuotaBudget, shared?: UsageCache) {
    this.#view = view;
    this.#shared = shared;
    this.#budget = budget;
  }

  /** For reading only. */
  of(node: Node): NodeUsage {
    const own = this.#byNode.get(node.ID);
    if (own) return own;
    const placed = this.#placed.get(node.ID);
    const isShared = !this.#relieved.has(node.ID) && this.#shared?.keeps(this.#view, node) === true;
    const shared = isShared ? this.#shared?.of(this.#view, node) : undefined;
    if (shared && !placed) return shared;
    const usage = shared?.copy() ?? new NodeUsage(node);
    for (const holding of (shared && placed) ?? this.holdingsOn(node)) usage.add(holding);
    this.#byNode.set(node.ID, usage);
    return usage;
  }

  /** What everything holds that is on a node, as the plan would leave it. */
  holdingsOn(node: Node): Holding[] {
    const holdings = [...(this.#placed.get(node.ID) ?? [])];
    for (const alloc of this.#view.byIndex("allocations", "byNode", node.ID)) {
      if (!terminalStatus(alloc) && !this.#stopped.has(alloc.ID)) holdings.push(allocationHolding(alloc));
    }
    return holdings;
  }

  /** Whether the plan stops an allocation. */
  stops(alloc: Allocation): boolean {
    return this.#stopped.has(alloc.ID);
  }

  /** Takes an allocation of the view out of account. False where it held nothing any more. */
  stop(alloc: Allocation): boolean {
    if (terminalStatus(alloc) || this.#stopped.has(alloc.ID)) return false;
    this.#stopped.add(alloc.ID);
    this.#relieved.add(alloc.NodeID);
    this.#budget?.release(alloc);
    this.#byNode.get(alloc.NodeID)?.remove(allocationHolding(alloc));
    return true;
  }

  /** Takes a stopped allocation back into account. */
  restore(alloc: Allocation): void {
    if (!this.#stopped.delete(alloc.ID)) return;
    this.#budget?.retain(alloc);
    this.#byNode.get(alloc.NodeID)?.add(allocationHolding(alloc));
  }

  place(node: Node, holding: Holding): void {
    this.#byNode.get(node.ID)?.add(holding);
    const placed = this.#placed.get(node.ID);
    if (placed) placed.push(holding);
    else this.#placed.set(node.ID, [holding]);
  }
}

interface CachedUsage {
  readonly usage: NodeUsage;
  /** Of the view that it was read from, or of the last change that it was told of. */
  index: number;
}

/**
 * What is in use on nodes, for all who look at them: reading the allocations of a node costs more than anything else about a
 * choice. By itself it serves one view at a time. Told of every change as it happens, it counts along, and serves whatever view shows the
 * nodes as they are now; who comes with an older one is given what that shows.
 */
export class UsageCache {
  readonly #byNode = new Map<string, CachedUsage>();
  /** When the allocations of each node last changed; undefined where nobody tells. */
  #changes: Map<string, number> | undefined;

  /** From now on `changed` is called for each allocation that an entry writes, before any view of that entry is taken. */
  follow(): void {
    this.#changes = new Map();
    this.#byNode.clear();
  }

  /** Nobody tells any more. */
  unfollow(): void {
    this.#changes = undefined;
    this.#byNode.clear();
  }

  changed(before: Allocation | undefined, after: Allocation | undefined, atIndex: number): void {
    const nodeID = (after ?? before)?.NodeID;
    if (nodeID === undefined || !this.#changes) return;
    const known = this.#byNode.get(nodeID);
    const current = known !== undefined && this.#changedAt(nodeID) <= known.index;
    this.#changes.set(nodeID, atIndex);
    if (!known) return;
    if (current && recount(known.usage, before, after)) known.index = atIndex;
    else this.#byNode.delete(nodeID);
  }

  /** For reading only, and not beyond the next turn of the event loop. */
  of(view: ReadView, node: Node): NodeUsage {
    const known = this.#byNode.get(node.ID);
    // A plan that is only tried may show another row of the node.
    if (known?.usage.node === node && this.#same(node.ID, known.index, view.index)) return known.usage;
    const usage = new NodeUsage(node);
    for (const alloc of view.byIndex("allocations", "byNode", node.ID))
      if (!terminalStatus(alloc)) usage.add(allocationHolding(alloc));
    if (this.keeps(view, node)) this.#byNode.set(node.ID, { usage, index: view.index });
    return usage;
  }

  /** False where the node has changed since the view. Nobody else needs that usage, so its reader must keep it. */
  keeps(view: ReadView, node: Node): boolean {
    return this.#changedAt(node.ID) <= view.index;
  }

  /** Whether two views show the same allocations of a node: nothing has changed since the older one. */
  #same(nodeID: string, one: number, other: number): boolean {
    return one === other || (this.#changes !== undefined && this.#changedAt(nodeID) <= Math.min(one, other));
  }

  #changedAt(nodeID: string): number {
    return this.#changes?.get(nodeID) ?? 0;
  }
}

/** Counts a change. False where that cannot be told from the change alone: two may hold a core or a device at a time. */
function recount(usage: NodeUsage, before: Allocation | undefined, after: Allocation | undefined): boolean {
  const gone = before && !terminalStatus(before) ? allocationHolding(before) : undefined;
  const come = after && !terminalStatus(after) ? allocationHolding(after) : undefined;
  if (gone === come) return true;
  if (gone && gone.cores.length + gone.devices.length > 0) return false;
  if (gone) usage.remove(gone);
  if (come) usage.add(come);
  return true;
}

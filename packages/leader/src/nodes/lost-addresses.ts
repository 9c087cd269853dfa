import type { Change, ReadView } from "@steppe/state";
import {
  type Allocation,
  comparableResources,
  EvalTrigger,
  JobType,
  NETWORK_ATTRIBUTES,
  type Node,
  nodeReady,
  terminalStatus,
} from "@steppe/structs";

import { moveAllocations } from "../allocations/move-allocations.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, Pace, Reconciler } from "../loops/leader-loop.js";

/**
 * Replaces the allocations whose ports are on an address that their node reports as lost. Batch work is left to finish.
 * So is all work on a node that could not take the replacements. A key is the ID of a node.
 */
export class LostAddresses implements Reconciler {
  readonly name = "lost-addresses";
  readonly pace: Pace = {};
  readonly fullPass: FullPass = { keys: reportingNodes, hasWork: (id) => this.#toReplace(id).length > 0 };
  readonly #context: LeaderContext;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) if (change.table === "nodes" && lostBy(change.after)) queue.enqueue(change.key);
  }

  async reconcile([id = ""]: readonly string[]): Promise<void> {
    const allocs = this.#toReplace(id);
    if (allocs.length === 0) return;
    await moveAllocations(this.#context, allocs, EvalTrigger.allocStop);
    this.#context.logger.info("replacing allocations whose node has lost their address", {
      node: id,
      count: allocs.length,
    });
  }

  #toReplace(id: string): Allocation[] {
    const { state } = this.#context;
    const node = state.get("nodes", id);
    if (!node || !lostBy(node) || !nodeReady(node)) return [];
    const lost = new Set(lostBy(node).split(","));
    return state
      .byIndex("allocations", "byNode", id)
      .filter(({ Job }) => Job.Type === JobType.service || Job.Type === JobType.system)
      .filter((alloc) => !terminalStatus(alloc) && !alloc.DesiredTransition?.Migrate)
      .filter((alloc) => comparableResources(alloc).ports.some(({ HostIP }) => lost.has(HostIP)));
  }
}

const lostBy = (node: Node | undefined): string => node?.Attributes?.[NETWORK_ATTRIBUTES.lostAddresses] ?? "";

function* reportingNodes(view: ReadView): Generator<string | undefined> {
  for (const node of view.scan("nodes")) yield lostBy(node) ? node.ID : undefined;
}

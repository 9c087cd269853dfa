import { StopReason } from "@steppe/scheduler";
import { inBackground } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  type AllocationChange,
  AllocClientStatus,
  isUnreachableNode,
  type Plan,
} from "@steppe/structs";

const givesUp = ({ ClientStatus, DesiredDescription }: AllocationChange): boolean =>
  ClientStatus === AllocClientStatus.lost || DesiredDescription === StopReason.lost;

/**
 * Orders the return of a node and the plans that give up its allocations. Only the write that brings a node back can
 * keep its lost allocations. So that write waits for the plans that are accepted, and later plans leave the node out.
 */
export class NodeReturns {
  /** For each node, the number of writes in progress that may bring it back. */
  readonly #writes = new Map<string, number>();
  /** For each node, the commit of the last accepted plan that gives it up. Plans are committed in order. */
  readonly #commits = new Map<string, Promise<boolean>>();

  async run<T>(nodeID: string, write: () => Promise<T>): Promise<T> {
    this.#writes.set(nodeID, (this.#writes.get(nodeID) ?? 0) + 1);
    try {
      const commit = this.#commits.get(nodeID);
      if (commit) await commit;
      return await write();
    } finally {
      const others = (this.#writes.get(nodeID) ?? 1) - 1;
      if (others > 0) this.#writes.set(nodeID, others);
      else this.#writes.delete(nodeID);
    }
  }

  /** The returning nodes whose allocations a plan gives up, and the nodes on which it replaces those. */
  conflicts(view: ReadView, plan: Plan): string[] {
    const returning = [...plan.changed].filter(([nodeID, changes]) => {
      const node = changes.some(givesUp) ? view.get("nodes", nodeID) : undefined;
      return node && (isUnreachableNode(node) ? this.#writes.has(nodeID) : node.ModifyIndex > plan.snapshotIndex);
    });
    if (returning.length === 0) return [];
    const ids = new Set(returning.flatMap(([, changes]) => changes.map(({ ID }) => ID)));
    const names = new Set([...ids].map((id) => view.get("allocations", id)?.Name));
    const replaces = ({ Name, PreviousAllocation = "" }: Allocation): boolean =>
      names.has(Name) || ids.has(PreviousAllocation);
    return [...returning, ...[...plan.placed].filter(([, allocs]) => allocs.some(replaces))].map(([nodeID]) => nodeID);
  }

  notePlan(plan: Plan, rejected: ReadonlySet<string>, commit: Promise<boolean>): void {
    for (const [nodeID, changes] of plan.changed) {
      if (rejected.has(nodeID) || !changes.some(givesUp)) continue;
      this.#commits.set(nodeID, commit);
      inBackground(commit.then(() => this.#commits.get(nodeID) === commit && this.#commits.delete(nodeID)));
    }
  }
}

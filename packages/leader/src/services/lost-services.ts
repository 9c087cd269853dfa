import { staysRegistered } from "@steppe/scheduler";
import type { Change, ReadView } from "@steppe/state";
import { clientTerminal, serverTerminal, type ServiceRegistration } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/** Whether a copy stays registered depends on its job, other copies, its node and its volumes, so the loop polls. */
const RECHECK_MS = 1000;

/**
 * Deregisters the services of allocations that the servers have given up. A node that is only disconnected keeps its
 * registrations, and is never told of those allocations again. A key is the ID of an allocation.
 */
export class LostServices implements Reconciler {
  readonly name = "lost-services";
  readonly pace: Pace = { concurrency: 16 };
  readonly fullPass: FullPass = { keys: registeredAllocations, hasWork: (id) => this.#leftoversOf(id).length > 0 };
  readonly #context: LeaderContext;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      const id = change.table === "serviceRegistrations" ? change.after?.AllocID : undefined;
      const key = change.table === "allocations" ? change.key : id;
      if (key !== undefined && this.#leftoversOf(key).length > 0) queue.enqueue(key);
    }
  }

  async reconcile([id = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state } = this.#context;
    const [rows, alloc] = [this.#leftoversOf(id), state.get("allocations", id)];
    if (rows.length > 0 && alloc && staysRegistered(state, alloc)) return run.enqueue(id, RECHECK_MS);
    const deletes = rows.map(({ Namespace, ServiceName, ID }) => ({ Namespace, ServiceName, ID }));
    if (rows[0]) await this.#context.propose("servicesUpdate", { nodeID: rows[0].NodeID, upserts: [], deletes });
  }

  #leftoversOf(id: string): ServiceRegistration[] {
    const { state } = this.#context;
    const alloc = state.get("allocations", id);
    if (!alloc || !serverTerminal(alloc) || !clientTerminal(alloc)) return [];
    return state.byIndex("serviceRegistrations", "byAlloc", id).filter(({ NodeID }) => NodeID === alloc.NodeID);
  }
}

function* registeredAllocations(view: ReadView): Generator<string> {
  for (const { AllocID } of view.scan("serviceRegistrations")) yield AllocID;
}

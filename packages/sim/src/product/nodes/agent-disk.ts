import { type RunnerContext, type StoredAllocation, type StoredProgress, TaskRecord } from "@steppe/client";
import type { Allocation } from "@steppe/structs";

import type { SimulatedProcess } from "../../process.js";
import type { Machine } from "./machine.js";

const WRITE_MS = 1;

/** One agent's view of its machine's journal. What it has not flushed is lost with it. */
export class SimulatedJournal implements Readonly<RunnerContext["store"]> {
  readonly copied = new Set<string>();
  readonly #stored: Map<string, StoredAllocation>;
  readonly #live: Map<string, StoredAllocation>;
  readonly #collected: Set<string>;
  readonly #agent: SimulatedProcess;

  constructor({ journal: stored, collected }: Machine, agent: SimulatedProcess) {
    this.#collected = collected;
    this.#stored = stored;
    this.#live = new Map(JSON.parse(JSON.stringify([...stored])) as [string, StoredAllocation][]);
    this.#agent = agent;
  }

  entries(): StoredAllocation[] {
    return [...this.#live.values()];
  }

  putAllocation(allocation: Allocation): void {
    const progress = this.#live.get(allocation.ID) ?? { tasks: {}, deploymentStatus: null };
    this.#live.set(allocation.ID, { ...progress, allocation });
  }

  putProgress(id: string, progress: StoredProgress): void {
    const live = this.#live.get(id);
    if (live) this.#live.set(id, { ...progress, allocation: live.allocation });
  }

  remove(id: string): void {
    this.#live.delete(id);
    this.#collected.add(id);
  }

  removeNetwork(): void {
    // Simulated jobs use the host's network.
  }

  async flush(): Promise<void> {
    await this.#agent.sleep(WRITE_MS);
    this.#stored.clear();
    for (const [id, entry] of this.#live) this.#stored.set(id, entry);
  }
}

/** The records of the tasks, by allocation and task. */
export function simulatedRecords(stored: Map<string, string>, agent: SimulatedProcess): RunnerContext["records"] {
  return {
    of: (allocationId, task) =>
      new TaskRecord(
        JSON.parse(stored.get(`${allocationId}/${task}`) ?? "{}") as Record<string, unknown>,
        async (parts) => {
          await agent.sleep(WRITE_MS);
          stored.set(`${allocationId}/${task}`, JSON.stringify(parts));
        },
      ),
    sweep: (isLive) => {
      for (const key of stored.keys()) if (!isLive(key.slice(0, key.indexOf("/")))) stored.delete(key);
      return Promise.resolve();
    },
  };
}

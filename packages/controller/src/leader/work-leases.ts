import { Deadlines, type LoopQueue, type Pace, type Reconciler } from "@steppe/leader";
import { type Change, queuePrefix } from "@steppe/state";
import { type WorkItem, WorkStatus } from "@steppe/structs";

import type { RenewableDeadlines } from "../dependencies.js";
import type { ControllerSettings } from "../settings.js";
import { type LoopContext, resolutionOf, ROWS_PER_COMMAND } from "./loop-context.js";

const DUE_CHECK_MS = 200;
const COLLECT_MS = 10_000;

/**
 * A leader loop that requeues work with an expired lease, releases delayed items, and deletes old finished ones. Lease
 * renewals are held only in memory. A new leader restarts every lease, so that a failover expires none.
 */
export class WorkLeases implements Reconciler, RenewableDeadlines {
  readonly name = "controller-work";
  readonly pace: Pace = { intervalMs: DUE_CHECK_MS };
  /** The loop that deletes finished work and instances. */
  readonly collector: Reconciler;
  readonly #context: LoopContext;
  readonly #settings: ControllerSettings;
  readonly #leases: Deadlines;

  constructor(context: LoopContext, settings: ControllerSettings) {
    this.#context = context;
    this.#settings = settings;
    const intervalMs = Math.min(COLLECT_MS, Math.max(100, settings.retentionMs / 10));
    this.collector = { name: "controller-garbage", pace: { intervalMs }, reconcile: () => this.#collect() };
    this.#leases = new Deadlines(context, {
      action: "take back expired leases of work",
      resolutionMs: resolutionOf(settings.leaseMs),
      batchSize: ROWS_PER_COMMAND,
      expire: (ids) => this.#expire(ids),
    });
  }

  start(queue: LoopQueue): void {
    const { state } = this.#context;
    this.#leases.start(queue);
    for (const item of state.scanIndex("workItems", "byInstance")) this.#leases.set(item.ID, this.#settings.leaseMs);
  }

  stop(): void {
    this.#leases.stop();
  }

  /** Renews an item's lease. */
  renew(id: string): void {
    if (this.#leases.has(id)) this.#leases.set(id, this.#settings.leaseMs);
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "workItems") continue;
      if (change.after?.Status === WorkStatus.leased) this.#leases.set(change.key, this.#settings.leaseMs);
      else this.#leases.delete(change.key);
    }
  }

  async #expire(ids: readonly string[]): Promise<void> {
    const { state, clock, propose } = this.#context;
    const expired = ids.flatMap((itemID) => {
      const lease = state.get("workItems", itemID)?.Lease;
      return lease ? [{ itemID, workRequestID: lease.WorkRequestID }] : [];
    });
    if (expired.length > 0) await propose("workRelease", { expired, dueIDs: [], nowMs: clock.nowMs() });
  }

  /** Releases the delayed items that are due. */
  async reconcile(): Promise<void> {
    const { state, clock, propose } = this.#context;
    const nowMs = clock.nowMs();
    const dueIDs: string[] = [];
    for (const item of state.scanIndex("workItems", "byDue")) {
      if (item.DueAtMs > nowMs || dueIDs.length === ROWS_PER_COMMAND) break;
      dueIDs.push(item.ID);
    }
    if (dueIDs.length === 0) return;
    await propose("workRelease", { expired: [], dueIDs, nowMs });
  }

  async #collect(): Promise<void> {
    const { state, clock, propose } = this.#context;
    const beforeMs = clock.nowMs() - this.#settings.retentionMs;
    const instanceIDs = endedBefore(state.scanIndex("engineInstances", "byEnd"), beforeMs);
    const itemIDs = endedBefore(state.scanIndex("workItems", "byEnd"), beforeMs);
    if (itemIDs.length < ROWS_PER_COMMAND)
      for (const each of this.#orphans(ROWS_PER_COMMAND - itemIDs.length)) itemIDs.push(each);
    if (instanceIDs.length + itemIDs.length === 0) return;
    await propose("controllerCollect", { instanceIDs, itemIDs });
  }

  /** Finds items of deleted engines. It reads one item per engine, and skips the rest of an existing engine's queue. */
  #orphans(limit: number): string[] {
    const { state } = this.#context;
    const found: string[] = [];
    let from = "";
    for (;;) {
      const first = firstOf(state.scanIndex("workItems", "byEngine", { from }));
      if (first === undefined) return found;
      if (state.get("engines", first.EngineID) === undefined) {
        for (const item of state.scanIndex("workItems", "byEngine", { prefix: queuePrefix(first.EngineID) })) {
          if (found.length === limit) return found;
          found.push(item.ID);
        }
      }
      from = `${first.EngineID}\x01`;
    }
  }
}

function firstOf(items: Iterable<WorkItem>): WorkItem | undefined {
  for (const item of items) return item;
  return undefined;
}

function endedBefore(rows: Iterable<{ ID: string; EndedAtMs: number }>, beforeMs: number): string[] {
  const ids: string[] = [];
  for (const { ID, EndedAtMs } of rows) {
    if (EndedAtMs > beforeMs || ids.length === ROWS_PER_COMMAND) break;
    ids.push(ID);
  }
  return ids;
}

import {
  Deadlines,
  type LoopQueue,
  type LoopRun,
  nodeEvaluations,
  type Pace,
  type Reconciler,
  TICK,
} from "@steppe/leader";
import type { Change } from "@steppe/state";
import { type ControllerHost, HostMode, NodeStatus } from "@steppe/structs";

import { changeMode, drainFor, forcedDrain } from "../hosts/host-modes.js";
import type { HostReports } from "../hosts/host-reports.js";
import type { RenewableDeadlines } from "../dependencies.js";
import type { ControllerSettings } from "../settings.js";
import { type LoopContext, resolutionOf, ROWS_PER_COMMAND } from "./loop-context.js";

/**
 * A leader loop for the deadlines of hosts. A new leader restarts all timers.
 * - A host that misses its reports is marked down, and its allocations are placed elsewhere.
 * - A host that stays silent for longer is removed.
 * - A terminated host is kept for `retention`, so that its machine receives the order again if it returns.
 * - A host with a limited lifetime is drained and then terminated.
 */
export class HostTimers implements Reconciler, RenewableDeadlines {
  readonly name = "controller-hosts";
  readonly pace: Pace;
  readonly #context: LoopContext;
  readonly #settings: ControllerSettings;
  readonly #reports: HostReports;
  readonly #heartbeats: Deadlines;
  readonly #silence: Deadlines;
  readonly #retention: Deadlines;

  constructor(context: LoopContext, settings: ControllerSettings, reports: HostReports) {
    this.#context = context;
    this.#settings = settings;
    this.#reports = reports;
    const { heartbeatMs, missedHeartbeats, silenceMs } = settings;
    this.pace = { intervalMs: heartbeatMs };
    this.#heartbeats = new Deadlines(context, {
      action: "mark a host down",
      resolutionMs: resolutionOf(heartbeatMs * missedHeartbeats),
      expire: ([id = ""]) => this.#fail(id),
    });
    const isTerminated = (id: string): boolean => context.state.get("controllerHosts", id)?.Mode === HostMode.terminate;
    const removal = { action: "remove hosts", resolutionMs: resolutionOf(silenceMs), batchSize: ROWS_PER_COMMAND };
    this.#silence = new Deadlines(context, {
      ...removal,
      expire: (ids) => this.#remove(ids.filter((id) => !isTerminated(id))),
    });
    this.#retention = new Deadlines(context, { ...removal, expire: (ids) => this.#remove(ids) });
  }

  start(queue: LoopQueue): void {
    const { state } = this.#context;
    this.#heartbeats.start(queue);
    this.#silence.start(queue);
    this.#retention.start(queue);
    for (const host of state.scan("controllerHosts")) this.renew(host.ID);
  }

  stop(): void {
    this.#heartbeats.stop();
    this.#silence.stop();
    this.#retention.stop();
    this.#reports.clear();
  }

  renew(id: string): void {
    const { heartbeatMs, missedHeartbeats, silenceMs, retentionMs } = this.#settings;
    this.#heartbeats.set(id, heartbeatMs * missedHeartbeats);
    this.#silence.set(id, silenceMs);
    this.#retention.set(id, Math.max(silenceMs, retentionMs));
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "controllerHosts" || change.after !== undefined) continue;
      this.#heartbeats.delete(change.key);
      this.#silence.delete(change.key);
      this.#retention.delete(change.key);
      this.#reports.forget(change.key);
    }
  }

  async #fail(id: string): Promise<void> {
    const { state, clock, logger, propose } = this.#context;
    if (state.get("controllerHosts", id) === undefined) return;
    const node = state.get("nodes", id);
    if (node === undefined || node.Status === NodeStatus.down) return;
    const nowMs = clock.nowMs();
    const evaluations = nodeEvaluations(this.#context, node);
    const update = { nodeID: id, status: NodeStatus.down, nowMs, message: "Host reports missed", evaluations };
    await propose("nodeStatusUpdate", update);
    logger.warn(`controller: host ${id} has missed ${this.#settings.missedHeartbeats} reports: it has failed`);
  }

  /** Removes hosts. Their remaining allocations are lost and placed elsewhere. */
  async #remove(ids: readonly string[]): Promise<void> {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const existing = ids.filter((id) => state.get("controllerHosts", id) !== undefined);
    if (existing.length === 0) return;
    const evaluations = existing.flatMap((id) => {
      const node = state.get("nodes", id);
      return node === undefined ? [] : nodeEvaluations(this.#context, node);
    });
    await this.#context.propose("hostRemove", { hostIDs: existing, nowMs, evaluations });
  }

  /** Drains and terminates the hosts whose lifetime ends. */
  async reconcile(_keys: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const due: ControllerHost[] = [];
    for (const host of state.scan("controllerHosts"))
      if (host.ExpiresAtMs > 0 && nowMs >= host.ExpiresAtMs - this.#settings.drainBeforeMs) due.push(host);
    for (const host of due) {
      const detail = `its time ends at ${new Date(host.ExpiresAtMs).toISOString()}`;
      const reason = { reason: "expiration", detail };
      const expired = nowMs >= host.ExpiresAtMs;
      // A paused host is drained too, because its allocations would otherwise be killed when it expires.
      if (!expired && (host.Mode === HostMode.drain || host.Mode === HostMode.terminate)) continue;
      const drainStrategy = expired ? forcedDrain(clock) : drainFor(clock, host.ExpiresAtMs - nowMs);
      const mode = expired ? HostMode.terminate : HostMode.drain;
      const change = { mode, ...reason, drainStrategy };
      await changeMode(this.#context, this.#reports, host, change).catch((error: unknown) => run.fail([TICK], error));
    }
  }
}

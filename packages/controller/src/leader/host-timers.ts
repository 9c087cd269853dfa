import { Deadlines, nodeEvaluations } from "@steppe/leader";
import type { Change } from "@steppe/state";
import { type ControllerHost, HostMode, NodeStatus } from "@steppe/structs";

import { changeMode, drainFor, forcedDrain } from "../hosts/host-modes.js";
import type { HostReports } from "../hosts/host-reports.js";
import type { Beats } from "../parts.js";
import type { ControllerSettings } from "../settings.js";
import { attempt, type LeaderLoop, type LoopContext, repeat, resolutionOf, ROWS_PER_COMMAND } from "./loop-context.js";

/**
 * The deadlines of hosts, on the leader. One that misses its reports has failed: its node is down, and what ran on it is placed elsewhere.
 * One that is silent for long is removed. One that was to be terminated is kept until `retention` is over: if its machine comes back, it hears
 * that again. One that is to expire is drained and then terminated. A new leader gives every host its whole time anew.
 */
export class HostTimers implements LeaderLoop, Beats {
  readonly #context: LoopContext;
  readonly #settings: ControllerSettings;
  readonly #reports: HostReports;
  readonly #failing: Deadlines;
  readonly #silent: Deadlines;
  readonly #over: Deadlines;
  #stops: (() => void)[] = [];

  constructor(context: LoopContext, settings: ControllerSettings, reports: HostReports) {
    this.#context = context;
    this.#settings = settings;
    this.#reports = reports;
    const { heartbeatMs, missedHeartbeats, silenceMs } = settings;
    this.#failing = new Deadlines(context, {
      action: "mark a host down",
      resolutionMs: resolutionOf(heartbeatMs * missedHeartbeats),
      expire: ([id = ""]) => this.#fail(id),
    });
    const isOver = (id: string): boolean => context.state.get("controllerHosts", id)?.Mode === HostMode.terminate;
    const removal = { action: "remove hosts", resolutionMs: resolutionOf(silenceMs), batchSize: ROWS_PER_COMMAND };
    this.#silent = new Deadlines(context, {
      ...removal,
      expire: (ids) => this.#remove(ids.filter((id) => !isOver(id))),
    });
    this.#over = new Deadlines(context, { ...removal, expire: (ids) => this.#remove(ids) });
  }

  start(): void {
    const { state } = this.#context;
    this.#failing.start();
    this.#silent.start();
    this.#over.start();
    for (const host of state.scan("controllerHosts")) this.beat(host.ID);
    this.#stops = [
      state.subscribe((changes) => this.#observe(changes)),
      repeat(this.#context, this.#settings.heartbeatMs, () => this.#expire()),
    ];
  }

  stop(): void {
    for (const stop of this.#stops.splice(0)) stop();
    this.#failing.stop();
    this.#silent.stop();
    this.#over.stop();
    this.#reports.clear();
  }

  beat(id: string): void {
    const { heartbeatMs, missedHeartbeats, silenceMs, retentionMs } = this.#settings;
    this.#failing.set(id, heartbeatMs * missedHeartbeats);
    this.#silent.set(id, silenceMs);
    this.#over.set(id, Math.max(silenceMs, retentionMs));
  }

  #observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "controllerHosts" || change.after !== undefined) continue;
      this.#failing.delete(change.key);
      this.#silent.delete(change.key);
      this.#over.delete(change.key);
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

  /** What is left on them is lost, and placed elsewhere. */
  async #remove(ids: readonly string[]): Promise<void> {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const gone = ids.filter((id) => state.get("controllerHosts", id) !== undefined);
    if (gone.length === 0) return;
    const evaluations = gone.flatMap((id) => {
      const node = state.get("nodes", id);
      return node === undefined ? [] : nodeEvaluations(this.#context, node);
    });
    await this.#context.propose("hostRemove", { hostIDs: gone, nowMs, evaluations });
  }

  async #expire(): Promise<void> {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const due: ControllerHost[] = [];
    for (const host of state.scan("controllerHosts"))
      if (host.ExpiresAtMs > 0 && nowMs >= host.ExpiresAtMs - this.#settings.drainBeforeMs) due.push(host);
    for (const host of due) {
      const detail = `its time ends at ${new Date(host.ExpiresAtMs).toISOString()}`;
      const reason = { reason: "expiration", detail };
      const over = nowMs >= host.ExpiresAtMs;
      // One that is paused is drained too: what runs there would be cut off at the end.
      if (!over && (host.Mode === HostMode.drain || host.Mode === HostMode.terminate)) continue;
      const drainStrategy = over ? forcedDrain(clock) : drainFor(clock, host.ExpiresAtMs - nowMs);
      const mode = over ? HostMode.terminate : HostMode.drain;
      await attempt(this.#context, `to ${mode} host ${host.ID}`, () =>
        changeMode(this.#context, this.#reports, host, { mode, ...reason, drainStrategy }),
      );
    }
  }
}

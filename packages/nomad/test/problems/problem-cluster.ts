import { ProblemLoop } from "@steppe/leader";
import type { Problem } from "@steppe/structs";

import { Receiver } from "../../../../test/support/problems/receiver.js";
import { until } from "../../../../test/support/until.js";
import type { ProblemMonitor } from "../../src/problems/problem-monitor.js";
import { HistoryCluster } from "../handlers/jobs/history-cluster.js";

const STEP_MS = 5000;

/** A server with the leader's loops and the loop of problems, on a manual clock, and a receiver of its alerts. */
export class ProblemCluster {
  /** The errors that the leader's other loops report. */
  loopErrors: Record<string, string> = {};
  readonly warnings: string[] = [];
  #running = 0;

  private constructor(
    readonly cluster: HistoryCluster,
    readonly receiver: Receiver,
  ) {
    const { duties, logger } = cluster.server.context;
    duties.loopErrors = () => this.loopErrors;
    logger.warn = (message) => void this.warnings.push(message);
    this.elect();
  }

  static async start(options: Parameters<typeof HistoryCluster.start>[0] = {}): Promise<ProblemCluster> {
    return new ProblemCluster(await HistoryCluster.start(options), await Receiver.start());
  }

  get monitor(): ProblemMonitor {
    return this.cluster.server.context.problems as ProblemMonitor;
  }

  /** Replaces all loops by those of a new leader. */
  elect(): void {
    this.cluster.elect();
    const loop = new ProblemLoop(this.cluster.server.context, this.monitor);
    const reconcile = loop.reconcile.bind(loop);
    loop.reconcile = (keys, run) => {
      this.#running++;
      return reconcile(keys, run).finally(() => this.#running--);
    };
    this.cluster.loops.add([loop]);
  }

  async setUpAlerts(): Promise<void> {
    const { webhook: Webhook, heartbeat: Heartbeat } = this.receiver;
    await this.cluster.ok("PUT", "/v1/alerts", { Webhook, Heartbeat, Format: "ntfy" });
  }

  /** Each run of the loop, with its real requests, ends before the clock moves on. */
  async pass(seconds: number): Promise<void> {
    for (let leftMs = seconds * 1000; leftMs > 0; leftMs -= STEP_MS) {
      this.cluster.clock.advance(Math.min(leftMs, STEP_MS));
      await this.cluster.clock.pass(0);
      await until(() => this.#running === 0, "the loop's run to end");
    }
  }

  async problems(): Promise<Problem[]> {
    await this.pass(1);
    return ((await this.cluster.ok("GET", "/v1/problems")) as { Problems: Problem[] }).Problems;
  }

  async summaries(): Promise<string[]> {
    return (await this.problems()).map(({ Severity, Summary }) => `${Severity}: ${Summary}`);
  }

  async stop(): Promise<void> {
    this.cluster.loops.stop();
    await this.receiver.stop();
  }
}

export const serviceJob = (ID: string, { Count = 1, MemoryMB = 10, ...fields } = {}) => ({
  ID,
  TaskGroups: [{ Name: "g", Count, Tasks: [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 1, MemoryMB } }] }],
  ...fields,
});

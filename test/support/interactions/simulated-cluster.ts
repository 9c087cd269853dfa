import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, clientTerminal, findGroup, NODE_FEATURES, serverTerminal } from "@steppe/structs";

import { LeaderLoops } from "../../../packages/leader/src/leader-loops.js";
import { secretOf, TestServer, uuid } from "../../../packages/nomad/test/handlers/fixture.js";
import { makeNode } from "../../../packages/scheduler/test/fixtures.js";
import { ManualClock } from "../../../packages/shared/test/manual-clock.js";
import type { Cluster } from "./cluster.js";

const NODE_IDS = { n1: uuid("1"), n2: uuid("2") };
/** Longer than the time for which the leader's loops collect changes. */
const STEP_MS = 250;
const STEPS_MAX = 200;
const HEARTBEAT_MS = 2000;

/**
 * Steppe's API, state, leader and scheduler on a manual clock. The node agents are simulated: they send heartbeats, and
 * report at once what a task of `mock_driver` would do.
 */
export class SimulatedCluster implements Cluster {
  readonly #clock = new ManualClock();
  readonly #server = new TestServer(this.#clock);
  #leader = new LeaderLoops(this.#server.context);
  readonly #awake = new Set(Object.values(NODE_IDS));
  #heartbeatAtMs = 0;

  static async start(): Promise<SimulatedCluster> {
    const cluster = new SimulatedCluster();
    await cluster.#start();
    return cluster;
  }

  async #start(): Promise<void> {
    const { duties, random } = this.#server.context;
    Object.assign(duties, {
      heartbeat: (nodeID: string) => this.#leader.heartbeats.beat(nodeID),
      returnNode: (nodeID, write) => this.#leader.applier.nodeReturns.run(nodeID, write),
      collectGarbage: () => this.#leader.garbageCollector.collect(true),
    });
    await this.#server.makeRootKey();
    this.#leader.start();
    for (const [Name, ID] of Object.entries(NODE_IDS)) {
      const base = makeNode(random);
      const Attributes = { ...base.Attributes, "steppe.features": NODE_FEATURES.join() };
      const NodeResources = { ...base.NodeResources, Custom: { licence: 100 } };
      const Node = {
        ...base,
        Attributes,
        NodeResources,
        ID,
        Name,
        SecretID: "",
        Drivers: { mock_driver: base.Drivers?.["raw_exec"] },
      };
      await this.#asNode(ID, "register", { Node });
    }
  }

  async request<T>(line: string, body?: unknown): Promise<{ json: T | undefined; text: string }> {
    const { status, text } = await this.#server.send(line, body);
    return { json: status === 200 ? (JSON.parse(text || "null") as T) : undefined, text };
  }

  async settle(): Promise<void> {
    const { state } = this.#server;
    for (let step = 0; step < STEPS_MAX; step++) {
      const { index } = state;
      await this.#step();
      if (index === state.index && this.#leader.broker.readyCount === 0) return;
    }
    throw new Error("The cluster does not settle: the leader keeps writing.");
  }

  async wait(ms: number): Promise<void> {
    for (const endMs = this.#clock.nowMs() + ms; this.#clock.nowMs() < endMs;) await this.#step();
  }

  async pauseNode(): Promise<void> {
    this.#awake.delete(NODE_IDS.n1);
    while (this.#server.state.get("nodes", NODE_IDS.n1)?.Status === "ready") await this.#step();
  }

  async resumeNode(): Promise<void> {
    this.#awake.add(NODE_IDS.n1);
    await this.#asNode(NODE_IDS.n1, "heartbeat", { Status: "ready" });
  }

  async changeLeader(): Promise<void> {
    this.#leader.stop();
    this.#leader = new LeaderLoops(this.#server.context);
    this.#leader.start();
    await this.#step();
  }

  stop(): Promise<void> {
    this.#leader.stop();
    return Promise.resolve();
  }

  async #step(): Promise<void> {
    const { state } = this.#server;
    await this.#clock.pass(STEP_MS);
    const beats = this.#clock.nowMs() >= this.#heartbeatAtMs;
    if (beats) this.#heartbeatAtMs = this.#clock.nowMs() + HEARTBEAT_MS;
    for (const id of this.#awake) {
      if (beats) await this.#asNode(id, "heartbeat", { Status: "ready" });
      const Allocs = state.byIndex("allocations", "byNode", id).flatMap((alloc) => {
        const hasEnded = clientTerminal(alloc) && (alloc.ClientStatus !== "lost" || serverTerminal(alloc));
        const ClientStatus = hasEnded ? alloc.ClientStatus : statusOnNode(state, alloc);
        return ClientStatus === alloc.ClientStatus ? [] : [{ ID: alloc.ID, ClientStatus }];
      });
      if (Allocs.length > 0) await this.#asNode(id, "allocations", { Allocs });
    }
  }

  async #asNode(id: string, path: string, body: object): Promise<void> {
    const { status, text } = await this.#server.send(`PUT /v1/node/${id}/${path}`, body, secretOf(id));
    if (status !== 200) throw new Error(`${path}: ${text}`);
  }
}

function statusOnNode(view: ReadView, alloc: Allocation): string {
  if (serverTerminal(alloc)) return "complete";
  const task = findGroup(alloc.Job, alloc.TaskGroup)?.Tasks[0];
  const waits = (task?.Templates ?? []).some(({ EmbeddedTmpl }) => EmbeddedTmpl.includes("nomadVar"));
  if (waits && !view.get("variables", jobKey(alloc.Namespace, alloc.Job.ParentID || alloc.JobID))) return "pending";
  if (task?.Config?.["run_for"] !== "1ms") return "running";
  return task.Config["exit_code"] === 0 ? "complete" : "failed";
}

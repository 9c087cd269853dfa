import { expect } from "@jest/globals";
import { JobHistory, LeaderLoops } from "@steppe/leader";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { SERVER_SETTINGS } from "@steppe/server-context";
import { jobKey, LOG_VERSION } from "@steppe/state";
import { NETWORK_ATTRIBUTES, NODE_FEATURES, shownNodeStatus, terminalStatus } from "@steppe/structs";

import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { secretOf, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

export const [A, B, C] = ["a", "b", "c"].map((letter) => uuid(letter));
const TASKS = [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 10, MemoryMB: 10 } }];

export const jobOf = (ID: string, group = {}, fields = {}) => ({
  ID,
  TaskGroups: [{ Name: "g", Tasks: TASKS, ...group }],
  ...fields,
});
export const pinnedTo = (RTarget: string) => ({
  Constraints: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget }],
});

/** A leader with its loops on a manual clock, and nodes for which the test sends heartbeats. */
export class BeatingCluster {
  readonly clock = new ManualClock();
  readonly server = new TestServer(this.clock);
  readonly nodes: string[] = [];
  /** The nodes that send no heartbeats. */
  readonly quiet = new Set<string>();
  /** The nodes whose machines do not respond to a probe. */
  readonly unreachable = new Set<string>();
  /** The nodes whose servers a recovery has left out. */
  readonly leftOut = new Set<string>();
  /** When each node's machine, which also has a server, last responded to gossip. */
  readonly #seenMs = new Map<string, number>();
  readonly #settings;
  loops: LeaderLoops;

  private constructor(settings: object) {
    this.#settings = SERVER_SETTINGS.settle(settings);
  }

  static async start({ nodes = [A, B, C], settings = {}, logVersion = LOG_VERSION, features = NODE_FEATURES } = {}) {
    const cluster = new BeatingCluster(settings);
    const { server } = cluster;
    server.context.config.settings = cluster.#settings;
    server.context.duties.heartbeat = (nodeID) => cluster.loops.heartbeats.beat(nodeID);
    server.context.duties.machineResponds = (...args) => cluster.loops.heartbeats.machineResponds(...args);
    server.context.duties.lastCopiesOn = (nodeID) => cluster.loops.shutdowns.lastCopiesOn(nodeID);
    server.context.duties.returnNode = (nodeID, write) => cluster.loops.applier.nodeReturns.run(nodeID, write);
    server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: logVersion } });
    cluster.elect();
    for (const id of nodes) await cluster.addNode(id, features);
    return cluster;
  }

  async addNode(id: string, features = NODE_FEATURES, attributes = {}): Promise<void> {
    if (!this.nodes.includes(id)) this.nodes.push(id);
    const Attributes = {
      ...attributes,
      "kernel.name": "linux",
      "nomad.service_discovery": "true",
      "steppe.features": features.join(),
      [NETWORK_ATTRIBUTES.address]: `10.0.0.${this.nodes.indexOf(id) + 1}`,
    };
    await addWorker(this.server, id, { Attributes });
  }

  /** Replaces the loops by those of a new leader. */
  elect(): void {
    this.loops?.stop();
    this.loops = new LeaderLoops(this.server.context, {
      failoverHeartbeatTTLMs: this.#settings.failover_heartbeat_ttl,
      history: new JobHistory(this.server.context),
      machines: {
        responds: ({ ID }) => Promise.resolve(!this.unreachable.has(ID)),
        serverSeenMs: ({ ID }) => this.#seenMs.get(ID),
        hasLeftRaft: ({ ID }) => this.leftOut.has(ID),
      },
    });
    this.loops.start();
  }

  cutOff(...ids: string[]): void {
    for (const id of ids) for (const all of [this.quiet, this.unreachable]) all.add(id);
  }

  reconnect(...ids: string[]): void {
    for (const id of ids) for (const all of [this.quiet, this.unreachable]) all.delete(id);
  }

  asNode(id: string, method: string, path: string, body?: unknown) {
    return this.server.ask(method, `/v1/node/${id}/${path}`, body, secretOf(id));
  }

  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const id of this.nodes) {
        if (!this.unreachable.has(id)) this.#seenMs.set(id, this.clock.monotonicMs());
        if (this.loops.running && !this.quiet.has(id)) await this.asNode(id, "PUT", "heartbeat", { Status: "ready" });
      }
      await this.clock.pass(1000);
    }
  }

  /** Lets time pass until the node has the status, and returns the seconds. */
  async secondsUntil(id: string, status: string): Promise<number> {
    let seconds = 0;
    for (; this.status(id) !== status && seconds < 1000; seconds++) await this.pass(1);
    return seconds;
  }

  status(id: string): string {
    return shownNodeStatus(this.server.state.get("nodes", id));
  }

  allocations(job: string) {
    return this.server.state.byIndex("allocations", "byJob", jobKey("default", job));
  }

  live(job: string) {
    return this.allocations(job).filter((alloc) => !terminalStatus(alloc));
  }

  async register(Job): Promise<void> {
    expect((await this.server.ask("PUT", "/v1/jobs", { Job })).text).toContain("JobModifyIndex");
    await this.pass(1);
  }

  async report({ ID, NodeID }, ClientStatus: string, more = {}): Promise<void> {
    const Allocs = [{ ID, ClientStatus, ...more }];
    expect((await this.asNode(NodeID, "PUT", "allocations", { Allocs })).status).toBe(200);
  }

  /** Registers the job, and reports its allocations as running and healthy. */
  async run(job) {
    await this.register(job);
    for (const [at, alloc] of this.live(job.ID).entries()) {
      const DeploymentStatus = { Healthy: true, Timestamp: new Date(this.clock.nowMs()).toISOString() };
      await this.report(alloc, "running", { DeploymentStatus, NetworkStatus: { Address: `10.232.${at}.2` } });
    }
    await this.pass(1);
    return this.live(job.ID);
  }
}

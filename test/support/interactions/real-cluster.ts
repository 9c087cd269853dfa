import { setTimeout as sleep } from "node:timers/promises";

import { startPeer } from "../peers/peer.js";
import type { Target } from "../peers/target.js";
import { freePorts } from "../ports.js";
import { until } from "../until.js";
import { type AllocationStub, call, type Cluster, findNode } from "./cluster.js";

/** Nomad's drainer and deployment watcher each collect changes for a second. */
const QUIET_MS = 3500;
const POLL_MS = 700;
/** An allocation that is still starting or stopping after this time is part of the outcome. */
const TRANSITION_MAX_MS = 20_000;

/** Servers and two node agents, as processes of a real Nomad or of Steppe. */
export class RealCluster implements Cluster {
  readonly #servers: readonly Target[];
  readonly #nodes: readonly Target[];
  #paused = false;

  private constructor(servers: readonly Target[], nodes: readonly Target[]) {
    this.#servers = servers;
    this.#nodes = nodes;
  }

  /** `executable` takes the place of `nomad`. */
  static async start(serverCount: number, executable?: string): Promise<RealCluster> {
    const ports = await Promise.all(Array.from({ length: serverCount }, () => freePorts(3)));
    const addresses = (offset: number): string[] => ports.map((port) => `127.0.0.1:${port + offset}`);
    const server = {
      bootstrap_expect: serverCount,
      server_join: { retry_join: addresses(2), retry_interval: "1s" },
      min_heartbeat_ttl: "3s",
      heartbeat_grace: "8s",
    };
    const client = {
      servers: addresses(executable ? 0 : 1),
      memory_total_mb: 8000,
      gc_max_allocs: 1000,
      ...(executable && { resource: { licence: { count: 100 } } }),
    };
    const limits = { http_max_conns_per_client: 0 };
    const agents = await Promise.all([
      ...ports.map((port, index) =>
        startPeer("nomad", { name: `s${index}`, server, limits }, { port, without: "client", executable }),
      ),
      ...["n1", "n2"].map((name) => startPeer("nomad", { name, client }, { without: "server", executable })),
    ]);
    const cluster = new RealCluster(agents.slice(0, serverCount), agents.slice(serverCount));
    for (const name of ["n1", "n2"]) await cluster.#untilNode(name, true);
    return cluster;
  }

  async request<T>(line: string, body?: unknown): Promise<{ json: T | undefined; text: string }> {
    const response = await (this.#servers[0] as Target).request(line, body);
    const text = await response.text();
    return { json: response.ok ? (JSON.parse(text || "null") as T) : undefined, text };
  }

  async settle(): Promise<void> {
    let [last, sinceMs] = ["", performance.now()];
    await until(async () => {
      await sleep(POLL_MS);
      const allocs = await call<AllocationStub[]>(this, "GET /v1/allocations?task_states=false");
      const pending = await call<{ WaitUntil?: string }[]>(this, "GET /v1/evaluations?status=pending");
      const state = JSON.stringify([allocs, await call(this, "GET /v1/deployments")]);
      const isDue = ({ WaitUntil }: { WaitUntil?: string }): boolean => !(Date.parse(WaitUntil ?? "") > Date.now());
      if (state !== last || pending.some(isDue)) [last, sinceMs] = [state, performance.now()];
      return (
        performance.now() - sinceMs > (allocs.some((one) => this.#inTransition(one)) ? TRANSITION_MAX_MS : QUIET_MS)
      );
    }, "the cluster to settle");
  }

  wait(ms: number): Promise<void> {
    return sleep(ms);
  }

  async pauseNode(): Promise<void> {
    this.#pause(true);
    await this.#untilNode("n1", false);
  }

  async resumeNode(): Promise<void> {
    this.#pause(false);
    await this.#untilNode("n1", true);
  }

  async changeLeader(): Promise<void> {
    const servers = async () =>
      (await this.request<{ Servers: { ID: string; Leader: boolean }[] }>("GET /v1/operator/raft/configuration")).json
        ?.Servers ?? [];
    const next = await until(async () => (await servers()).find(({ Leader }) => !Leader)?.ID, "a follower");
    await call(this, `PUT /v1/operator/raft/transfer-leadership?id=${next}`);
    await until(async () => (await servers()).some(({ ID, Leader }) => Leader && ID === next), "the new leader");
  }

  async stop(): Promise<void> {
    this.#pause(false);
    await Promise.all(this.#nodes.map((node) => node.stop()));
    await Promise.all(this.#servers.map((server) => server.stop()));
  }

  #inTransition({ NodeName, JobID, ClientStatus, DesiredStatus }: AllocationStub): boolean {
    if (this.#paused && NodeName === "n1") return false;
    if (DesiredStatus !== "run") return ClientStatus === "pending" || ClientStatus === "running";
    return ClientStatus === "unknown" || (ClientStatus === "pending" && !JobID.includes("placing"));
  }

  #pause(paused: boolean): void {
    this.#paused = paused;
    this.#nodes[0]?.signal?.(paused ? "SIGSTOP" : "SIGCONT");
  }

  async #untilNode(name: string, ready: boolean): Promise<void> {
    await until(async () => {
      await sleep(POLL_MS);
      return ((await findNode(this, name))?.Status === "ready") === ready;
    }, `the status of ${name}`);
  }
}

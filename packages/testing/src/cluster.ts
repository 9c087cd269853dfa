import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { type ConfigurationFile, mergeConfiguration } from "@steppe/agent";
import type { ApiClient } from "@steppe/api/client";
import { errorMessage, must } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import { ClusterAgent } from "./cluster-agent.js";
import { errors } from "./errors.js";
import { type ClusterOptions, countsOf } from "./options.js";
import { type ReservedPorts, reservePorts } from "./ports.js";
import { TestClock } from "./test-clock.js";

const READY_TIMEOUT_MS = 120_000;
const UNTIL_TIMEOUT_MS = 120_000;
const UNTIL_INTERVAL_MS = 10;
/** How long a step of the clock waits for nodes that cannot reach a leader. */
const SETTLE_MS = 3_000;
const SPIN_MS = 20;
const HOST = "127.0.0.1";
const OTHER_APIS_PORTS = 3;

/**
 * Starts servers and node agents in this process, on free loopback ports, and waits until there is a leader and all
 * nodes are ready. Their data is in a temporary directory, which `stop` removes. If the start fails, all agents are
 * stopped.
 */
export async function createCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const counts = countsOf(options);
  const ownPorts = 3 * counts.servers + counts.nodes;
  const count = ownPorts + OTHER_APIS_PORTS * (counts.servers + counts.nodes);
  const reserved = await reservePorts(count);
  const ports = Array.from({ length: count }, (_, offset) => reserved.first + offset);
  const directory = await mkdtemp(join(tmpdir(), "steppe-test-"));
  const clock = new TestClock(() => cluster.settle());
  const agents = [...serverFiles(counts.servers, ports), ...nodeFiles(counts, ports)].map((file, index) => {
    const name = must(file.name, "every file has one");
    const common = { data_dir: join(directory, name), log_level: options.logLevel ?? "OFF" };
    const acl: ConfigurationFile =
      options.acl === true ? { acl: { enabled: true }, server: { client_introduction: { enforcement: "none" } } } : {};
    const others = index === 0 ? {} : otherApis(ports.slice(ownPorts + OTHER_APIS_PORTS * index));
    const whole = [file, common, acl, options.configuration ?? {}, others].reduce(mergeConfiguration);
    return new ClusterAgent({ name, file: whole, clock, token: () => cluster.token });
  });
  const cluster: Cluster = new Cluster({
    servers: agents.slice(0, counts.servers),
    nodes: agents.slice(counts.servers),
    clock,
    directory,
    ports: reserved,
  });
  try {
    await cluster.start(options);
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** The ports of an agent's Controller and Consul APIs. Only the first server can use the configured ports. */
function otherApis([controller, consul, dns]: readonly (number | undefined)[]): ConfigurationFile {
  const port = (found: number | undefined): { port: number } => ({ port: must(found, "each agent has its own") });
  return { controller_api: port(controller), consul_api: { ...port(consul), dns: port(dns) } };
}

function serverFiles(count: number, ports: readonly number[]): ConfigurationFile[] {
  const port = (index: number): number => must(ports[index], "one for each listener was asked for");
  const join = Array.from({ length: count }, (_, index) => `${HOST}:${port(3 * index + 2)}`);
  return Array.from({ length: count }, (_, index) => ({
    name: `server-${index + 1}`,
    bind_addr: HOST,
    ports: { http: port(3 * index), rpc: port(3 * index + 1), serf: port(3 * index + 2) },
    server: {
      enabled: true,
      bootstrap_expect: count,
      server_join: { retry_join: join },
      // A long TTL lets the test clock advance in large steps between heartbeats.
      min_heartbeat_ttl: "30s",
      // Stopped nodes are lost within two minutes, even if they are most of the nodes.
      failover_heartbeat_ttl: "40s",
    },
  }));
}

function nodeFiles({ servers, nodes }: { servers: number; nodes: number }, ports: readonly number[]) {
  const addresses = Array.from({ length: servers }, (_, index) => `${HOST}:${ports[3 * index]}`);
  return Array.from({ length: nodes }, (_, index): ConfigurationFile => ({
    name: `node-${index + 1}`,
    bind_addr: HOST,
    ports: { http: must(ports[3 * servers + index], "one for each node was asked for") },
    client: {
      enabled: true,
      servers: addresses,
      network_interface: "lo",
      options: { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" },
    },
  }));
}

interface ClusterParts {
  readonly servers: readonly ClusterAgent[];
  readonly nodes: readonly ClusterAgent[];
  readonly clock: TestClock;
  readonly directory: string;
  readonly ports: ReservedPorts;
}

/** A running cluster. `await using cluster = await createCluster()` stops it at the end of the block. */
export class Cluster implements AsyncDisposable {
  readonly servers: readonly ClusterAgent[];
  readonly nodes: readonly ClusterAgent[];
  /** The clock that all agents share. */
  readonly clock: TestClock;
  readonly #directory: string;
  readonly #ports: ReservedPorts;
  #token: string | undefined;
  #stopped: Promise<void> | undefined;

  /** @internal Made by `createCluster`. */
  constructor({ servers, nodes, clock, directory, ports }: ClusterParts) {
    this.servers = servers;
    this.nodes = nodes;
    this.clock = clock;
    this.#directory = directory;
    this.#ports = ports;
  }

  /** The secret of the management token; undefined without ACLs. */
  get token(): string | undefined {
    return this.#token;
  }

  /** `http://127.0.0.1:PORT` of the first running server, suitable for NOMAD_ADDR. */
  get address(): string {
    return this.#anyServer().address;
  }

  /** A client for the first running server. */
  get api(): ApiClient {
    return this.#anyServer().api;
  }

  /** Waits until there is a leader, and returns it. */
  leader(): Promise<ClusterAgent> {
    return this.until(async () => {
      const { data } = await this.api.get<string>("/v1/status/leader");
      return this.servers.find((server) => server.running && server.rpcAddress === data);
    });
  }

  /** The job's allocations whose desired status is `run`. */
  async allocations(jobID: string, namespace?: string): Promise<Allocation[]> {
    const path = `/v1/job/${encodeURIComponent(jobID)}/allocations`;
    const { data } = await this.api.get<Allocation[]>(path, { namespace });
    return data.filter((allocation) => allocation.DesiredStatus === "run");
  }

  /**
   * Polls the condition until it returns a truthy value, and returns that. An exception counts as "not yet".
   * @throws `notFulfilled` after the timeout, with the last exception as its cause
   */
  async until<T>(
    condition: () => T | Promise<T>,
    { timeoutMs = UNTIL_TIMEOUT_MS }: { timeoutMs?: number } = {},
  ): Promise<Exclude<NonNullable<T>, false>> {
    const endMs = performance.now() + timeoutMs;
    let failure: unknown;
    do {
      try {
        const value = await condition();
        if (value) return value as Exclude<NonNullable<T>, false>;
        failure = undefined;
      } catch (error) {
        failure = error;
      }
      await new Promise((resolve) => setTimeout(resolve, UNTIL_INTERVAL_MS));
    } while (performance.now() < endMs);
    const reason = failure === undefined ? "" : `: ${errorMessage(failure)}`;
    throw errors.notFulfilled({ seconds: timeoutMs / 1000, reason }, failure);
  }

  /** Stops all agents and tasks, and deletes their data. It is safe to call it again. */
  stop(): Promise<void> {
    return (this.#stopped ??= this.#stop());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** @internal Starts all agents at once; resolves when there is a leader and all nodes are ready. */
  async start({ acl = false, readyTimeoutMs = READY_TIMEOUT_MS }: ClusterOptions): Promise<void> {
    await Promise.all([...this.servers, ...this.nodes].map((agent) => agent.start()));
    const missing = new Set(this.nodes.map((node) => `the node agent ${node.name}`));
    const ready = this.nodes.map(async (node) => {
      await node.ready;
      missing.delete(`the node agent ${node.name}`);
    });
    const all = Promise.all([this.leader(), ...ready]).then(() => true);
    if (!(await within(readyTimeoutMs, all)))
      throw errors.notReady({
        seconds: readyTimeoutMs / 1000,
        missing: [...missing].join(", ") || "there is no leader",
      });
    if (!acl) return;
    const { data } = await this.api.put<{ SecretID: string }>("/v1/acl/bootstrap");
    this.#token = data.SecretID;
  }

  /**
   * @internal Lets the agents process one step of the clock. However slow the machine is, each live node must send its
   * heartbeat before the next step. The wait is limited for nodes that cannot reach a leader.
   */
  async settle(): Promise<void> {
    const startMs = performance.now();
    const waitedMs = (): number => performance.now() - startMs;
    // Spin on the event loop before sleeping: on a busy machine each of hundreds of sleeps would return late.
    do await new Promise((resolve) => (waitedMs() < SPIN_MS ? setImmediate(resolve) : setTimeout(resolve, 1)));
    while (this.nodes.some((node) => node.overdue) && waitedMs() < SETTLE_MS);
  }

  #anyServer(): ClusterAgent {
    return this.servers.find((server) => server.running) ?? must(this.servers[0], "a cluster has a server");
  }

  async #stop(): Promise<void> {
    // Stop the nodes first: they report their tasks' final states, which is quick only while servers are running.
    await Promise.all(this.nodes.map((node) => node.end()));
    await Promise.all(this.servers.map((server) => server.end()));
    await this.#ports.release();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** The promise's value, or undefined after `timeoutMs`. */
async function within<T>(timeoutMs: number, promise: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => (timer = setTimeout(resolve, timeoutMs, undefined)));
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer));
}

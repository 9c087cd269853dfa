import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { layOut } from "../../../cluster/topology.mjs";
import { type ReservedPorts, reservePorts } from "../../../packages/testing/src/ports.js";
import { killProcessesOf, unmountSecretsIn } from "../leaks.mjs";
import { statusError, until, witnesses } from "../until.js";

export const steppe = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));

/** `layOut` gives each agent so many ports of its own. */
const AGENT_PORTS = 10;
/** The dynamic ports of each node, for its tasks. */
const TASK_PORTS = 40;

/** How much of an agent's log is shown where a test waited in vain, in characters. */
const LAST_WORDS = 3000;

export interface AgentPlan {
  readonly name: string;
  readonly region: string;
  readonly role: "server" | "client";
  readonly config?: object;
}

interface Placed extends AgentPlan {
  /** The whole configuration. */
  readonly config: object;
  readonly http: string;
  readonly rpc: string;
  readonly serf: string;
  /** Where a server's Consul-compatible API listens. */
  readonly consul: string;
  /** Where a server's Controller API listens. */
  readonly controller: string;
  /** Where it resolves names. */
  readonly dns: string;
  readonly file: string;
  readonly dataDir: string;
}

/** One answer of an agent. */
export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

/** Agents as real processes on loopback, each with its own data directory; ends only what it started. */
export class Processes {
  readonly agents: readonly Placed[];
  readonly directory: string;
  /** Shown with each request, where the cluster has ACLs. */
  token = "";
  readonly #ports: ReservedPorts;
  readonly #running = new Map<string, ChildProcess>();
  readonly #starts = new Map<string, number>();
  readonly #exitCodes = new Map<string, number | null>();
  readonly #lastWords = (): string =>
    this.agents
      .filter(({ name }) => this.startsOf(name) > 0)
      .map(({ name }) => {
        const state = this.isRunning(name) ? "is running" : `is not running (exit code ${this.#exitCodes.get(name)})`;
        return `--- ${name} ${state}; the end of its log:\n${this.log(name).slice(-LAST_WORDS)}`;
      })
      .join("\n");

  private constructor(agents: readonly Placed[], directory: string, ports: ReservedPorts) {
    this.#ports = ports;
    this.agents = agents;
    this.directory = directory;
    witnesses.add(this.#lastWords);
  }

  static async layOut(
    plan: readonly AgentPlan[],
    options: { config?: object; server?: object; client?: object; controller?: object } = {},
  ): Promise<Processes> {
    const directory = mkdtempSync(join(tmpdir(), "steppe-cluster-"));
    const nodes = plan.filter(({ role }) => role === "client").length;
    const ports = await reservePorts(plan.length * AGENT_PORTS + nodes * TASK_PORTS);
    const dynamicPorts = { first: ports.first + plan.length * AGENT_PORTS, perNode: TASK_PORTS };
    const agents = layOut(plan, { directory, basePort: ports.first, dynamicPorts, ...options }) as Placed[];
    return new Processes(agents, directory, ports);
  }

  agent(name: string): Placed {
    const found = this.agents.find((agent) => agent.name === name);
    if (found === undefined) throw new Error(`no agent ${name}`);
    return found;
  }

  /** `preload`: modules that the process loads before the agent; `flags`: for Node itself; `program`: in place of what is built here. */
  start(
    name: string,
    options: {
      preload?: readonly string[];
      flags?: readonly string[];
      env?: NodeJS.ProcessEnv;
      program?: string;
      /** A command that executes its remaining arguments, such as `nsenter`. */
      prefix?: readonly string[];
    } = {},
  ): void {
    const agent = this.agent(name);
    const { preload = [], flags = [], env = {}, program = steppe, prefix = [] } = options;
    const imports = preload.map((module) => `--import=${module}`);
    const [command, ...args] = [...prefix, process.execPath, ...flags, ...imports, program];
    const child = spawn(command, [...args, "agent", `-config=${agent.file}`], {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
    });
    this.#starts.set(name, this.startsOf(name) + 1);
    const log = createWriteStream(join(this.directory, `${name}.log`), { flags: "a" });
    child.stdout.pipe(log, { end: false });
    child.stderr.pipe(log, { end: false });
    child.on("close", () => log.end());
    this.#running.set(name, child);
    child.on("exit", (code) => {
      this.#exitCodes.set(name, code);
      if (this.#running.get(name) === child) this.#running.delete(name);
    });
  }

  /** How many times the agent has been started. */
  startsOf(name: string): number {
    return this.#starts.get(name) ?? 0;
  }

  startAll(): void {
    for (const agent of this.agents) this.start(agent.name);
  }

  isRunning(name: string): boolean {
    return this.#running.has(name);
  }

  running(): readonly Placed[] {
    return this.agents.filter((agent) => this.#running.has(agent.name));
  }

  pid(name: string): number | undefined {
    return this.#running.get(name)?.pid;
  }

  /** Sends a signal and waits until the process is gone; resolves with its exit code. */
  async kill(name: string, signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#running.get(name);
    if (child === undefined) return null;
    const gone = once(child, "exit");
    child.kill(signal);
    const [code] = (await gone) as [number | null];
    this.#running.delete(name);
    return code;
  }

  /** Stops the process where it stands, as a machine that swaps or a virtual machine that is moved; SIGCONT lets it go on. */
  signal(name: string, signal: "SIGSTOP" | "SIGCONT"): void {
    this.#running.get(name)?.kill(signal);
  }

  /** Waits until the process has ended by itself; resolves with its exit code. */
  async ended(name: string): Promise<number | null> {
    await until(() => Promise.resolve(!this.isRunning(name)), `${name} to end`);
    return this.#exitCodes.get(name) ?? null;
  }

  /** All that the agent has written to its standard output and error. */
  log(name: string): string {
    return readFileSync(join(this.directory, `${name}.log`), "utf8");
  }

  async dispose(): Promise<void> {
    for (const name of this.#running.keys()) this.signal(name, "SIGCONT");
    await Promise.all([...this.#running.keys()].map((name) => this.kill(name, "SIGTERM")));
    witnesses.delete(this.#lastWords);
    // Tasks outlive their agents, as they should. Those of a test would run for ever, and keep their ports.
    killProcessesOf(`${this.directory}/`);
    unmountSecretsIn(this.directory);
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
    await this.#ports.release();
  }

  async request(
    name: string,
    path: string,
    options: { method?: string; body?: unknown; timeoutMs?: number } = {},
  ): Promise<Answer> {
    const { method = "GET", body, timeoutMs = 60_000 } = options;
    const response = await fetch(`http://${this.agent(name).http}${path}`, {
      method,
      signal: AbortSignal.timeout(timeoutMs),
      ...(this.token !== "" && { headers: { "X-Nomad-Token": this.token } }),
      ...(body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) }),
    });
    return { status: response.status, headers: response.headers, text: await response.text() };
  }

  /** The JSON of a successful answer. */
  async json<T>(name: string, path: string, options?: { method?: string; body?: unknown }): Promise<T> {
    const answer = await this.request(name, path, options);
    if (answer.status !== 200) throw statusError(`${path} at ${name}`, answer.status, answer.text);
    return JSON.parse(answer.text) as T;
  }

  /** The server that all running servers of the region agree to be the leader; undefined where they do not. */
  async leader(region: string): Promise<string | undefined> {
    const servers = this.running().filter((agent) => agent.role === "server" && agent.region === region);
    const said = await Promise.all(
      servers.map((server) => this.json<string>(server.name, "/v1/status/leader").catch(() => "")),
    );
    const address = said[0];
    if (address === undefined || address === "" || said.some((other) => other !== address)) return undefined;
    return servers.find((server) => rpcAddress(server) === address)?.name;
  }

  waitForLeader(region: string): Promise<string> {
    return until(() => this.leader(region), `a leader of ${region} that all its servers know`);
  }

  /** Resolves when that server, or the leader that it asks, counts exactly so many nodes that are ready. */
  async waitForNodes(server: string, count: number): Promise<void> {
    await until(async () => {
      const nodes = await this.json<{ Status: string }[]>(server, "/v1/nodes");
      return nodes.filter(({ Status }) => Status === "ready").length === count;
    }, `${count} nodes that are ready, as ${server} sees it`);
  }
}

/** The address that its peers know the server by. */
function rpcAddress({ rpc, config }: Placed): string {
  return (config as { advertise?: { rpc?: string } }).advertise?.rpc ?? rpc;
}

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { layOut } from "../../cluster/topology.mjs";
import { until, witnesses } from "../until.js";

const steppe = fileURLToPath(new URL("../../packages/cli/bin/steppe.js", import.meta.url));

/**
 * Which of jest's processes this is, from 0: test files that run beside each other must not meet on a port. Who runs a file by hand beside
 * a whole run gives it another range, 4 to 8.
 */
const WORKER = Number(process.env["STEPPE_TEST_PORTS"] ?? process.env["JEST_WORKER_ID"] ?? 1) - 1;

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

  private constructor(agents: readonly Placed[], directory: string) {
    this.agents = agents;
    this.directory = directory;
    witnesses.add(this.#lastWords);
  }

  static async layOut(
    plan: readonly AgentPlan[],
    options: { config?: object; server?: object; client?: object; controller?: object } = {},
  ): Promise<Processes> {
    const directory = mkdtempSync(join(tmpdir(), "steppe-cluster-"));
    const basePort = await freePorts(plan.length * 10);
    const dynamicPortBase = 20_000 + 3_000 * (WORKER % 4) + 100 * Math.floor(Math.random() * 10);
    return new Processes(layOut(plan, { directory, basePort, dynamicPortBase, ...options }) as Placed[], directory);
  }

  agent(name: string): Placed {
    const found = this.agents.find((agent) => agent.name === name);
    if (found === undefined) throw new Error(`no agent ${name}`);
    return found;
  }

  /** `preload`: modules that the process loads before the agent; `flags`: for Node itself; `program`: in place of what is built here. */
  start(
    name: string,
    options: { preload?: readonly string[]; flags?: readonly string[]; env?: NodeJS.ProcessEnv; program?: string } = {},
  ): void {
    const agent = this.agent(name);
    const { preload = [], flags = [], env = {}, program = steppe } = options;
    const imports = preload.map((module) => `--import=${module}`);
    const child = spawn(process.execPath, [...flags, ...imports, program, "agent", `-config=${agent.file}`], {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
    });
    this.#starts.set(name, this.startsOf(name) + 1);
    const log = createWriteStream(join(this.directory, `${name}.log`), { flags: "a" });
    child.stdout.pipe(log, { end: false });
    child.stderr.pipe(log, { end: false });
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
    endTasksOf(this.directory);
    rmSync(this.directory, { recursive: true, force: true });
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
    if (answer.status !== 200) throw new Error(`${path} at ${name}: ${answer.status} ${answer.text}`);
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

/**
 * Tasks outlive their agents, as they should; those of a test would go on for ever, keep their ports, and slow down what runs after it.
 * Each is known by its directory, which its supervisor's command line or its own environment names.
 */
function endTasksOf(directory: string): void {
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)) {
    try {
      const names = (file: string): boolean => readFileSync(`/proc/${pid}/${file}`, "latin1").includes(`${directory}/`);
      if (names("cmdline") || names("environ")) process.kill(Number(pid), "SIGKILL");
    } catch {
      // It has ended meanwhile, or is none of ours.
    }
  }
}

const PORTS_OF_A_WORKER = 1_100;
/** Ranges follow each other: one that was handed out looks free until its agents have started. */
let nextOffset = Math.floor(Math.random() * PORTS_OF_A_WORKER);

/** A range of ports that nobody listens on, outside of those that the kernel and the schedulers of clusters hand out. */
export async function freePorts(count: number): Promise<number> {
  for (let attempt = 0; attempt < 50; attempt++) {
    if (nextOffset + count > PORTS_OF_A_WORKER) nextOffset = 0;
    const base = 11_000 + PORTS_OF_A_WORKER * (WORKER % 8) + nextOffset;
    nextOffset += count;
    const ports = Array.from({ length: count }, (_, offset) => base + offset);
    const free = await Promise.all(ports.map(isFree));
    if (free.every(Boolean)) return base;
  }
  throw new Error("no free range of ports");
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

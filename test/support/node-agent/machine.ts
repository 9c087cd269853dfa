import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Allocation, TaskState } from "@steppe/structs";

import { killProcessesOf, unmountSecretsIn } from "../leaks.mjs";
import { until } from "../until.js";
import { Processes } from "../processes/processes.js";

const BOOT_ID = new URL("boot-id.mjs", import.meta.url).href;
const AGENT_FAULTS = new URL("agent-faults.mjs", import.meta.url).href;
const WALL_CLOCK = new URL("wall-clock.mjs", import.meta.url).href;

/** Writes `block("restart", { attempts: 0 })` as HCL. */
export const block = (name: string, fields: object, inner = ""): string =>
  `${name} {\n${Object.entries(fields)
    .map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
    .join("")}${inner}\n}\n`;

export const NO_ATTEMPTS = block("restart", { attempts: 0, mode: "fail" });

export const template = (destination: string, data: string, fields: object = {}): string =>
  block("template", { destination, data, splay: "0s", ...fields });

/** The text of a template for the value of the variable `nomad/jobs/NAME`. */
export const valueOf = (name: string): string => `{{ with nomadVar "nomad/jobs/${name}" }}{{ .value }}{{ end }}`;

export const IDLE = "while :; do sleep 1 & wait $!; done";

/** A server and a node as processes. The node's agent can be restarted, and its machine rebooted. */
export class Machine {
  #boots = 0;

  private constructor(readonly cluster: Processes) {}

  /**
   * `program`: in place of the node's first agent. `config`: for the node, beside its `client` block. `server`: the
   * server's block. The cluster also has a node `spare`, which is not started.
   */
  static async start(
    client: object = {},
    program?: string,
    config: object = {},
    server: object = { heartbeat_grace: "1h" },
  ): Promise<Machine> {
    const options = { "driver.raw_exec.enable": "true", "driver.allowlist": "raw_exec" };
    const plan = [
      { name: "server", region: "global", role: "server" },
      { name: "node", region: "global", role: "client", config },
      { name: "spare", region: "global", role: "client" },
    ] as const;
    const machine = new Machine(
      await Processes.layOut(plan, {
        server,
        client: { network_interface: "lo", cpu_total_compute: 10_000, options, ...client },
      }),
    );
    machine.cluster.start("server");
    machine.startAgent(program);
    await machine.cluster.waitForNodes("server", 1);
    return machine;
  }

  get dataDir(): string {
    return this.cluster.agent("node").dataDir;
  }

  /** `aheadMs`: by how much the agent's wall clock is ahead. `fault`: one of `agent-faults.mjs`. */
  startAgent(program?: string, { aheadMs = 0, fault = "" } = {}): void {
    const env = { TEST_BOOT_ID: `boot ${this.#boots}`, TEST_AHEAD_MS: String(aheadMs), TEST_FAULT: fault };
    const preload = [BOOT_ID, ...(aheadMs === 0 ? [] : [WALL_CLOCK]), ...(fault ? [AGENT_FAULTS] : [])];
    this.cluster.start("node", { preload, env, ...(program && { program }) });
  }

  /** Changes the node's `client` block for its next agent. */
  configure(client: object): void {
    const { file, config } = this.cluster.agent("node") as { file: string; config: { client: object } };
    writeFileSync(file, JSON.stringify({ ...config, client: { ...config.client, ...client } }));
  }

  /** Kills the agent and the tasks, and takes away what was in memory. The next agent has another boot ID. */
  async powerOff(): Promise<void> {
    await this.cluster.kill("node", "SIGKILL");
    this.killWatchdog();
    await this.killTasks();
    unmountSecretsIn(this.dataDir);
    this.#boots++;
  }

  /** Kills the watchdog and its keeper. Returns how many processes there were. */
  killWatchdog(): number {
    return killProcessesOf(join(this.dataDir, "client/watchdog"));
  }

  /** Each supervisor is killed first, so that it cannot record its task's exit. */
  async killTasks(): Promise<void> {
    killProcessesOf(join(this.dataDir, "client/drivers"));
    killProcessesOf(join(this.dataDir, "alloc"));
    await until(() => this.lines("pids").every((pid) => !isAlive(pid)), "the end of all tasks");
  }

  /** Starts the agent while no server runs, and waits until it has recovered its tasks and found that out. */
  async startAgentAlone({ aheadMs = 0 } = {}): Promise<void> {
    await this.cluster.kill("server", "SIGTERM");
    const logged = this.cluster.log("node").length;
    this.startAgent(undefined, { aheadMs });
    await until(() => this.cluster.log("node").slice(logged).includes("cannot reach the servers"), "the agent's start");
  }

  async startServer(): Promise<void> {
    this.cluster.start("server");
    await this.cluster.waitForLeader("global");
  }

  /** A task that notes each start in the file `NAME`, with the value of `$NOTE`. */
  task(name: string, more = "", script = IDLE, resources = ""): string {
    const note = `echo $$ >>${this.path("pids")}; echo "started $NOTE" >>${this.path(name)}`;
    return `task "${name}" {
      driver      = "raw_exec"
      kill_signal = "SIGTERM"
      ${block("config", { command: "/bin/sh", args: ["-c", `${note}; ${script}`] })}
      ${block("resources", { cpu: 10, memory: 16 }, resources)}
      ${more}
    }\n`;
  }

  async submit(id: string, group: string, type = "service"): Promise<void> {
    const JobHCL = `job "${id}" {
      type = "${type}"
      ${type === "service" ? "update { max_parallel = 0 }" : ""}
      group "g" {
        ${block("reschedule", { attempts: 0, unlimited: false })}
        ${group}
      }
    }`;
    await this.send("PUT", "/v1/jobs", {
      Job: await this.send("PUT", "/v1/jobs/parse", { JobHCL, Canonicalize: true }),
    });
  }

  /** Submits a job, and waits until these tasks have begun and the servers know it. */
  async run(id: string, group: string, ...tasks: string[]): Promise<void> {
    await this.submit(id, group);
    for (const task of tasks.length > 0 ? tasks : [id]) {
      await this.awaitStarts(task, 1);
      await this.awaitState(id, task, ({ StartedAt }) => StartedAt);
    }
  }

  async setVariable(name: string, value: string): Promise<void> {
    await this.send("PUT", `/v1/var/nomad/jobs/${name}`, { Items: { value } });
  }

  /** Repeats the request until a server accepts it. */
  send<T>(method: string, path: string, body?: unknown): Promise<T> {
    return until(async () => {
      const { status, text } = await this.cluster.request("server", path, { method, body });
      if (status === 400) throw new Error(text);
      return status < 300 && ((JSON.parse(text || "{}") ?? []) as T);
    }, `${method} ${path}`) as Promise<T>;
  }

  /** The job's newest allocation. */
  allocation(job: string): Promise<Allocation> {
    return until(async () => {
      const all = await this.send<Allocation[]>("GET", `/v1/job/${job}/allocations`);
      return all.sort((a, b) => b.CreateIndex - a.CreateIndex)[0];
    }, `an allocation of ${job}`);
  }

  async awaitStatus(job: string, status: string): Promise<void> {
    await until(async () => (await this.allocation(job)).ClientStatus === status, `${job} to be ${status}`);
  }

  /** A failed task fails the test. */
  awaitState(job: string, task: string, check: (state: TaskState) => unknown = () => true): Promise<TaskState> {
    return until(async () => {
      const state = (await this.allocation(job)).TaskStates?.[task];
      if (state && check(state)) return state;
      if (state?.Failed) throw new Error(state.Events?.map(({ DisplayMessage }) => DisplayMessage).join("\n"));
    }, `task ${task} of ${job} to pass ${check}`);
  }

  awaitEvent(job: string, pattern: RegExp, task = job): Promise<TaskState> {
    return this.awaitState(job, task, ({ Events }) =>
      Events?.some((one) => pattern.test(`${one.Type}: ${one.DisplayMessage}`)),
    );
  }

  async awaitStarts(task: string, count: number): Promise<void> {
    await until(() => this.lines(task).length >= count, `start ${count} of ${task}`);
  }

  async taskPath(job: string, file: string): Promise<string> {
    return join(this.dataDir, "alloc", (await this.allocation(job)).ID, job, file);
  }

  /** A file of the task that has its job's name. */
  async read(job: string, file: string): Promise<string> {
    return readFileSync(await this.taskPath(job, file), "utf8");
  }

  async awaitContent(job: string, file: string, content: string): Promise<void> {
    await until(async () => (await this.read(job, file)) === content, `${file} of ${job} to be ${content}`);
  }

  async tags(service: string): Promise<string[]> {
    return (await this.send<{ Tags: string[] }[]>("GET", `/v1/service/${service}`)).flatMap(({ Tags }) => Tags);
  }

  path(name: string): string {
    return join(this.cluster.directory, `${name}.notes`);
  }

  lines(name: string): string[] {
    return existsSync(this.path(name)) ? readFileSync(this.path(name), "utf8").split("\n").slice(0, -1) : [];
  }
}

export function isAlive(pid: string): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  } catch {
    return false;
  }
}

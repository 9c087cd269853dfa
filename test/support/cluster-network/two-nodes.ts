// A server and two nodes, each in a network namespace of its own. As on rented machines, `eth0` is public and has the
// default route, `eth1` is private, and FORWARD drops. Nothing reaches the host's network.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { parseJobFile } from "@steppe/hcl";
import type { Allocation, Job } from "@steppe/structs";

import { Processes } from "../processes/processes.js";
import { Network } from "../machines/network.js";
import { missingBridge } from "../peers/mesh/mesh-cluster.js";
import { missingPrograms } from "../prerequisite.js";
import { NotYet, statusError, until } from "../until.js";

export const missingForTwoNodes = missingBridge ?? missingPrograms("bridge", "conntrack", "nsenter", "unshare");

/** Empties each table in one step, because the agent may add rules at any time. */
export const FLUSH = "printf '*%b\\nCOMMIT\\n' raw nat 'filter\\n:FORWARD DROP [0:0]' mangle | iptables-restore";

const HOSTS = { s: 1, a: 2, b: 3 };
export type MachineName = keyof typeof HOSTS;
const NAMES = Object.keys(HOSTS) as MachineName[];
type StartOptions = Parameters<Processes["start"]>[1];

export interface ProbeResult {
  readonly error?: string;
  readonly id?: string;
  readonly caller?: string;
  readonly received?: number;
  readonly ms?: number;
  readonly timesMs?: number[];
  readonly status?: number;
  readonly text?: string;
}

export class TwoNodes {
  /** The probe in a machine's own network also holds its namespace. */
  readonly #probes = new Map<MachineName, ChildProcess>();
  readonly #bridge = "two";
  readonly #allocationIds = new Set<string>();

  private constructor(
    readonly agents: Processes,
    readonly publicNetwork: Network,
    readonly privateNetwork: Network,
  ) {}

  static async start(): Promise<TwoNodes> {
    const plan = NAMES.map((name) => ({ name, region: "global", role: name === "s" ? "server" : "client" }) as const);
    const networks = [{ ipv4: "203.0.113", hasRouter: true }, { ipv4: "10.0.0" }].map((one) => Network.create(one));
    const cluster = new TwoNodes(await Processes.layOut(plan), await networks[0], await networks[1]);
    try {
      mkdirSync(cluster.directory);
      copyFileSync(fileURLToPath(new URL("probe.mjs", import.meta.url)), join(cluster.directory, "probe.mjs"));
      for (const name of NAMES) {
        await cluster.#boot(name);
        cluster.configure(name);
        cluster.startAgent(name);
      }
      const isReady = ({ Status }: { Status: string }) => Status === "ready";
      await until(async () => (await cluster.api<[]>("/v1/nodes")).filter(isReady).length === 2, "two nodes");
    } catch (error) {
      await cluster.dispose();
      throw error;
    }
    return cluster;
  }

  /** Has the probe and its sockets. */
  get directory(): string {
    return join(this.agents.directory, "probes");
  }

  address(name: MachineName): string {
    return this.privateNetwork.address(HOSTS[name]);
  }

  /** Writes an agent's configuration, for its next start. */
  configure(name: MachineName, more: object = {}): void {
    const { file, dataDir } = this.agents.agent(name);
    const address = this.address(name);
    const common = { name, data_dir: dataDir, advertise: { http: address, rpc: address, serf: address } };
    const server = { enabled: true, bootstrap_expect: 1, heartbeat_grace: "1h", ...more };
    const client = {
      enabled: true,
      servers: [`${this.address("s")}:4646`],
      cpu_total_compute: 10_000,
      options: { "driver.raw_exec.enable": "true", "driver.allowlist": "raw_exec,exec" },
      bridge_network_name: this.#bridge + name,
      ...more,
    };
    writeFileSync(file, JSON.stringify({ ...common, ...(name === "s" ? { server } : { client }) }));
  }

  startAgent(name: MachineName, options?: StartOptions): void {
    this.agents.start(name, { ...options, prefix: this.#enter(name) });
  }

  /** Runs a script in a machine's network. */
  shell(name: MachineName, script: string): string {
    const [program, ...args] = this.#enter(name);
    return execFileSync(program, [...args, "sh", "-ec", script], { encoding: "utf8" });
  }

  /** Ends the agent, the allocations' processes and namespaces, and gives the machine a new, empty network. */
  async reboot(name: MachineName, allocations: readonly Allocation[]): Promise<void> {
    await this.agents.kill(name, "SIGKILL");
    for (const { ID } of allocations) removeNamespace(ID);
    for (const network of [this.publicNetwork, this.privateNetwork]) network.unplug(HOSTS[name]);
    await this.#stopProbe(name);
    await this.#boot(name);
  }

  /** Has the probe of an allocation or of a machine do something: see `probe.mjs`. */
  async probe(from: { ID: string } | MachineName, operation: string, request: object): Promise<ProbeResult> {
    const socket = connect(join(this.directory, typeof from === "string" ? from : from.ID.slice(0, 8)));
    socket.end(JSON.stringify({ operation, ...request }));
    const text = (await socket.toArray()).join("");
    if (text === "") throw new NotYet("the probe has ended");
    return JSON.parse(text) as ProbeResult;
  }

  async api<T>(path: string, method = "GET", body?: unknown): Promise<T> {
    const {
      status,
      text = "",
      error,
    } = await this.probe("s", "fetch", { url: `http://127.0.0.1:4646${path}`, method, body });
    if (status !== 200) throw statusError(path, status ?? 503, error ?? text);
    return JSON.parse(text || "null") as T;
  }

  /** A group whose task is the probe. `network` and `more` are lines of its network block and of its own. */
  group(name: string, node: string, { network = 'mode = "cluster"', more = "" } = {}): string {
    const args = [`${this.directory}/probe.mjs`, `${this.directory}/\${NOMAD_SHORT_ALLOC_ID}`, "${NOMAD_ALLOC_ID}"];
    return `group "${name}" {
      constraint {
        attribute = "\${node.unique.name}"
        regexp    = "${node}"
      }
      restart { delay = "100ms" }
      update { min_healthy_time = "100ms" }
      network {
        ${network}
      }
      ${more}
      task "probe" {
        driver = "raw_exec"
        config {
          command = "${process.execPath}"
          args    = ${JSON.stringify(args)}
        }
        resources {
          cpu    = 10
          memory = 128
        }
      }
    }`;
  }

  async submit(text: string): Promise<Job> {
    const Job = parseJobFile(text, { filename: "job.nomad.hcl", canonicalize: true, nowMs: () => 0 }) as Job;
    await this.api(`/v1/jobs?namespace=${Job.Namespace}`, "PUT", { Job });
    return Job;
  }

  /** Registers a job, and returns its allocations in the order of their names once their probes respond. */
  async run(text: string): Promise<Allocation[]> {
    return await this.running(await this.submit(text));
  }

  running({ ID, Namespace, TaskGroups }: Job): Promise<Allocation[]> {
    const count = TaskGroups.reduce((sum, { Count }) => sum + Count, 0);
    return until(async () => {
      const stubs = await this.api<Allocation[]>(`/v1/job/${ID}/allocations?namespace=${Namespace}`);
      for (const stub of stubs) this.#allocationIds.add(stub.ID);
      const live = stubs.filter((one) => one.DesiredStatus === "run" && one.ClientStatus === "running");
      const events = stubs.map(
        ({ Name, TaskStates }) => `${Name}: ${TaskStates?.["probe"]?.Events?.at(-1)?.DisplayMessage}`,
      );
      if (live.length !== count) throw new NotYet(events.join("\n"));
      for (const one of live) await this.probe(one, "who", { host: "127.0.0.1" });
      const read = (one: Allocation) => this.api<Allocation>(`/v1/allocation/${one.ID}?namespace=${Namespace}`);
      return (await Promise.all(live.map(read))).sort((a, b) => a.Name.localeCompare(b.Name));
    }, `the allocations of ${ID}`);
  }

  async dispose(): Promise<void> {
    const directories = NAMES.map((name) => join(this.agents.agent(name).dataDir, "alloc")).filter(existsSync);
    const ids = [...this.#allocationIds, ...directories.flatMap((directory) => readdirSync(directory))];
    for (const name of NAMES) await this.agents.kill(name, "SIGKILL");
    for (const id of ids) removeNamespace(id);
    for (const name of NAMES) await this.#stopProbe(name);
    await this.agents.dispose();
    await Promise.all([this.publicNetwork.destroy(), this.privateNetwork.destroy()]);
    for (const name of NAMES) rmSync(`/var/run/cni/${this.#bridge}${name}`, { recursive: true, force: true });
  }

  #enter(name: MachineName): string[] {
    return ["nsenter", `--target=${this.#probes.get(name)?.pid}`, "--net"];
  }

  async #boot(name: MachineName): Promise<void> {
    const probe = [process.execPath, join(this.directory, "probe.mjs"), join(this.directory, name), name];
    const script = 'ip link set lo up && iptables -P FORWARD DROP && echo ready && exec "$@"';
    const child = spawn("unshare", ["--net", "sh", "-c", script, "sh", ...probe], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    this.#probes.set(name, child);
    await once(child.stdout, "data");
    this.publicNetwork.plugIn(HOSTS[name], child.pid!, "eth0");
    this.privateNetwork.plugIn(HOSTS[name], child.pid!, "eth1");
  }

  async #stopProbe(name: MachineName): Promise<void> {
    const child = this.#probes.get(name);
    if (!child || child.exitCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "close");
  }
}

/** Kills the processes in an allocation's network namespace, and deletes it. */
function removeNamespace(id: string): void {
  if (!existsSync(`/run/netns/${id}`)) return;
  const script = 'for pid in $(ip netns pids "$0"); do kill -9 "$pid"; done; ip netns delete "$0"';
  execFileSync("sh", ["-c", script, id], { stdio: "ignore" });
}

import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "../until.js";
import { type AgentPlan, Processes } from "../processes/processes.js";

export const SECOND_NS = 1e9;

/** Real servers and nodes, and a file to which tasks append what they do. */
export class FeatureCluster {
  readonly processes: Processes;
  readonly journalFile: string;

  private constructor(processes: Processes) {
    this.processes = processes;
    this.journalFile = join(processes.agent("s1").dataDir, "..", "journal");
    appendFileSync(this.journalFile, "");
  }

  static async start(servers: number, nodes: number, client: object = {}): Promise<FeatureCluster> {
    const plan = (prefix: string, count: number, role: AgentPlan["role"]) =>
      Array.from({ length: count }, (_, at) => ({ name: `${prefix}${at + 1}`, region: "global", role }));
    const processes = await Processes.layOut([...plan("s", servers, "server"), ...plan("n", nodes, "client")], {
      // However long a restart of an agent takes, its node must not be lost.
      server: { heartbeat_grace: "1h" },
      client: { network_interface: "lo", ...client },
    });
    processes.startAll();
    await processes.waitForNodes("s1", nodes);
    return new FeatureCluster(processes);
  }

  /** A request to a running server. Without a body it is a read, and is repeated while there is no leader. */
  json(path: string, body?: unknown, method = body === undefined ? "GET" : "PUT") {
    const send = () => this.processes.json(this.processes.running()[0].name, path, { method, body });
    return method === "GET" ? until(send, path) : send();
  }

  /** Registers a job whose one task runs a shell script. `$JOURNAL` is the file. */
  run(ID: string, script: string, { job = {}, group = {}, task = {} } = {}) {
    const Config = { command: "/bin/sh", args: ["-c", script] };
    const common = { Resources: { CPU: 20, MemoryMB: 32 }, Env: { JOURNAL: this.journalFile } };
    const Tasks = [{ Name: "t", Driver: "raw_exec", Config, ...common, ...task }];
    return this.json("/v1/jobs", { Job: { ID, TaskGroups: [{ Name: "g", Tasks, ...group }], ...job } });
  }

  async running(job: string) {
    const all = await this.json(`/v1/job/${job}/allocations`);
    return all.filter(({ ClientStatus }) => ClientStatus === "running");
  }

  deployed(job: string) {
    return until(async () => (await this.json(`/v1/job/${job}/deployment`)).Status === "successful", `${job} deployed`);
  }

  /** The lines of the journal that begin with this word, without it. */
  journal(word: string): string[] {
    const lines = readFileSync(this.journalFile, "utf8").split("\n");
    return lines.filter((line) => line.startsWith(`${word} `)).map((line) => line.slice(word.length + 1));
  }

  /** Kills the leader, and starts it again once the others have elected a new one. */
  async killLeader(): Promise<void> {
    const leader = await this.processes.waitForLeader("global");
    await this.processes.kill(leader, "SIGKILL");
    await this.processes.waitForLeader("global");
    this.processes.start(leader);
    await until(() => this.processes.json(leader, "/v1/nodes"), `${leader} to return`);
  }

  async restartNode(name: string): Promise<void> {
    await this.processes.kill(name, "SIGKILL");
    this.processes.start(name);
    await until(() => this.processes.json(name, "/v1/agent/health"), `${name} to return`);
  }
}

/** The highest count that the lines reach, where one that begins with `+` adds 1 and any other subtracts 1. */
export function peakOf(lines: readonly string[], from = 0): number {
  let count = from;
  return Math.max(from, ...lines.map((line) => (count += line.startsWith("+") ? 1 : -1)));
}

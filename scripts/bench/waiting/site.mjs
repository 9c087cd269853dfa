// A running cluster of Steppe or Nomad as its user has it: an address, a token, a command line and job files.
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { checkedGet, until } from "../api.mjs";
import { requestOnce } from "../connection.mjs";
import { startNodeAgent, untilNodesReady } from "../node-agents.mjs";
import { createToken, withToken } from "../security.mjs";

const NODES = 2;
const COMMAND_TIMEOUT_MS = 300_000;
const RULES = `
namespace "default" {
  policy = "write"
  variables {
    path "*" {
      capabilities = ["write", "read", "list"]
    }
  }
}
node {
  policy = "write"
}`;

export const missingRoot = () => (process.getuid?.() === 0 ? undefined : "Nomad's node agent needs root");

export class Site {
  /** @type {{ id: string, name: string, dataDir: string, process: import("node:child_process").ChildProcess }[]} */
  nodes = [];

  constructor(cluster, leader, token) {
    Object.assign(this, { cluster, leader, token, address: withToken(leader, token) });
  }

  static async start(cluster) {
    await cluster.start();
    const [{ address }] = await cluster.leaderFirst();
    return new Site(cluster, address, await createToken(address, RULES));
  }

  async get(path) {
    return (await checkedGet(this.address, path)).json;
  }

  /** Runs the program's own command line, and returns its output. Throws if it fails. */
  async command(...words) {
    const [program, ...first] = this.cluster.program;
    // The user's own settings for either program must not reach the command.
    const env = {
      PATH: process.env.PATH,
      HOME: join(this.cluster.directory, "home"),
      CHECKPOINT_DISABLE: "1",
      NOMAD_ADDR: this.leader,
      NOMAD_TOKEN: this.token,
      NOMAD_CACERT: this.cluster.extra.tls.ca_file,
    };
    const options = { env, timeout: COMMAND_TIMEOUT_MS, maxBuffer: Infinity };
    return (await promisify(execFile)(program, [...first, ...words], options)).stdout;
  }

  /** Writes the file of a job with one group and one task, and returns its path. The parts are HCL. */
  writeJob(id, { job = "", group = "", task, cpu = 20 }) {
    const file = join(this.cluster.directory, `${id}.nomad.hcl`);
    const text = `job "${id}" {
      ${job}
      group "g" {
        ${group}
        ephemeral_disk { size = 10 }
        task "t" {
          ${task}
          resources {
            cpu    = ${cpu}
            memory = 32
          }
          logs {
            max_files     = 1
            max_file_size = 1
          }
        }
      }
    }\n`;
    writeFileSync(file, text);
    return file;
  }

  /** The job's allocations whose tasks run or are about to. */
  async liveAllocations(id) {
    const allocations = await this.get(`/v1/job/${id}/allocations`);
    return allocations.filter(({ ClientStatus }) => ClientStatus === "pending" || ClientStatus === "running");
  }

  /** Stops a job, and waits until its tasks have exited. */
  async stopJob(id) {
    const { status, body } = await requestOnce(this.address, "DELETE", `/v1/job/${id}`);
    if (status !== 200) throw new Error(`stopping ${id}: ${status} ${body}`);
    await until(`the end of ${id}`, async () => (await this.liveAllocations(id)).length === 0, { intervalMs: 50 });
  }

  /** Stops all services, so that the nodes remove their tasks' cgroups. */
  async stop() {
    if (this.nodes.length === 0) return;
    const services = await this.get(`/v1/jobs?filter=${encodeURIComponent('Type == "service"')}`);
    for (const { ID } of services.filter(({ Stop }) => !Stop)) await this.stopJob(ID);
  }
}

/** `task` of `writeJob` for a process. */
export const rawExec = (command, ...args) => `
  driver = "raw_exec"
  config {
    command = "${command}"
    args    = ${JSON.stringify(args)}
  }`;

export async function startWithNodes(cluster, { engine }) {
  const site = await Site.start(cluster);
  const agents = Array.from({ length: NODES }, (_, index) => startNodeAgent(cluster, { index, engine }));
  const ready = await untilNodesReady(site.address, NODES);
  site.nodes = agents.map((agent) => ({ ...agent, id: ready.find(({ Name }) => Name === agent.name).ID }));
  return site;
}

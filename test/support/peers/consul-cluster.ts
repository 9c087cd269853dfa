import { execFile } from "node:child_process";

import { type AgentPlan, Processes } from "../processes/processes.js";
import { until } from "../until.js";
import { Target } from "./target.js";

export interface Exit {
  readonly code: number;
  /** Standard output, then standard error. */
  readonly output: string;
}

/** Runs a foreign program. It inherits only the PATH: other variables could lead it to other machines. */
export function runProgram(command: readonly string[], directory: string, variables: object): Promise<Exit> {
  const env = { PATH: process.env["PATH"], HOME: directory, TMPDIR: directory, CHECKPOINT_DISABLE: "1", ...variables };
  const options = { cwd: directory, env, timeout: 120_000, maxBuffer: 2 ** 26 };
  return new Promise((resolve) => {
    const child = execFile(command[0], command.slice(1), options, (_error, stdout, stderr) =>
      resolve({ code: child.exitCode ?? -1, output: stdout + stderr }),
    );
    child.stdin?.end();
  });
}

/** Starts the server `s1` in the region `dc1` and these other agents, with ACLs that are not bootstrapped yet. */
export async function startConsulCluster(others: readonly AgentPlan[]): Promise<Processes> {
  const cluster = await Processes.layOut([{ name: "s1", region: "dc1", role: "server" }, ...others], {
    config: { acl: { enabled: true } },
  });
  cluster.startAll();
  await cluster.waitForLeader("dc1");
  return cluster;
}

/** The Consul API of an agent, with the cluster's token, once the catalog has all agents. */
export async function consulOf(cluster: Processes, name: string): Promise<Target> {
  const target = new Target(`http://${cluster.agent(name).consul}`, () => cluster.dispose());
  target.token = cluster.token;
  const countHealthy = async () => (await target.json<unknown[]>("GET /v1/health/state/passing")).length;
  const agents = cluster.agents.filter(({ region }) => region === "dc1");
  await until(async () => (await countHealthy()) >= agents.length, "all agents in the catalog");
  return target;
}

// What a node agent and its helper processes cost while they run `raw_exec` tasks that sleep, beside the `nomad` on the
// PATH. The tasks' own processes are not counted.
import { pause, until } from "../api.mjs";
import { alternate, writeRate } from "../beside.mjs";
import { NOMAD } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { startNodeAgent, untilNodesReady } from "../node-agents.mjs";
import { cpuMs, processTree, proportionalMiB, withCleanUp } from "../processes.mjs";

export const name = "node-agent";
const TIMEOUT_MS = 120_000;

export async function run(context) {
  if (process.getuid?.() !== 0) throw new Skipped("Nomad's node agent needs root");
  const stage = (cluster, ...rest) => withCleanUp(cluster.directory, () => measure(cluster, ...rest));
  await alternate(context, { peer: NOMAD, stage, options: { count: 1 } });
}

async function measure(cluster, { tasks, seconds }, record) {
  await cluster.start();
  const [server] = cluster.servers;
  const agent = startNodeAgent(cluster).process;
  const own = () => processTree(agent.pid).filter((one) => one.name !== "sleep");
  const sum = (read) => own().reduce((total, { pid }) => total + read(pid), 0);
  const running = () => processTree(agent.pid).length - own().length;
  await untilNodesReady(server.address, 1);
  record("agent.memory.idle", "memory of a node agent without tasks", "MiB", sum(proportionalMiB));
  await scale(server, tasks);
  await until(`${tasks} running tasks`, () => running() === tasks);
  await pause(seconds * 1000);
  const [beforeMs, startedAt] = [sum(cpuMs), performance.now()];
  await pause(2 * seconds * 1000);
  const share = (100 * (sum(cpuMs) - beforeMs)) / (performance.now() - startedAt);
  record("agent.memory.tasks", `memory of a node agent with ${tasks} tasks`, "MiB", sum(proportionalMiB));
  record("agent.cpu", `processor use of a node agent with ${tasks} tasks`, "%", share);
  await scale(server, 0);
  await until("the end of the tasks", () => running() === 0);
}

function scale(server, Count) {
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sleep", args: ["600"] },
    Resources: { CPU: 20, MemoryMB: 16 },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
  };
  const group = { Name: "g", Count, EphemeralDisk: { SizeMB: 10 }, Tasks: [task] };
  const body = JSON.stringify({ Job: { ID: "sleep", Type: "service", Datacenters: ["dc1"], TaskGroups: [group] } });
  const make = () => ({ method: "PUT", path: "/v1/jobs", body });
  return writeRate(server.address, { connections: 1, total: 1, maxMs: TIMEOUT_MS, make });
}

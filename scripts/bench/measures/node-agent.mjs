// What a node agent and its helper processes cost while they run `raw_exec` tasks that sleep, beside the `nomad` on the
// PATH. The tasks' own processes are not counted.
import { pause, until } from "../api.mjs";
import { alternate } from "../beside.mjs";
import { NOMAD } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { scaleSleepers, startNodeAgent, untilNodesReady } from "../node-agents.mjs";
import { cpuMs, processTree, proportionalMiB, withCleanUp } from "../processes.mjs";

export const name = "node-agent";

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
  await scaleSleepers(server, tasks);
  await until(`${tasks} running tasks`, () => running() === tasks);
  await pause(seconds * 1000);
  const [beforeMs, startedAt] = [sum(cpuMs), performance.now()];
  await pause(2 * seconds * 1000);
  const share = (100 * (sum(cpuMs) - beforeMs)) / (performance.now() - startedAt);
  record("agent.memory.tasks", `memory of a node agent with ${tasks} tasks`, "MiB", sum(proportionalMiB));
  record("agent.cpu", `processor use of a node agent with ${tasks} tasks`, "%", share);
  await scaleSleepers(server, 0);
  await until("the end of the tasks", () => running() === 0);
}

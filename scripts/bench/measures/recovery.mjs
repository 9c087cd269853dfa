// How long a killed node agent takes from its next start until it supervises all its `raw_exec` tasks again.
import { once } from "node:events";
import { open } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";

import { checkedGet, until } from "../api.mjs";
import { alternateBuilds } from "../builds.mjs";
import { Cluster } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { scaleSleepers, startNodeAgent, untilNodesReady } from "../node-agents.mjs";
import { cpuMs, processTree, residentMiB, withCleanUp } from "../processes.mjs";
import { median } from "../statistics.mjs";

export const name = "recovery";
export const onlyByName = true;

const RESTARTS = 3;

export async function run(context) {
  if (process.getuid?.() !== 0) throw new Skipped("the tasks' cgroups and mounts need root");
  const { basePort, directory, nodes, sizes } = context;
  const options = { name, count: 1, basePort, directory, node: nodes[0].path, settings: { heartbeat_grace: "1h" } };
  await alternateBuilds(context, `${sizes.recoveredTasks} tasks`, (script) => {
    const cluster = new Cluster({ ...options, script });
    return withCleanUp(cluster.directory, () => measure(cluster, sizes.recoveredTasks));
  });
}

async function measure(cluster, tasks) {
  const [server] = (await cluster.start()).servers;
  const agent = startNodeAgent(cluster);
  const running = async () =>
    (await checkedGet(server.address, "/v1/allocations")).json.filter(({ ClientStatus }) => ClientStatus === "running");
  const scale = async (count) => {
    await scaleSleepers(server, count);
    await until(`${count} running tasks`, async () => (await running()).length === count, { intervalMs: 1000 });
  };
  await untilNodesReady(server.address, 1);
  await scale(tasks);
  const directories = (await running()).map(({ ID }) => join(agent.dataDir, "alloc", ID, "t/secrets"));
  const sleepers = processTree(agent.process.pid).filter((one) => one.name === "sleep");
  const [durations, processorTimes] = [new Array(RESTARTS), new Array(RESTARTS)];
  for (let restart = 0; restart < RESTARTS; restart++) {
    await cluster.kill(agent);
    const beganAt = performance.now();
    cluster.startServer(agent);
    for (const secrets of directories) await until("a task's API", () => servesTaskApi(secrets), { intervalMs: 20 });
    durations[restart] = performance.now() - beganAt;
    processorTimes[restart] = cpuMs(agent.process.pid);
  }
  if (sleepers.some(({ pid }) => residentMiB(pid) === undefined)) throw new Error("a task has not survived");
  await scale(0);
  return { "recovery.duration": median(durations), "recovery.processor": median(processorTimes) };
}

/** A hook opens this socket after the driver has found the task. Its whole path would be too long to connect to. */
async function servesTaskApi(secrets) {
  const directory = await open(secrets);
  const socket = connect(`/proc/self/fd/${directory.fd}/api.sock`);
  try {
    await once(socket, "connect");
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
    await directory.close();
  }
}

import { readFileSync } from "node:fs";

import { afterEach, expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";
import { hasDoneItsWork, isShuttingDown, type Task } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, shellTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

async function setUp(clock = systemClock) {
  const [server, dataDir] = [await startServer(), await temporaryDirectory()];
  const config = { options: { "driver.allowlist": "raw_exec" }, cni_path: dataDir };
  const start = (servers = [server.address]) =>
    startClient(() => servers, dataDir, config, undefined, undefined, clock);
  const lines = (file: string): string[] => readFileSync(`${dataDir}/${file}`, "utf8").split("\n").slice(0, -1);
  const task = (Name: string, fields: Partial<Task> = {}, exit = "exit 0"): Task => {
    const note = `echo ${Name} >>${dataDir}`;
    const script = `trap '${note}/stops; ${exit}' USR1; ${note}/starts; while :; do sleep 1000 & wait; done`;
    return shellTask(script, { Name, KillSignal: "SIGUSR1", ...fields });
  };
  return { server, start, lines, task, client: await start() };
}

test("a shutdown stops tasks in their order, ends no allocation, and the next agent runs them again", async () => {
  const { server, client, start, lines, task } = await setUp();
  const work = allocation([
    task("sidecar", { Lifecycle: { Hook: "prestart", Sidecar: true } }),
    task("main", {}, "exit 1"),
    task("leader", { Leader: true }),
    shellTask("true", { Name: "after", Lifecycle: { Hook: "poststop", Sidecar: false } }),
  ]);
  server.assign(allocation([task("system")], { type: "system" }), work);
  await until(() => lines("starts").length === 4, "the tasks");
  await client.announceShutdown();
  expect(isShuttingDown(server.node)).toBe(true);
  await client.interruptTasks();
  await client.stop({ leaveTasksRunning: true });
  expect(lines("stops")).toEqual(["leader", "main", "sidecar", "system"]);
  const { ClientStatus, TaskStates } = server.updates.get(work.ID);
  expect([ClientStatus, TaskStates["main"].Health, TaskStates["after"].StartedAt]).toEqual([
    "running",
    "unhealthy",
    null,
  ]);
  expect(TaskStates["leader"].Events.slice(-2).map(({ Type }) => Type)).toEqual(["Node Shutting Down", "Terminated"]);

  const next = await start();
  await until(() => lines("starts").length === 8, "the tasks to run again");
  expect(isShuttingDown(server.node)).toBe(false);
  expect([...next.allocation(work.ID).tasks.values()].map(({ state }) => state.Restarts)).toEqual([0, 0, 0, 0]);
});

test("without a server, a task with an endless delay gets its signal, and is killed after five minutes", async () => {
  let skippedMs = 0;
  const monotonicMs = { value: () => systemClock.monotonicMs() + skippedMs };
  const { server, client, lines, task } = await setUp(Object.create(systemClock, { monotonicMs }) as Clock);
  const work = allocation([task("t", { ShutdownDelay: 3600e9, KillTimeout: 30e9 }, ":")]);
  server.assign(work);
  await until(() => lines("starts").length === 1, "the task");
  await server.close();
  const interrupted = Promise.all([client.announceShutdown(), client.interruptTasks()]);
  const runner = client.allocation(work.ID).tasks.get("t");
  await until(() => runner.stored.stopping, "the stop to begin");
  skippedMs = 180_000;
  await until(() => lines("stops").length === 1, "the signal");
  skippedMs = 300_000;
  await interrupted;
  await until(() => !runner.running, "the kill");
  expect([runner.dead, runner.state.Events.at(-1).Signal]).toEqual([false, 9]);
});

test("interrupted work that the servers have given up meanwhile does not count as done, although it exited with 0", async () => {
  const { server, client, start, lines, task } = await setUp();
  const work = allocation([task("t")], { type: "batch" });
  server.assign(work);
  await until(() => lines("starts").length === 1, "the task");
  await client.interruptTasks();
  await client.stop({ leaveTasksRunning: true });
  server.assign({ ...work, DesiredStatus: "stop", AllocModifyIndex: 1000 });
  await start();
  await until(() => server.updates.get(work.ID).ClientStatus === "complete", "its end");
  const reported = { ...work, ...server.updates.get(work.ID) };
  expect(["run", "stop"].map((DesiredStatus) => hasDoneItsWork({ ...reported, DesiredStatus }))).toEqual([
    false,
    false,
  ]);
  expect(lines("starts")).toHaveLength(1);
});

test("a shutdown in the first moment of an agent stops the tasks of the earlier one, also without a server", async () => {
  const { server, client, start, lines, task } = await setUp();
  server.assign(allocation([task("t")], { type: "batch" }));
  await until(() => lines("starts").length === 1, "the task");
  await client.stop({ leaveTasksRunning: true });
  const next = await start([]);
  await next.interruptTasks();
  expect([lines("starts"), lines("stops")]).toEqual([["t"], ["t"]]);
});

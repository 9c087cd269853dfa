import { afterEach, expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";
import type { Task } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { startClient, startServer, stopAgents } from "../agents.js";
import { allocation, shellTask, temporaryDirectory } from "../fixtures.js";

afterEach(stopAgents);

const DependsOn = [{ Namespace: "default", Job: "web", Group: "db", Condition: "healthy" }];
const DOWN = { Unmet: [{ ...DependsOn[0], TaskGroup: "g", JobID: "web", Reason: "it is down" }], Settled: false };
const [STARTING, SETTLED] = [false, true].map((Settled) => ({ Unmet: [], Settled }));
const IDLE = "exec sleep 1000";

/** Runs an allocation whose dependency is down, which does not delay its first start. */
async function run(tasks: Task[]) {
  const [server, dataDir] = [await startServer(), await temporaryDirectory()];
  let skippedMs = 0;
  const clock = Object.create(systemClock, {
    monotonicMs: { value: () => systemClock.monotonicMs() + skippedMs },
    nowMs: { value: () => systemClock.nowMs() + skippedMs },
    // The hook polls every second or two.
    after: { value: (ms, ...rest) => systemClock.after(ms === 1000 || ms === 2000 ? 50 : ms, ...rest) },
  }) as Clock;
  const config = { options: { "driver.allowlist": "raw_exec" }, cni_path: dataDir };
  const start = () => startClient(() => [server.address], dataDir, config, undefined, undefined, clock);
  let client = await start();
  const work = allocation(tasks, { type: "service", group: { DependsOn } });
  server.dependencies = DOWN;
  server.assign(work);
  const state = (task = "t") => client.allocation(work.ID)?.tasks.get(task)?.state;
  const count = (type: string, task = "t") => state(task)?.Events?.filter(({ Type }) => Type === type).length;
  const restartAgent = async () => {
    await client.stop({ leaveTasksRunning: true });
    client = await start();
  };
  const requests = () => server.requests.filter((route) => route === "PUT dependencies").length;
  await until(() => count("Started"), "the first start");
  return {
    server,
    work,
    state,
    count,
    restartAgent,
    skip: (ms: number) => (skippedMs += ms),
    reboot: () => client.interruptTasks().then(restartAgent),
    /** The agent has acted on the first of the two responses. */
    twoRequests: (before = requests()) => until(() => requests() >= before + 2, "two requests"),
  };
}

test("an interrupted task waits for its dependency, and says so", async () => {
  const { server, state, count, reboot, twoRequests } = await run([shellTask(IDLE)]);
  await reboot();
  await twoRequests();
  expect(state().Events.at(-1).DisplayMessage).toBe(
    'Waiting up to 2m0s for job "web" group "db" to be healthy: it is down',
  );
  server.dependencies = STARTING;
  await until(() => count("Started") === 2, "the start");
  expect([state().Restarts, count("Waiting for Dependency")]).toEqual([0, 1]);
});

test("one limit holds for all tasks and across a restart of the agent", async () => {
  const sidecar = shellTask(IDLE, { Name: "side", Lifecycle: { Hook: "prestart", Sidecar: true } });
  const { count, reboot, restartAgent, skip, twoRequests } = await run([sidecar, shellTask(IDLE)]);
  await reboot();
  await twoRequests();
  skip(70_000);
  await restartAgent();
  await twoRequests();
  skip(50_000);
  await until(() => count("Started") === 2, "the start", 45_000);
  expect([count("Starting Without Dependency"), count("Waiting for Dependency")]).toEqual([1, 0]);
});

test("a waiting task can be stopped", async () => {
  const { server, work, count, reboot, twoRequests } = await run([shellTask(IDLE)]);
  await reboot();
  await twoRequests();
  server.stop(work.ID);
  await server.status(work.ID, "complete");
  expect(count("Started")).toBe(1);
});

test("servers of an older release delay no start", async () => {
  const { server, state, count, reboot } = await run([shellTask(IDLE)]);
  server.failures.set("PUT dependencies", { status: 404, times: Infinity });
  await reboot();
  await until(() => count("Started") === 2, "the start");
  expect(state().Events.filter(({ Type }) => Type.includes("Dependency"))).toEqual([]);
});

test("the wait ends when the servers stay away", async () => {
  const { server, state, count, reboot, skip, twoRequests } = await run([shellTask(IDLE)]);
  await reboot();
  await twoRequests();
  await server.close();
  skip(10_000);
  await until(() => count("Started") === 2, "the start");
  expect(state().Events.at(-2).DisplayMessage).toContain("no server responds");
});

const crashing = () =>
  shellTask("exit 1", { RestartPolicy: { Attempts: 1, Interval: 7200e9, Delay: 3600e9, Mode: "fail" } });

test("the return of a dependency ends the restart delay, and gives the attempts back", async () => {
  const { server, state, count, twoRequests } = await run([crashing()]);
  await twoRequests();
  server.dependencies = STARTING;
  await until(() => state().Restarts === 2, "the second crash");
  expect(count("Dependency Recovered")).toBe(0);
  server.dependencies = SETTLED;
  await until(() => state().Restarts === 3, "the third crash");
  expect(count("Dependency Recovered")).toBe(1);
  // This crash is the task's own.
  await twoRequests();
  expect(state()).toMatchObject({ State: "pending", Restarts: 3 });
});

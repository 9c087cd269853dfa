// `stop_on_client_after` while the node's agent restarts, hangs, or does not run.
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import {
  awaitExit,
  awaitSeconds,
  DEADLINE_PATIENCE_MS,
  notingTask,
  outcomeOf,
  stillRuns,
  stopAfter,
  STOPPED,
} from "../../support/node-agent/client-stops.js";
import { block, IDLE, Machine } from "../../support/node-agent/machine.js";
import { until } from "../../support/until.js";

let machine: Machine;
afterEach(() => machine.cluster.dispose());

const RESTART_AT_ONCE = block("restart", { attempts: 5, delay: "0s" });
const POSTSTOP = block("lifecycle", { hook: "poststop" });

async function run(id: string, group: string, type = "service"): Promise<string> {
  await machine.submit(id, group, type);
  await machine.awaitStatus(id, "running");
  await machine.awaitStarts(`${id}-pid`, 1);
  return (await machine.allocation(id)).ID;
}

test("an agent that restarts again and again during an outage does not count from its start", async () => {
  machine = await Machine.start();
  const id = await run("web", stopAfter("6s") + notingTask(machine, "web", 'kill_timeout = "20s"'));
  await machine.cluster.kill("server", "SIGTERM");
  for (let starts = 0; stillRuns(machine, "web"); starts++) {
    expect(starts).toBeLessThan(8);
    await machine.cluster.kill("node", "SIGKILL");
    // Only the disk can tell the next agent about the last contact.
    machine.killWatchdog();
    await machine.startAgentAlone();
    await awaitSeconds(machine, "web", 3).catch(() => undefined);
  }
  await machine.startServer();
  expect(await outcomeOf(machine, id, "web")).toMatchObject({ ClientStatus: "complete", Failed: false, Restarts: 0 });
});

test("after a reboot, the time before it counts", async () => {
  machine = await Machine.start();
  const id = await run("web", stopAfter("1h") + notingTask(machine, "web"));
  await machine.cluster.kill("node", "SIGTERM");
  await machine.powerOff();
  await machine.startAgentAlone({ aheadMs: 2 * 3600_000 });
  const stopping = () => machine.cluster.log("node").includes("unreachable for too long");
  await until(stopping, "the stop", DEADLINE_PATIENCE_MS);
  await machine.startServer();
  expect(await outcomeOf(machine, id, "web")).toMatchObject({ ClientStatus: "complete", Restarts: 0 });
});

test("without an agent the tasks are stopped, and the next agent reports that as its own stop", async () => {
  machine = await Machine.start();
  const [limit, finish] = [stopAfter("2s") + RESTART_AT_ONCE, machine.path("finish")];
  const web = await run("web", limit + notingTask(machine, "web") + machine.task("after", POSTSTOP, "true"));
  const deaf = await run("deaf", limit + notingTask(machine, "deaf", 'kill_timeout = "2s"', ":"));
  const work = await run("work", limit + notingTask(machine, "work"), "batch");
  const script = `echo $$ >>${machine.path("done-pid")}; until [ -e ${finish} ]; do sleep 0.1; done`;
  const done = await run("done", limit + machine.task("done", "", script), "batch");
  await run("plain", notingTask(machine, "plain"));

  await machine.cluster.kill("node", "SIGKILL");
  writeFileSync(finish, "");
  for (const name of ["web", "deaf", "work"]) await awaitExit(machine, name);
  expect(["web", "deaf", "work"].map((name) => machine.lines(`${name}-signals`).length)).toEqual([1, 1, 1]);

  machine.startAgent();
  for (const [name, id] of Object.entries({ web, deaf, work }))
    expect(await outcomeOf(machine, id, name)).toEqual(STOPPED);
  expect(JSON.stringify(await machine.send("GET", `/v1/allocation/${web}`))).toContain("The node's watchdog has sent");
  expect(await outcomeOf(machine, done, "done")).toEqual({ ...STOPPED, events: ["Terminated"] });
  expect(machine.lines("after")).toHaveLength(1);
  // The work has exited with 0, but was interrupted.
  await machine.awaitStarts("work", 2);
  expect((await machine.allocation("work")).ID).not.toBe(work);
  expect([machine.lines("done").length, stillRuns(machine, "plain")]).toEqual([1, true]);
});

test("the tasks of an agent that hangs are stopped, and it does not restart them when it continues", async () => {
  machine = await Machine.start();
  const limit = stopAfter("2s") + RESTART_AT_ONCE;
  const work = await run("work", limit + notingTask(machine, "work"), "batch");
  const web = await run("web", limit + notingTask(machine, "web"));
  // The agent replaces a watchdog that has died.
  machine.killWatchdog();
  await awaitSeconds(machine, "web", 3);
  machine.cluster.signal("node", "SIGSTOP");
  for (const name of ["web", "work"]) await awaitExit(machine, name);
  machine.cluster.signal("node", "SIGCONT");
  for (const [name, id] of Object.entries({ web, work })) expect(await outcomeOf(machine, id, name)).toEqual(STOPPED);
});

test("an agent that runs stops its tasks itself, and they get one signal", async () => {
  machine = await Machine.start();
  const id = await run("web", stopAfter("2s") + notingTask(machine, "web", 'kill_timeout = "8s"', ":"));
  await machine.cluster.kill("server", "SIGTERM");
  await awaitExit(machine, "web");
  await machine.startServer();
  expect([await outcomeOf(machine, id, "web"), machine.lines("web-signals")]).toEqual([STOPPED, ["TERM"]]);
});

test("the replacement does not run beside the old copy, also with a short heartbeat_grace", async () => {
  machine = await Machine.start({}, undefined, {}, { min_heartbeat_ttl: "1s", heartbeat_grace: "1s" });
  const [lock, found] = [machine.path("lock"), machine.path("found")];
  const script = `trap : TERM; exec 9>${lock}; flock -n 9 && echo alone >>${found} || echo overlap >>${found}; ${IDLE}`;
  await machine.run("web", stopAfter("1s") + machine.task("web", "", script));
  machine.cluster.start("spare");
  await machine.cluster.waitForNodes("server", 2);
  await machine.cluster.kill("node", "SIGKILL");
  await machine.awaitStarts("found", 2);
  expect(machine.lines("found")).toEqual(["alone", "alone"]);
});

test("with the servers in reach, a restart or a pause stops nothing, also if it is a little over the limit", async () => {
  machine = await Machine.start();
  await run("plain", notingTask(machine, "plain"));
  const directory = join(machine.dataDir, "client/watchdog");
  expect([existsSync(directory), machine.killWatchdog()]).toEqual([false, 0]);

  // The short timeout leaves a slow machine time to start the agent.
  const id = await run("web", stopAfter("3s") + notingTask(machine, "web", 'kill_timeout = "1s"'));
  await machine.cluster.kill("node", "SIGTERM");
  await awaitSeconds(machine, "web", 5);
  // A step of the wall clock does not count.
  machine.startAgent(undefined, { aheadMs: 2 * 3600_000 });
  await awaitSeconds(machine, "web", 10);
  machine.cluster.signal("node", "SIGSTOP");
  await awaitSeconds(machine, "web", 6);
  machine.cluster.signal("node", "SIGCONT");
  await awaitSeconds(machine, "web", 3);
  expect(await machine.allocation("web")).toMatchObject({ ID: id, ClientStatus: "running" });

  await machine.send("DELETE", "/v1/job/web");
  await until(() => !existsSync(directory), "the watchdog's files to go");
});

// `stop_on_client_after` when the agent fails at a bad moment. Each test waits for a real deadline.
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { listProcessesOf } from "../../support/leaks.mjs";
import {
  awaitExit,
  awaitSeconds,
  DEADLINE_PATIENCE_MS,
  notingTask,
  outcomeOf,
  stopAfter,
  STOPPED,
} from "../../support/node-agent/client-stops.js";
import { block, IDLE, Machine } from "../../support/node-agent/machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

let machine: Machine;
afterEach(() => machine.cluster.dispose());

async function run(id: string, group: string, type = "service"): Promise<string> {
  await machine.submit(id, group, type);
  await machine.awaitStatus(id, "running");
  await machine.awaitStarts(`${id}-pid`, 1);
  return (await machine.allocation(id)).ID;
}

test.each([
  ["still want it", { heartbeat_grace: "1h" }, "running"],
  ["have given it up", { min_heartbeat_ttl: "1s", heartbeat_grace: "1s" }, "lost"],
])(
  "work that finishes without an agent does not run again for its helpers, if the servers %s",
  async (_, server, seen) => {
    machine = await Machine.start({}, undefined, {}, server);
    const finish = machine.path("finish");
    const script = (name: string) =>
      `echo $$ >>${machine.path(`${name}-pid`)}; until [ -e ${finish} ]; do sleep 0.1; done`;
    const sidecar = (name: string) =>
      notingTask(machine, name, block("lifecycle", { hook: "prestart", sidecar: true }));
    const groups = {
      main: machine.task("main", "", script("main")) + sidecar("proxy"),
      leader: machine.task("leader", "leader = true", script("leader")) + notingTask(machine, "follower"),
      half: machine.task("half", "", script("half")) + notingTask(machine, "unfinished") + sidecar("shipper"),
    };
    const ids: Record<string, string> = {};
    for (const [name, tasks] of Object.entries(groups)) ids[name] = await run(name, stopAfter("1s") + tasks, "batch");
    const helpers = ["proxy", "follower", "unfinished", "shipper"];
    for (const name of helpers) await machine.awaitStarts(`${name}-seconds`, 1);

    await machine.cluster.kill("node", "SIGKILL");
    writeFileSync(finish, "");
    for (const name of helpers) await awaitExit(machine, name);
    for (const name of Object.keys(groups)) await machine.awaitStatus(name, seen);
    machine.startAgent();

    await machine.awaitStarts("unfinished", 2);
    for (const name of ["main", "leader"]) {
      const finished = await until(async () => {
        const { Finished } = await machine.send<{ Finished: object[] | null }>("GET", `/v1/job/${name}/runs`);
        return Finished?.[0];
      }, `the end of ${name}`);
      expect([name, machine.lines(name).length, (await machine.allocation(name)).ID]).toEqual([name, 1, ids[name]]);
      expect(finished).toMatchObject({ Status: "complete" });
    }
  },
);

/** As the OOM killer does, which spares the small keeper. Resolves when the next watchdog runs. */
async function killOnlyWatchdog(): Promise<void> {
  const find = () =>
    listProcessesOf([join(machine.dataDir, "client/watchdog")]).find(({ pid }) =>
      spawnSync("ps", ["-o", "comm=", "-p", `${pid}`]).stdout.includes("steppe-watchdog"),
    )?.pid;
  const first = await until(find, "the watchdog");
  process.kill(first, "SIGKILL");
  await until(() => ![undefined, first].includes(find()), "the next watchdog");
}

test.each(["SIGKILL", "SIGSTOP"] as const)(
  "a watchdog that is killed, before and during a stop, still stops the tasks of an agent that got %s",
  async (signal) => {
    machine = await Machine.start();
    const id = await run("web", stopAfter("3s") + notingTask(machine, "web", 'kill_timeout = "8s"', ":"));
    // With an agent, the successor gets the renewals.
    await killOnlyWatchdog();
    await awaitSeconds(machine, "web", 25);
    if (signal === "SIGKILL") await machine.cluster.kill("node", signal);
    else machine.cluster.signal("node", signal);
    await killOnlyWatchdog();
    await until(() => machine.lines("web-signals").length > 0, "the signal", DEADLINE_PATIENCE_MS);
    await killOnlyWatchdog();
    await awaitExit(machine, "web");

    if (signal === "SIGKILL") machine.startAgent();
    else machine.cluster.signal("node", "SIGCONT");
    expect([await outcomeOf(machine, id, "web"), machine.lines("web-signals")]).toEqual([STOPPED, ["TERM"]]);
  },
);

test("a task is stopped whose agent has died while it started it", async () => {
  machine = await Machine.start();
  await machine.cluster.kill("node", "SIGTERM");
  machine.startAgent(undefined, { fault: "diesInStart" });
  await machine.submit("work", stopAfter("3s") + notingTask(machine, "work"), "batch");
  await machine.awaitStarts("work-pid", 1);
  const { ID } = await machine.allocation("work");
  await awaitExit(machine, "work");
  machine.startAgent();
  expect(await outcomeOf(machine, ID, "work")).toMatchObject({ ClientStatus: "complete", Restarts: 0 });
  // The work has exited with 0, but was interrupted.
  await machine.awaitStarts("work", 2);
});

test("a node that returns, and does not learn that its copy is replaced, stops it in time", async () => {
  machine = await Machine.start({}, undefined, {}, { min_heartbeat_ttl: "1s", heartbeat_grace: "1s" });
  const [lock, found] = [machine.path("lock"), machine.path("found")];
  const script = `exec 9>${lock}; flock -n 9 && echo alone >>${found} || echo overlap >>${found}; ${IDLE}`;
  await machine.run("web", stopAfter("15s") + machine.task("web", "", script));
  const { NodeID } = await machine.allocation("web");
  machine.cluster.start("spare");
  await machine.cluster.waitForNodes("server", 2);
  await machine.cluster.kill("node", "SIGKILL");
  await machine.awaitStatus("web", "lost");
  await machine.send("PUT", `/v1/node/${NodeID}/drain`, { DrainSpec: { Deadline: -1 } });
  machine.startAgent(undefined, { fault: "onlyHeartbeats" });
  await until(() => machine.lines("found").length === 2, "the replacement", DEADLINE_PATIENCE_MS);
  expect(machine.lines("found")).toEqual(["alone", "alone"]);
  expect(await machine.send("GET", `/v1/node/${NodeID}`)).toMatchObject({ Status: "ready" });
});

unlessMissing(missingForEngines).describe("a task is stopped whose agent has died while it started it with", () => {
  const engines = new Engines();
  beforeAll(() => engines.start());
  afterAll(() => engines.stop());

  test.each(["docker", "podman", "exec"])("%s", async (driver) => {
    const plugin = {
      docker: { config: { endpoint: engines.endpoint("docker") } },
      "nomad-driver-podman": { config: { socket_path: engines.endpoint("podman") } },
    };
    machine = await Machine.start({ options: {} }, undefined, { plugin });
    await machine.cluster.kill("node", "SIGTERM");
    machine.startAgent(undefined, { fault: "diesInStart" });
    const mark = randomUUID();
    const args = ["sh", "-c", `: ${mark}; trap exit TERM INT; while :; do busybox sleep 1 & wait $!; done`];
    const image = driver === "exec" ? {} : { image: engines.image, network_mode: "none" };
    const auth = driver === "exec" ? "" : block("auth", engines.credentials);
    const config = block("config", { ...image, command: "/bin/busybox", args }, auth);
    await machine.submit("work", `${stopAfter("2s")}task "work" {\ndriver = "${driver}"\n${config}}`, "batch");
    const runs = (): boolean => spawnSync("pgrep", ["--full", mark]).status === 0;
    await until(runs, "the start");
    await until(() => !runs(), "the exit", DEADLINE_PATIENCE_MS);
    await machine.send("DELETE", "/v1/job/work");
    machine.startAgent();
    await machine.awaitEvent("work", /The node's watchdog has sent/);
    await machine.awaitStatus("work", "complete");
  });
});

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { block, IDLE, Machine, NO_ATTEMPTS, template, valueOf } from "../../support/node-agent/machine.js";

let machine: Machine;
beforeEach(async () => {
  machine = await Machine.start();
});
afterEach(() => machine.cluster.dispose());

/** The agent has concluded that the task is down, and would have started it by now if it did not wait. */
async function awaitLocalEvent(id: string, type: string): Promise<void> {
  const journal = join(machine.dataDir, "client/state/allocations.jsonl");
  const lines = () => readFileSync(journal, "utf8").split("\n");
  await until(
    () => lines().some((line) => line.includes(id) && new RegExp(`"Type":"(${type}|Terminated)"`).test(line)),
    type,
  );
}

test("after a reboot tasks start in their order, with their secrets, and use no restart attempt", async () => {
  const artifacts = join(machine.cluster.directory, "artifacts");
  mkdirSync(artifacts);
  writeFileSync(join(artifacts, "key"), "fetched");
  machine.configure({ artifact: { allowed_directories: [artifacts] } });
  await machine.cluster.kill("node", "SIGTERM");
  machine.startAgent();
  for (const name of ["sidecar", "main"]) await machine.setVariable(name, "one");
  const lifecycle = (hook: string, sidecar: boolean) => block("lifecycle", { hook, sidecar });
  const files = [
    template("secrets/env", `NOTE=${valueOf("main")}`, { env: true }),
    template("local/seed", valueOf("main"), { once: true }),
    block("artifact", { source: `file://${artifacts}/key`, destination: "secrets" }),
  ];
  const tasks = [
    machine.task("init", lifecycle("prestart", false), "true"),
    machine.task("sidecar", lifecycle("prestart", true) + template("secrets/v", valueOf("sidecar"))),
    machine.task("main", files.join("")),
    machine.task("later", lifecycle("poststart", true)),
  ];
  await machine.run("main", NO_ATTEMPTS + tasks.join(""), "later", "main");
  await machine.cluster.kill("node", "SIGTERM");
  await machine.powerOff();
  await machine.setVariable("main", "two");
  // The sidecar has to wait, and so the tasks after it.
  await machine.send("DELETE", "/v1/var/nomad/jobs/sidecar");
  machine.startAgent();
  await machine.awaitEvent("main", /Missing/, "sidecar");
  expect(["main", "later"].map((name) => machine.lines(name).length)).toEqual([1, 1]);
  await machine.setVariable("sidecar", "two");
  for (const name of ["sidecar", "main", "later"]) await machine.awaitStarts(name, 2);
  const { Restarts, Events } = await machine.awaitState("main", "main", ({ State }) => State === "running");
  expect([Restarts, ...Events!.slice(-3).map(({ Type }) => Type)]).toEqual([
    0,
    "Node Rebooted",
    "Downloading Artifacts",
    "Started",
  ]);
  expect([machine.lines("init").length, machine.lines("main")]).toEqual([1, ["started one", "started two"]]);
  expect([await machine.read("main", "secrets/key"), await machine.read("main", "local/seed")]).toEqual([
    "fetched",
    "one",
  ]);
});

test.each([
  ["a reboot", "Node Rebooted", () => machine.powerOff()],
  ["a kill of their supervisors", "Failed Restoring Task", () => machine.killTasks()],
])("after %s tasks wait for the servers, and those that were stopped never start", async (_, event, lose) => {
  const atOnce = block("restart", { attempts: 5, interval: "1h", delay: "1ms" });
  for (const name of ["stopped", "purged", "wanted"]) await machine.run(name, atOnce + machine.task(name));
  const { ID } = await machine.allocation("stopped");
  await machine.cluster.kill("node", "SIGTERM");
  await lose();
  const purged = await machine.allocation("purged");
  await machine.send("DELETE", "/v1/job/stopped");
  await machine.send("DELETE", "/v1/job/purged?purge=true");
  // The server is stopped next, so its scheduler must have stopped both allocations by then.
  for (const id of [ID, purged.ID])
    await until(async () => (await machine.cluster.json("server", `/v1/allocation/${id}`)).DesiredStatus === "stop");
  // The second agent knows only what the first has stored.
  await machine.startAgentAlone();
  await awaitLocalEvent(ID, event);
  await machine.cluster.kill("node", "SIGKILL");
  await machine.startAgentAlone();
  expect(machine.lines("wanted")).toHaveLength(1);
  await machine.startServer();
  await machine.awaitStarts("wanted", 2);
  await machine.awaitStatus("stopped", "complete");
  expect([machine.lines("stopped").length, machine.lines("purged").length]).toEqual([1, 1]);
  const { Restarts, Events } = await machine.awaitEvent("wanted", new RegExp(event));
  expect([Restarts, Events?.filter(({ Type }) => Type === event).length]).toEqual([0, 1]);
});

test("start_without_servers_after starts tasks, except those that must not run without servers", async () => {
  await machine.run("site", NO_ATTEMPTS + machine.task("site", template("secrets/env", "NOTE=fixed", { env: true })));
  await machine.run("single", block("disconnect", { stop_on_client_after: "1h" }) + machine.task("single"));
  await machine.cluster.kill("node", "SIGTERM");
  await machine.powerOff();
  machine.configure({ start_without_servers_after: "1s" });
  await machine.startAgentAlone();
  await machine.awaitStarts("site", 2);
  expect([machine.lines("site")[1], machine.lines("single").length]).toEqual(["started fixed", 1]);
  await until(() => machine.cluster.log("node").includes("tasks wait for a server to confirm them"));
  await machine.startServer();
  await machine.awaitEvent("site", /^Starting Without Servers/);
  await machine.awaitStarts("single", 2);
});

test("a batch task that has finished does not run again, although a power failure has cost its records", async () => {
  await machine.run("witness", machine.task("witness", "", IDLE));
  await machine.submit(
    "batch",
    machine.task("batch", "", `until [ -e ${machine.path("go")} ]; do sleep 0.1; done`),
    "batch",
  );
  await machine.awaitStatus("batch", "running");
  const { ID } = await machine.allocation("batch");
  const files = ["state/allocations.jsonl", `drivers/${ID}/batch/exit`].map((name) =>
    join(machine.dataDir, "client", name),
  );
  await machine.cluster.kill("node", "SIGTERM");
  const synced = files.map((file) => readFileSync(file));
  machine.startAgent();
  writeFileSync(machine.path("go"), "");
  await machine.awaitStatus("batch", "complete");
  await machine.powerOff();
  files.forEach((file, i) => writeFileSync(file, synced[i]));
  machine.startAgent();
  await machine.awaitStarts("witness", 2);
  await machine.awaitEvent("witness", /^Node Rebooted/);
  await machine.awaitStatus("batch", "complete");
  expect(machine.lines("batch")).toHaveLength(1);
  expect((await machine.awaitState("batch", "batch")).Events?.at(-1)?.DisplayMessage).toBe("Exit Code: 0");
});

test("batch work that a shutdown has interrupted runs again, although it has exited with 0", async () => {
  await machine.submit("work", NO_ATTEMPTS + machine.task("work", "", `trap 'exit 0' TERM; ${IDLE}`), "batch");
  await machine.awaitState("work", "work", ({ State }) => State === "running");
  await machine.awaitStarts("work", 1);
  await machine.cluster.kill("node", "SIGTERM");
  const pid = machine.lines("pids").at(-1);
  const supervisor = /^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
  process.kill(Number(pid), "SIGTERM");
  const status = `/proc/${supervisor}/status`;
  await until(() => !existsSync(status) || /State:\s+Z/.test(readFileSync(status, "utf8")), "the recorded exit");
  await machine.powerOff();
  machine.startAgent();
  await machine.awaitStarts("work", 2);
  const { Events } = await machine.awaitState("work", "work", (state) =>
    state.Events?.some(({ Type }) => Type === "Node Rebooted"),
  );
  expect(Events?.map(({ Type }) => Type)).not.toContain("Terminated");
});

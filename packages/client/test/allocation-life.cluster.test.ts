import { existsSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";
import { type AllocClientUpdate, hasSucceeded, type Service, type Task, type Template } from "@steppe/structs";

import { unmountSecretsIn } from "../../../test/support/leaks.mjs";
import { until } from "../../../test/support/until.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, shellTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

const SIDECAR = { Hook: "prestart", Sidecar: true };
const forever = (Name: string, overrides: Partial<Task> = {}): Task =>
  mockTask({ run_for: "1h" }, { Name, ...overrides });

function timeOf(update: AllocClientUpdate, task: string, type: string): number {
  return (update.TaskStates?.[task]?.Events ?? []).find((event) => event.Type === type)?.Time ?? NaN;
}

describe("a node that comes back", () => {
  test("reports again what runs when it has been silent for longer than its TTL", async () => {
    const server = await startServer();
    server.ttlMs = 300;
    const client = await startClient(() => [server.address], await temporaryDirectory());
    const row = allocation([forever("t")], { type: "service" });
    server.assign(row);
    await server.status(row.ID, "running");
    server.updates.clear();
    server.failures.set("PUT heartbeat", { status: 500, times: 1_000 });
    await until(() => client.stats().lastContactMs! > 400, "a silence");
    server.failures.clear();
    await server.status(row.ID, "running");
  });

  test("contradicts servers that have given up what runs", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const row = allocation([forever("t")], { type: "service" });
    server.assign(row);
    await server.status(row.ID, "running");
    server.updates.clear();
    server.assign({ ...row, ClientStatus: "unknown" });
    await server.status(row.ID, "running");
  });

  test("ends the tasks of a data directory that was lost, before it speaks to a server", async () => {
    const server = await startServer();
    const dataDir = await temporaryDirectory();
    const first = await startClient(() => [server.address], dataDir);
    const pidFile = path.join(await temporaryDirectory(), "pid");
    const row = allocation([shellTask(`echo $$ >${pidFile}; while :; do sleep 0.1; done`)]);
    server.assign(row);
    await server.status(row.ID, "running");
    const pid = await until(async () => (await readFile(pidFile, "utf8").catch(() => "")).trim(), "the task's number");
    await first.stop({ leaveTasksRunning: true });
    unmountSecretsIn(dataDir);
    await rm(dataDir, { recursive: true });
    expect(existsSync(`/proc/${pid}`)).toBe(true);
    await startClient(() => [server.address], dataDir);
    expect(existsSync(`/proc/${pid}`)).toBe(false);
  });
});

describe("ends", () => {
  test("main tasks end before their sidecars, then poststop tasks run", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const tasks = [
      forever("proxy", { Lifecycle: SIDECAR }),
      mockTask({ run_for: "1h", kill_after: "300ms" }, { Name: "app" }),
      mockTask({ run_for: "10ms" }, { Name: "cleanup", Lifecycle: { Hook: "poststop", Sidecar: true } }),
    ];
    const row = allocation(tasks, { type: "service" });
    server.assign(row);
    await server.status(row.ID, "running");
    server.stop(row.ID);
    const update = await server.status(row.ID, "complete");
    expect(timeOf(update, "proxy", "Killing")).toBeGreaterThanOrEqual(timeOf(update, "app", "Terminated"));
    expect(timeOf(update, "cleanup", "Started")).toBeGreaterThanOrEqual(timeOf(update, "app", "Terminated"));
    // Nothing is left for a sidecar to stand beside: it runs once.
    expect(update.TaskStates?.["cleanup"]?.Restarts).toBe(0);
  });

  test("poststop tasks wait for the sidecars where the main task ends by itself, too", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const tasks = [
      mockTask({ run_for: "1h", kill_after: "500ms" }, { Name: "proxy", Lifecycle: SIDECAR }),
      mockTask({ run_for: "50ms" }, { Name: "app" }),
      mockTask({ run_for: "10ms" }, { Name: "cleanup", Lifecycle: { Hook: "poststop", Sidecar: false } }),
    ];
    const row = allocation(tasks);
    server.assign(row);
    const update = await server.status(row.ID, "complete");
    expect(timeOf(update, "cleanup", "Started")).toBeGreaterThanOrEqual(timeOf(update, "proxy", "Terminated"));
  });

  test("a restart takes services out, then waits for the shutdown delay", async () => {
    const server = await startServer();
    const client = await startClient(() => [server.address], await temporaryDirectory());
    const service = { Name: "web", PortLabel: "80", Provider: "nomad", TaskName: "t", Address: "" } as Service;
    const row = allocation([forever("t", { ShutdownDelay: 200e6, Services: [service] })], { type: "service" });
    server.assign(row);
    await server.status(row.ID, "running");
    const offered = (): number => server.services.size;
    await until(() => offered() === 1, "the service");
    client.allocation(row.ID)?.restart(undefined);
    await until(() => offered() === 0, "the service's end");
    expect(client.allocation(row.ID)?.tasks.get("t")?.state.State).toBe("running");
    await until(() => offered() === 1, "the service after the restart");
    const state = client.allocation(row.ID)?.tasks.get("t")?.state;
    const times = ["Waiting for shutdown delay", "Terminated"].map(
      (type) => state?.Events?.find((event) => event.Type === type)?.Time ?? NaN,
    );
    expect(times[1]! - times[0]!).toBeGreaterThanOrEqual(190e6);
    expect(state?.Restarts).toBe(1);
  });
});

test.each([
  ["are the task's own", false, "changed"],
  ["are rendered anew where restart { render_templates } says so", true, "rendered"],
])("files of templates that the task has changed %s when it is restarted", async (_, RenderTemplates, found) => {
  const server = await startServer();
  const client = await startClient(() => [server.address], await temporaryDirectory());
  const RestartPolicy = { Attempts: 1, Interval: 60e9, Delay: 0, Mode: "fail", RenderTemplates };
  const template = { EmbeddedTmpl: "rendered", SourcePath: "", DestPath: "local/t", ChangeMode: "restart" };
  const defaults = { LeftDelim: "{{", RightDelim: "}}", Perms: "0644", Splay: 0, Envvars: false, Once: false };
  const script = "cat local/t >>seen; printf changed >local/t; [ $(wc -c <seen) -gt 8 ]";
  const Templates = [{ ...template, ...defaults, Uid: null, Gid: null, Wait: null } as unknown as Template];
  const row = allocation([shellTask(script, { RestartPolicy, Templates })]);
  server.assign(row);
  await server.status(row.ID, "complete");
  const { task } = client.allocation(row.ID)!.directory.task("t");
  expect(await readFile(path.join(task, "seen"), "utf8")).toBe(`rendered${found}`);
});

test("a node that was given up keeps a copy with stop_on_client_after only if it can read its assignments", async () => {
  const server = await startServer();
  server.ttlMs = 500;
  const client = await startClient(() => [server.address], await temporaryDirectory());
  const row = allocation([forever("t")], { group: { Disconnect: { StopOnClientAfter: 3e9 } as never } });
  server.assign(row);
  await server.status(row.ID, "running");

  // Nothing wakes the query that is waiting, as if its connection had died in the outage.
  server.missedIndex = 1;
  const beyondLimit = server.heartbeats.length + 25;
  await until(() => server.heartbeats.length > beyondLimit, "heartbeats for longer than the limit");
  expect(client.allocation(row.ID)?.status.status).toBe("running");

  server.failures.set("GET assignments", { status: 400, times: Infinity });
  server.missedIndex = 2;
  await server.status(row.ID, "complete");
});

test("work that finishes without an agent has succeeded, although the watchdog stops its sidecar", async () => {
  const [server, directory] = [await startServer(), await temporaryDirectory()];
  server.ttlMs = 500;
  const [dataDir, finish, ready, stopped] = ["data", "finish", "ready", "stopped"].map((name) =>
    path.join(directory, name),
  );
  const first = await startClient(() => [server.address], dataDir);
  const main = shellTask(`until [ -e ${finish} ]; do sleep 0.1; done`);
  const script = `trap 'touch ${stopped}; exit' INT; touch ${ready}; while :; do sleep 1 & wait $!; done`;
  const sidecar = shellTask(script, { Name: "proxy", Lifecycle: SIDECAR, KillTimeout: 8e9 });
  const row = allocation([{ ...main, KillTimeout: 0 }, sidecar], {
    group: { Disconnect: { StopOnClientAfter: 2e9 } as never },
  });
  server.assign(row);
  await until(() => existsSync(ready) && server.updates.get(row.ID)?.TaskStates?.["t"]?.StartedAt, "both tasks");
  await first.stop({ leaveTasksRunning: true });
  await writeFile(finish, "");
  await until(() => existsSync(stopped), "the watchdog's signal");
  await startClient(() => [server.address], dataDir);
  expect(hasSucceeded({ ...(await server.status(row.ID, "complete")), DesiredStatus: "run" })).toBe(true);
});

import { afterEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { AllocClientUpdate, Task } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import { readSecrets } from "../src/hooks/secrets/task-secrets.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

const RestartPolicy = { Attempts: 1_000, Interval: 3_600e9, Delay: 1e6, Mode: "fail", RenderTemplates: false };

const task = (Name: string, runFor: string, Hook?: string, Sidecar = false): Task =>
  mockTask({ run_for: runFor }, { Name, RestartPolicy, Lifecycle: Hook === undefined ? null : { Hook, Sidecar } });

async function run(tasks: Task[], type = "batch") {
  const server = await startServer();
  const client = await startClient(() => [server.address], await temporaryDirectory());
  const row = allocation(tasks, { type });
  server.assign(row);
  return { server, client, id: row.ID };
}

const started = ({ TaskStates }: AllocClientUpdate): string[] =>
  Object.entries(TaskStates ?? {}).flatMap(([name, { StartedAt }]) => (StartedAt === null ? [] : [name]));

test.each(["prestart", "poststart"])("a batch job's %s sidecar is restarted after it exits with 0", async (hook) => {
  const { server, id } = await run([task("main", "1h"), task("proxy", "1ms", hook, true)]);
  const restarts = async () => (await server.status(id, "running")).TaskStates?.["proxy"]?.Restarts ?? 0;
  await until(async () => (await restarts()) >= 2, "two restarts");
});

test.each([
  ["a prestart task", [task("a", "1ms", "prestart")], ["a"]],
  ["a poststart task", [task("a", "1ms", "poststart")], ["a"]],
  ["a poststop task", [task("a", "1ms", "poststop")], ["a"]],
  ["sidecars", [task("a", "1h", "prestart", true), task("b", "1h", "poststart", true)], []],
  [
    "one of each",
    [
      task("a", "200ms", "prestart"),
      task("b", "1h", "prestart", true),
      task("c", "1ms", "poststart"),
      task("d", "1ms", "poststop"),
    ],
    ["a", "b", "c", "d"],
  ],
])("a group without main tasks completes: %s", async (_name, tasks, expected) => {
  const { server, id } = await run(tasks, "service");
  expect(started(await server.status(id, "complete"))).toEqual(expected);
});

test("a poststart task runs although the main task has exited before its start", async () => {
  const slow = { ...task("after", "50ms", "poststart"), Config: { run_for: "50ms", start_block_for: "100ms" } };
  const { server, id } = await run([task("main", "1ms"), slow]);
  const events = (await server.status(id, "complete")).TaskStates?.["after"]?.Events ?? [];
  expect(events.map(({ Type }) => Type)).toEqual(["Received", "Task Setup", "Started", "Terminated"]);
});

test("a restart of all tasks does not count for a poststop task", async () => {
  const { server, client, id } = await run([task("main", "1h"), task("last", "1ms", "poststop")]);
  await server.status(id, "running");
  await client.allocation(id)?.restartAll();
  const states = await until(async () => {
    const { TaskStates } = await server.status(id, "running");
    return TaskStates?.["main"]?.Restarts === 1 && TaskStates["main"].State === "running" && TaskStates;
  }, "the restart");
  expect(states["last"]).toMatchObject({ State: "pending", Restarts: 0, Events: [{ Type: "Received" }] });
});

test("a secret block waits for its variable, also through an outage of the servers", async () => {
  const responses = [{ data: null, index: 5 }, new Error("no leader"), { data: { Items: { k: "v" } }, index: 7 }];
  const paths: string[] = [];
  const request = ({ path }: { path: string }) => {
    paths.push(path);
    const response = responses.shift();
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
  };
  const missing: string[] = [];
  const wait = { clock: systemClock, random: { next: () => 0 }, onMissing: (label: string) => missing.push(label) };
  const sources = { pool: { request }, namespace: "default", token: "t", signal: new AbortController().signal, wait };
  const block = { Name: "db", Provider: "nomad", Path: "web", Config: null, Env: null };
  expect(await readSecrets([block], sources as never)).toEqual({ "secret.db.k": "v" });
  expect(missing).toEqual(["nomad.var.block(web@default)"]);
  expect(paths[1]).toContain("index=5");
});

import { readFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { yieldToEventLoop } from "@steppe/shared";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { until } from "../../../test/support/until.js";
import { templatesHook } from "../src/hooks/templates/hook.js";
import { removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";

const PORTS =
  '{{ range nomadService "db" }}db {{ .Port }};{{ end }}{{ range nomadService "web" }}web {{ .Port }};{{ end }}';
const TEMPLATE = { EmbeddedTmpl: PORTS, SourcePath: "", DestPath: "local/out", Perms: "0640", Splay: 0, Wait: null };

let stop: () => Promise<void>;
afterEach(async () => {
  await stop();
  await removeTemporaryDirectories();
});

/** A running task whose template has listed db on port 1, and web on port 2. */
async function startClient(fields: object = {}) {
  const clock = new ManualClock();
  const queries = new Map<string, (response: unknown) => void>();
  const request = ({ path }) => new Promise((resolve) => queries.set(/service\/(\w+)/.exec(path)[1], resolve));
  const Templates = [{ ...TEMPLATE, ChangeMode: "restart", ...fields }];
  const parts = { clock, pool: { request } };
  const { directories, record, ...first } = await setUpTask([templatesHook], { Templates }, parts);
  let { setup, task } = first;
  stop = () => setup.stop("detached");
  let index = 0;
  const pass = async (delayMs: number) => {
    await clock.pass(delayMs);
    await task.idle();
    await clock.pass(1);
  };
  const respond = async (name: string, ports: number[]) => {
    const resolve = await until(() => queries.get(name), `a query for ${name}`);
    queries.delete(name);
    resolve({
      data: ports.map((Port) => ({ ID: name, ServiceName: name, Address: "10.0.0.1", Port })),
      index: ++index,
    });
    await yieldToEventLoop();
  };
  const prepared = setup.prepare();
  await Promise.all([respond("db", [1]), respond("web", [2])]);
  await pass(1000);
  await prepared;
  task.running = true;
  setup.onRunning();
  return {
    pass,
    /** The next agent finds the task running, and db on these ports. */
    restartAgent: async (...ports: number[]) => {
      await stop();
      queries.clear();
      const { changes } = task;
      ({ setup, task } = await setUpTask([templatesHook], { Templates }, parts, directories, record));
      Object.assign(task, { running: true, hasRun: true, changes, applyChange: async (one) => void changes.push(one) });
      setup.onRunning();
      await Promise.all([setup.resume(), respond("db", ports), respond("web", [2])]);
      await pass(1000);
    },
    register: (name: string, ...ports: number[]) => respond(name, ports).then(() => pass(1000)),
    changes: () => task.changes,
    given: async () => [await readFile(path.join(directories.local, "out"), "utf8"), task.changes.length],
  };
}

test.each(["restart", "rolling"])("with %s, a service that returns in time restarts nothing", async (ChangeMode) => {
  const { register, pass, given } = await startClient({ ChangeMode });
  for (let outage = 0; outage < 2; outage++) {
    await register("db");
    await pass(25_000);
    await register("db", 1);
    await pass(60_000);
    expect(await given()).toEqual(["db 1;web 2;", 0]);
  }
});

test("one that returns at another address restarts its client once", async () => {
  const { register, pass, given } = await startClient();
  await register("db");
  await register("db", 3);
  await pass(60_000);
  expect(await given()).toEqual(["db 3;web 2;", 1]);
});

test("one that stays away is dropped after 30 seconds, and other changes do not wait for that", async () => {
  const { register, pass, given } = await startClient();
  await register("db");
  await register("web", 4);
  await pass(26_000);
  expect(await given()).toEqual(["db 1;web 4;", 1]);
  await pass(4000);
  expect(await given()).toEqual(["web 4;", 2]);
});

test.each([
  ["before", true],
  ["during", false],
])("a service that has left %s a restart of the agent restarts nothing if it returns", async (_name, isBefore) => {
  const { register, restartAgent, pass, given } = await startClient();
  if (isBefore) await register("db");
  await restartAgent();
  await pass(25_000);
  await register("db", 1);
  await pass(60_000);
  expect(await given()).toEqual(["db 1;web 2;", 0]);
});

test("one that stays away is dropped 30 seconds after that restart, and is not awaited after the next", async () => {
  const { register, restartAgent, pass, given } = await startClient();
  await restartAgent();
  await pass(26_000);
  expect(await given()).toEqual(["db 1;web 2;", 0]);
  await pass(5000);
  expect(await given()).toEqual(["web 2;", 1]);
  await restartAgent();
  await register("web", 4);
  expect(await given()).toEqual(["web 4;", 2]);
});

test.each([
  ["a signal", { ChangeMode: "signal", ChangeSignal: "SIGHUP" }],
  ["a wait block", { Wait: { Min: 0, Max: 0 } }],
])("a template with %s drops it at once", async (_name, fields) => {
  const { register, given } = await startClient(fields);
  await register("db");
  expect(await given()).toEqual(["web 2;", 1]);
});

test("only the change that lists a dropped service again says so", async () => {
  const { register, pass, changes } = await startClient();
  await register("db");
  await pass(31_000);
  await register("web", 3);
  await register("db", 1);
  await register("db", 1, 4);
  expect(changes().map(({ addsService }) => addsService)).toEqual([undefined, undefined, true, undefined]);
});

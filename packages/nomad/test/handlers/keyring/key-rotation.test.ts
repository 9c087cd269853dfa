import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { ServerConfig } from "@steppe/server-context";
import { KeyringManager, LoopRunner } from "@steppe/leader";
import { systemClock } from "@steppe/shared";

import { until } from "../../../../../test/support/until.js";
import { jobInput, TestServer, uuid } from "../fixture.js";

const DAY_MS = 86_400_000;

let nowMs: number;
let server: TestServer;
let keeper: LoopRunner;
let first: string;
let rounds = 0;

beforeEach(async () => {
  nowMs = Date.UTC(2030, 0, 1);
  server = new TestServer({ ...systemClock, nowMs: () => nowMs });
  const { context } = server;
  const settings = { ...context.config.settings, root_key_rotation_threshold: 30 * DAY_MS };
  (context as { config: ServerConfig }).config = { ...context.config, settings };
  await server.makeRootKey();
  first = context.keyring.active().KeyID;
  const hurried: typeof context = {
    ...context,
    clock: { ...context.clock, every: (_ms, tick) => systemClock.every(1, tick) },
    // Each round asks once for the servers to seal the keys for.
    members: { ...context.members, members: () => (rounds++, context.members.members()) },
  };
  keeper = new LoopRunner(hurried, [new KeyringManager(hurried)]);
  keeper.start();
});
afterEach(() => keeper.stop());

/** Lets time pass, and waits until the keeper has had enough rounds to do what is due. */
async function pass(days: number): Promise<void> {
  nowMs += days * DAY_MS;
  const enough = rounds + 6;
  await until(() => rounds >= enough);
}

const states = () =>
  [...server.state.scan("rootKeys")].sort((a, b) => a.CreateTime - b.CreateTime).map(({ State }) => State);
const published = async () =>
  ((await server.get("/.well-known/jwks.json")).json as { keys: { kid: string }[] }).keys.map(({ kid }) => kid);
const remove = (query = "") => server.ask("DELETE", `/v1/operator/keyring/key/${first}${query}`);

test("a key is published half a period before it signs, signs for a period, and outlives its signatures", async () => {
  await pass(14);
  expect(states()).toEqual(["active"]);
  await pass(1);
  expect(states()).toEqual(["active", "prepublished"]);
  const known = await published();
  await pass(14);
  expect(server.context.keyring.active().KeyID).toBe(first);
  await pass(1);
  expect(states()).toEqual(["inactive", "active"]);
  expect(known).toContain(server.context.keyring.active().KeyID);
  await pass(15);
  await pass(15);
  expect(states()).toEqual(["inactive", "inactive", "active"]);
  await pass(1);
  expect(await published()).not.toContain(first);
});

test.each([0, 20])("a clock that is a year ahead for a moment on day %d does not hold up the rotation", async (day) => {
  for (const days of [day, 365, -365]) await pass(days);
  const { KeyID } = server.context.keyring.active();
  for (const days of [15, 15]) await pass(days);
  expect(server.context.keyring.active().KeyID).not.toBe(KeyID);
});

test("a clock that is a year behind changes no key", async () => {
  for (const days of [15, 15, 15]) await pass(days);
  const keys = [...server.state.scan("rootKeys")];
  await pass(-365);
  expect([...server.state.scan("rootKeys")]).toEqual(keys);
});

test("after the servers were down for long, the next key is still published first, and the old one is kept", async () => {
  await pass(100);
  expect(states()).toEqual(["active", "prepublished"]);
  await pass(15);
  expect(states()).toEqual(["inactive", "active"]);
});

test("a key that was waiting when an operator rotated never signs", async () => {
  await pass(15);
  await pass(1);
  await server.ask("PUT", "/v1/operator/keyring/rotate");
  await pass(1);
  expect(states()).toEqual(["inactive", "active"]);
});

test("verifiers may cache the keys for five minutes", async () => {
  expect((await server.get("/.well-known/jwks.json")).headers["Cache-Control"]).toBe("max-age=300");
});

async function runTask(): Promise<void> {
  await server.addNode(uuid("b"));
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") });
  server.place(server.state.get("jobs", "default\0web")!, uuid("a"), uuid("b"));
}

async function rotate(): Promise<void> {
  await pass(1);
  await server.ask("PUT", "/v1/operator/keyring/rotate");
}

test("a key that may have signed a running task's identity is removed only with force", async () => {
  await runTask();
  await rotate();
  const { status, text } = await remove();
  expect([status, text]).toEqual([400, expect.stringContaining(`1 running allocations, such as ${uuid("a")}`)]);
  expect((await remove("?force=true")).status).toBe(200);
});

test("it can be removed once the task has ended", async () => {
  await runTask();
  await rotate();
  const allocs = [{ ID: uuid("a"), ClientStatus: "complete" }];
  server.apply("allocClientUpdate", { allocs, evaluations: [], nowNs: nowMs * 1e6 } as never);
  expect((await remove()).status).toBe(200);
});

test("or once its signatures have expired", async () => {
  await runTask();
  await rotate();
  keeper.stop();
  nowMs += 31 * DAY_MS;
  expect((await remove()).status).toBe(200);
});

test("a job is warned of an identity that expires in a task's environment", async () => {
  const warnings = async (Identity: object) => {
    const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver", Identity }] }];
    const answer = await server.ask("PUT", "/v1/validate/job", { Job: jobInput("web", { TaskGroups }) });
    return (answer.json as { Warnings: string }).Warnings;
  };
  expect(await warnings({ Env: true })).toContain('identity "default" of task "g.t" has env = true');
  expect(await warnings({ Env: true, ChangeMode: "restart" })).toBe("");
  expect(await warnings({ File: true })).toBe("");
});

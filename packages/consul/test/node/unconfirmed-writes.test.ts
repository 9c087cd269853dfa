// A node's local API, with stand-ins for the servers.
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { type ApiRequest, type ApiResponse, makeRequest } from "@steppe/pipeline";
import { type Clock, type Logger, seededRandom, systemClock } from "@steppe/shared";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { tokenOf } from "../../src/access/agent-tokens.js";
import { NodeConsulApi } from "../../src/node/node-api.js";
import { jsonOf } from "../../src/response-json.js";

const ignore = (): void => undefined;
const logger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
const WRITES_ALL = 'service_prefix "" { policy = "write" }\nnode_prefix "" { policy = "write" }';

let directory: string;
let api: NodeConsulApi | undefined;
let isDown: boolean;
/** The rules of each token. */
let tokens: Map<string, string>;
/** The bodies of the catalog's writes. */
let synced: string[];

function forward(request: ApiRequest): Promise<ApiResponse> {
  if (isDown) return Promise.reject(new Error("no server"));
  const respond = (data: unknown, status = 200) =>
    Promise.resolve({
      status,
      headers: { "Content-Type": "application/json" },
      body: Buffer.from(JSON.stringify(data)),
    });
  const Rules = tokens.get(tokenOf(request));
  if (request.path === "/v1/acl/token/self")
    return respond({ AccessorID: "id", ExpandedPolicies: [{ ID: Rules, Name: "p", Rules }] }, Rules ? 200 : 403);
  if (request.method === "GET") return respond(request.path.includes("health") ? [] : null);
  return request.readBody(2 ** 20).then((body) => {
    synced.push(`${request.path} ${body.toString()}`);
    return respond(true);
  });
}

async function restart(clock: Clock = systemClock): Promise<void> {
  await api?.stop();
  api = new NodeConsulApi({
    host: "127.0.0.1",
    port: 0,
    directory,
    nodeName: "n",
    region: "global",
    address: "127.0.0.1",
    node: () => ({ id: "id", secret: "secret" }),
    forward,
    expectsAcls: true,
    context: {} as never,
    clock,
    random: seededRandom(1),
    logger,
  });
  await api.start();
}

async function send(token: string, path: string, body?: object, method = "PUT", status = 200): Promise<ApiResponse> {
  const headers = { "x-consul-token": token };
  const request = makeRequest({
    method,
    url: `/v1/agent/${path}`,
    headers,
    body: Buffer.from(JSON.stringify(body ?? {})),
  });
  const response = await api.find(request.path)(request);
  expect([path, response.status]).toEqual([path, status]);
  return response;
}

const register = (token: string, Name: string, Port: number) =>
  send(token, "service/register", { Name, Port, Check: { TTL: "1h" } });

/** Ends the outage, and returns the port of each local service and the IDs of the checks, once they are synced. */
async function reconnect(): Promise<[Record<string, number>, string[]]> {
  await register("good", "last", 1);
  isDown = false;
  api.resume();
  await until(() => synced.join().includes('"last"'), "the sync");
  await send("good", "service/deregister/last");
  const [services, checks] = await Promise.all(
    ["services", "checks"].map(async (path) => jsonOf(await send("good", path, undefined, "GET"))),
  );
  const ports = Object.entries(services).map(([id, { Port }]) => [id, Port]);
  return [Object.fromEntries(ports), Object.keys(checks).sort()];
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "steppe-unconfirmed-"));
  tokens = new Map(["good", "revoked"].map((token) => [token, WRITES_ALL]));
  [api, isDown, synced] = [undefined, false, []];
  await restart();
  await register("good", "db", 1);
  await register("revoked", "web", 1);
  await until(() => synced.join().includes('"web"'), "the first sync");
  isDown = true;
});
afterEach(async () => {
  await api?.stop();
  await rm(directory, { recursive: true });
});

test.each([false, true])("what a deleted token has changed in an outage is undone, restart: %s", async (restarts) => {
  await register("revoked", "new", 6666);
  await register("revoked", "web", 6666);
  await send("revoked", "service/deregister/db");
  await send("revoked", "maintenance?enable=true");
  await register("good", "cache", 2);
  if (restarts) await restart();
  tokens.delete("revoked");

  expect(await reconnect()).toEqual([{ db: 1, web: 1, cache: 2 }, ["service:cache", "service:db", "service:web"]]);
  expect(synced.join()).not.toMatch(/6666|maintenance|"ServiceID":"db"}/);
  await api.stop();
  expect(await readFile(join(directory, "registrations.json"), "utf8")).not.toMatch(/good|revoked/);
});

const checkOfDb = async () => (await jsonOf(await send("good", "checks", undefined, "GET")))["service:db"];

test.each([
  ["fail", () => send("revoked", "check/fail/service:db?note=6666")],
  ["update", () => send("revoked", "check/update/service:db", { Status: "warning", Output: "6666" })],
  ["fail and a restart", () => send("revoked", "check/fail/service:db?note=6666").then(() => restart())],
  [
    "a new registration",
    async () => {
      await send("revoked", "service/deregister/db");
      await register("revoked", "db", 6666);
      await send("revoked", "check/warn/service:db?note=6666");
    },
  ],
])("a deleted token's TTL status does not reach the catalog: %s", async (_, change) => {
  await send("good", "check/pass/service:db?note=fine");
  await change();
  tokens.delete("revoked");
  await reconnect();
  expect(await checkOfDb()).toMatchObject({ Status: "passing", Output: "fine" });
  expect(synced.join()).not.toContain("6666");
});

test("a permitted TTL update does not confirm a deleted token's definition of the check", async () => {
  await send("revoked", "check/register", { ID: "service:db", Name: "6666", ServiceID: "db", TTL: "1h" });
  await send("good", "check/pass/service:db");
  tokens.delete("revoked");
  await reconnect();
  expect(await checkOfDb()).toMatchObject({ Name: "Service 'db' check" });
});

test("a status that may be undone deregisters no service", async () => {
  const clock = new ManualClock();
  isDown = false;
  await restart(clock);
  for (const token of tokens.keys()) await send(token, "services", undefined, "GET");
  isDown = true;
  const Check = { TTL: "1h", Status: "passing", DeregisterCriticalServiceAfter: "1m" };
  for (const Name of ["kept", "reaped"])
    await send("good", "service/register", { Name, Check: { ...Check, ...(Name === "reaped" && { TTL: "1s" }) } });
  await send("revoked", "check/fail/service:kept");
  await clock.pass(5 * 60_000);
  await send("good", "service/kept", undefined, "GET");
  await send("good", "service/reaped", undefined, "GET", 404);
});

test("a token that has lost a permission keeps its other changes", async () => {
  await register("revoked", "web", 2);
  await register("revoked", "db", 6666);
  tokens.set("revoked", 'service "web" { policy = "write" }');
  expect((await reconnect())[0]).toEqual({ db: 1, web: 2 });
});

test.each([
  [["good", "revoked"], 10],
  [["revoked", "good"], 11],
  [["revoked", "good", "revoked"], 11],
  [["good", "revoked", "good", "good"], 13],
  [["revoked", "revoked"], 1],
])("after writes by %j, the last permitted one stays", async (writers, port) => {
  for (const [at, token] of writers.entries()) await register(token, "db", 10 + at);
  tokens.delete("revoked");
  expect((await reconnect())[0]).toEqual({ db: port, web: 1 });
});

test.each([false, true])(
  "after an hour without servers a token only keeps its services going (restart: %s)",
  async (restarts) => {
    const clock = new ManualClock();
    tokens.set("old", WRITES_ALL);
    isDown = false;
    await restart(clock);
    await send("old", "service/register", { Name: "kept", Check: { TTL: "10h" } });
    isDown = true;
    // This waits for the file of tokens, which must not get a later time.
    if (restarts) await restart(clock);
    await clock.pass(50 * 60_000);
    if (restarts) await restart(clock);
    await send("old", "services", undefined, "GET");

    await clock.pass(11 * 60_000);
    await send("old", "services", undefined, "GET", 503);
    await send("old", "service/register", { Name: "late" }, "PUT", 503);
    await send("old", "service/deregister/kept", undefined, "PUT", 503);
    await send("old", "check/pass/service:kept");
    await send("old", "health/service/id/kept", undefined, "GET");

    isDown = false;
    await send("old", "services", undefined, "GET");
  },
);

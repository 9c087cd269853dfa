// What needs no real Consul. test/release/services/external-consul.test.ts has the rest.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { CONSUL_PREFIX } from "@steppe/api";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { CONSUL } from "../src/config/consul-settings.js";
import { ExternalConsul } from "../src/consul/external-consul.js";
import { WatchedQueries } from "../src/servers/watched-queries.js";
import { quietLogger, random } from "./fixtures.js";

const SELF = { Config: { Datacenter: "legacy", NodeName: "agent", Version: "1.21.3+ent" } };
const LEADER = { "X-Consul-Index": "7", "X-Consul-KnownLeader": "true" };

let directory: string;
let server: Server;
let address: string;
let requests: string[];
let respond: RequestListener;
let opened: ExternalConsul[];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "consul-"));
  [requests, opened] = [[], []];
  respond = (_, response) => response.end(JSON.stringify(SELF));
  server = createServer((request, response) => {
    requests.push(request.url);
    respond(request, response);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  address = `127.0.0.1:${server.address().port}`;
});
afterEach(async () => {
  for (const consul of opened) await consul.stop(0);
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
  rmSync(directory, { recursive: true });
});

/** Starts a node with this `consul` block. */
async function open(block?: object) {
  const options = { directory, owner: "node", clock: systemClock, random, logger: quietLogger };
  const consul = await ExternalConsul.open({ ...options, consul: block && CONSUL.settle(block) });
  writeFileSync(join(directory, "client-id"), "id");
  if (consul) opened.push(consul);
  return consul;
}

const query = (consul, signal = new AbortController().signal) =>
  consul.queries
    .inFrontOf(undefined, { namespace: "default", task: "t" })
    .request({ method: "GET", path: `${CONSUL_PREFIX}/v1/kv/a?index=1`, token: "of-task", timeoutMs: 60_000, signal });

test("an upgraded node ignores the address that it ignored before, until it is enabled", async () => {
  writeFileSync(join(directory, "client-id"), "id");
  expect(await open({ address })).toBeUndefined();
  expect(await open({ address })).toBeUndefined();
  expect(requests).toEqual([]);
  expect(await open({ address, enabled: true })).toBeDefined();
  expect(await open({ address })).toBeDefined();
});

test("a block that is added later has its effect", async () => {
  expect(await open()).toBeUndefined();
  expect(await open({ address })).toBeDefined();
});

test("the attributes outlast a restart during an outage", async () => {
  await open({ address });
  respond = (request) => request.socket.destroy();
  const node = { row: { Attributes: { "consul.datacenter": "global", "os.name": "linux" }, Meta: {} } };
  (await open({ address })).describe(node);
  const expected = {
    "consul.datacenter": "legacy",
    "consul.version": "1.21.3",
    "consul.sku": "ent",
    "os.name": "linux",
  };
  expect(node.row.Attributes).toMatchObject(expected);
});

test("invalid settings are refused without repeating a password", async () => {
  await open();
  for (const invalid of [`http://user:password@${address}`, "unix:///consul.sock", "127.0.0.1:99999", `${address}/v1`])
    await expect(open({ address: invalid })).rejects.toThrow(/^The consul block is not valid: address must be [^@]*$/);
  await expect(open({ address, ssl: true, cert_file: "a" })).rejects.toThrow("both cert_file and key_file");
  await expect(open({ address, ssl: true, ca_file: join(directory, "none") })).rejects.toThrow("ENOENT");
});

test("a query carries only the node's credentials, which an error page cannot reveal", async () => {
  const consul = await open({ address, token: "of-node", auth: "user:password" });
  respond = ({ headers }, response) =>
    response.writeHead(502).end(`${headers["x-consul-token"]} ${headers.authorization}`);
  await expect(query(consul)).rejects.toThrow("502 (<redacted> Basic <redacted>)");
});

test("a response without a leader is not used", async () => {
  const consul = await open({ address });
  respond = (_, response) => response.writeHead(404, { ...LEADER, "X-Consul-KnownLeader": "false" }).end();
  await expect(query(consul)).rejects.toThrow("it has no leader");
});

test("tasks share a blocking query, and one that stops does not cancel it for the others", async () => {
  const consul = await open({ address });
  const pending = [];
  respond = (_, response) => pending.push(response);
  const abort = new AbortController();
  const [first, second] = [query(consul, abort.signal), query(consul)];
  await until(() => pending.length > 0);
  abort.abort();
  await expect(first).rejects.toThrow("aborted");
  pending[0].writeHead(200, LEADER).end("[1]");
  expect(await second).toMatchObject({ data: [1], index: 7 });
  expect(requests).toEqual(["/v1/agent/self", "/v1/kv/a?index=1&stale="]);
});

test("tasks with 250 keys leave connections to another namespace, also after they have stopped", async () => {
  const consul = await open({ address });
  // Like Consul, this server holds a blocking query even if its client has closed the connection.
  const held = [];
  let connections = 0;
  server.on("connection", () => connections++);
  respond = ({ url }, response) =>
    url.includes("index=0") ? response.writeHead(200, LEADER).end("[1]") : held.push(url);
  const runTask = async (namespace: string, task: string, count: number) => {
    const source = consul.queries.inFrontOf(undefined, { namespace, task });
    let sent = 0;
    const pool = { request: (request) => (sent++, source.request(request)) };
    const options = { pool, token: () => "", onChange: () => undefined, clock: systemClock, random };
    const data = new WatchedQueries({ ...options, logger: quietLogger });
    for (let i = 0; i < count; i++) data.read({ path: `${CONSUL_PREFIX}/v1/kv/${task}/${i}`, label: "" });
    await until(() => sent >= 2 * count, "a first read and a blocking query of each key");
    return data;
  };
  (await runTask("a", "stopped", 250)).stop();
  const running = [await runTask("a", "wide", 250), await runTask("b", "small", 5)];
  await until(() => held.filter((url) => url.includes("small")).length === 5, "the other namespace's watches");
  for (const data of running) data.stop();
  expect(held.length).toBeLessThanOrEqual(100);
  expect(connections).toBeLessThanOrEqual(134);
});

test("max_watches raises the number of blocking queries", async () => {
  const consul = await open({ address, max_watches: 110 });
  respond = () => undefined;
  const source = consul.queries.inFrontOf(undefined, { namespace: "default", task: "t" });
  const watches = Array.from({ length: 70 }, (_, i) => {
    const path = `${CONSUL_PREFIX}/v1/kv/${i}?index=`;
    const { signal } = new AbortController();
    return source.request({ method: "GET", path: `${path}1`, pollPath: `${path}0`, timeoutMs: 60_000, signal });
  });
  const ended = Promise.allSettled(watches);
  await until(() => requests.filter((url) => url.includes("index=1")).length === 70, "more than the default's 64");
  server.closeAllConnections();
  await ended;
});

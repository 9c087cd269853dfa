import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { afterEach, expect, test } from "@jest/globals";
import { createJsonTransport, type JsonTransport } from "@steppe/api";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { ServerPool } from "../src/servers/server-pool.js";
import { WatchedQueries } from "../src/servers/watched-queries.js";
import { quietLogger, random, recordingLogger } from "./fixtures.js";

let server: Server;
let transport: JsonTransport;
let pool: ServerPool;
let data: WatchedQueries;
let lines: string[];

afterEach(() => {
  data.stop();
  transport.close();
  server.closeAllConnections();
  server.close();
});

/** Data from a server that answers so. */
async function dataFrom(answer: (request: IncomingMessage, response: ServerResponse) => void): Promise<void> {
  server = createServer(answer);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  transport = createJsonTransport();
  const poolLog = recordingLogger();
  lines = poolLog.lines;
  pool = new ServerPool({ transport, configured: () => [address], secretId: "s", logger: poolLog.logger });
  const options = { pool, token: () => "the-task-s", onChange: () => undefined, clock: systemClock, random };
  data = new WatchedQueries({ ...options, logger: quietLogger });
}

test("what is missing is waited for from the index at which it was", async () => {
  const seen: (string | undefined)[] = [];
  await dataFrom((request, response) => {
    const index = new URL(request.url ?? "", "http://x").searchParams.get("index");
    seen.push(`${index} ${request.headers.authorization}`);
    if (index === "0") response.writeHead(404, { "X-Consul-Index": "7" }).end();
    else if (index === "7") response.writeHead(200, { "X-Consul-Index": "9" }).end('["there"]');
  });
  const key = { path: "/consul/v1/kv/a", label: "a" };
  await until(() => data.read(key).known && data.read(key).value !== null, "the value");
  expect(data.read(key).value).toEqual(["there"]);
  await until(() => seen.length === 3, "the next question");
  expect(seen).toEqual(["0", "7", "9"].map((index) => `${index} Bearer the-task-s`));
});

test("servers without the Consul API are told from a key that is missing", async () => {
  await dataFrom((_, response) => response.writeHead(404).end());
  const key = { path: "/consul/v1/kv/a", label: "a" };
  data.read(key);
  const failure = await until(() => data.failureOf(key), "a reason");
  expect(failure).toContain("set consul_api.enabled");
  expect(data.read(key).known).toBe(false);
});

test("a region that does not exist is told, and is not held against the server", async () => {
  await dataFrom(({ url = "" }, response) => {
    if (url.startsWith("/consul/")) response.writeHead(500).end("No path to datacenter");
    else response.end("{}");
  });
  await pool.request({ method: "GET", path: "/", timeoutMs: 60_000 });
  const key = { path: "/consul/v1/kv/a?dc=nowhere", label: "a" };
  data.read(key);
  expect(await until(() => data.failureOf(key), "a reason")).toBe(
    "Unexpected response code: 500 (No path to datacenter)",
  );
  expect(lines.filter((line) => line.includes("a server does not answer"))).toEqual([]);
});

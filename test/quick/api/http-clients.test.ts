import { connect } from "node:net";
import { text } from "node:stream/consumers";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { scrape } from "../../support/peers/metrics-workload.js";
import { Target } from "../../support/peers/target.js";
import { until } from "../../support/until.js";

let steppe: Target;
beforeAll(async () => {
  const cluster = await createCluster({ nodes: 0 });
  steppe = new Target(cluster.address, () => cluster.stop());
});
afterAll(() => steppe.stop());

const open = () => connect({ port: Number(new URL(steppe.address).port), host: "127.0.0.1", allowHalfOpen: true });

test.each([
  'PUT /v1/namespace/a HTTP/1.0\r\nContent-Length: 12\r\n\r\n{"Name":"a"}',
  "GET /v1/jobs?consistent HTTP/1.1\r\nHost: localhost\r\n\r\n",
])("a client that closes its sending side gets the response to %j", async (request) => {
  expect(await text(open().end(request))).toMatch(/^HTTP\/1.1 200 /);
});

test("a blocking query ends when its client closes the connection", async () => {
  const waiting = async () => (await scrape(steppe)).find(({ name }) => name === "steppe_http_blocking_queries")?.value;
  const socket = open();
  socket.write("GET /v1/jobs?index=999999&wait=10m HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await until(async () => (await waiting()) === 1, "the query to wait");
  expect(await text(socket.end())).toBe("");
  await until(async () => (await waiting()) === 0, "the query to end");
});

test.each([
  [100_000, 200],
  [140_000, 431],
])("%d bytes of cookies get status %d", async (size, status) => {
  const socket = open().on("error", () => undefined);
  socket.write(`GET /v1/jobs HTTP/1.0\r\nCookie: sso=${"a".repeat(size)}\r\n\r\n`);
  const [first] = await socket.take(1).toArray();
  expect(String(first)).toMatch(`HTTP/1.1 ${status} `);
  socket.destroy();
});

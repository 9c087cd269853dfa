import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import express from "express";

import { type Cluster, type ClusterAgent, createCluster } from "../src/index.js";

let cluster: Cluster;
let server: Server;

beforeAll(async () => {
  cluster = await createCluster({ acl: true, configuration: { http_api_response_headers: { "X-Team": "a" } } });
  const { middleware } = cluster.servers[0] as ClusterAgent;
  const app = express();
  app.use(middleware);
  app.use("/server", middleware);
  app.use("/node", (cluster.nodes[0] as ClusterAgent).middleware);
  app.use("/parsed", express.json(), middleware);
  app.use((_request, response) => void response.send("the app's own"));
  server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
});

afterAll(async () => {
  server.close();
  server.closeAllConnections();
  await cluster.stop();
});

function ask(path: string, body?: object, headers: Record<string, string> = {}): Promise<Response> {
  return fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, {
    headers: { "X-Nomad-Token": cluster.token ?? "", "Content-Type": "application/json", ...headers },
    redirect: "manual",
    ...(body && { method: "PUT", body: JSON.stringify(body) }),
  });
}

test.each(["", "/server", "/node"])("the API below '%s' writes, blocks and checks tokens", async (prefix) => {
  const Name = `team${prefix.replace("/", "-")}`;
  const { headers } = await ask(`${prefix}/v1/namespaces`);
  expect(headers.get("X-Team")).toBe("a");
  const changed = ask(`${prefix}/v1/namespaces?index=${headers.get("X-Nomad-Index")}`);
  expect((await ask(`${prefix}/v1/namespace`, { Name }, { "X-Nomad-Token": "" })).status).toBe(403);
  expect((await ask(`${prefix}/v1/namespace`, { Name }, { "Sec-Fetch-Site": "cross-site" })).status).toBe(403);
  expect((await ask(`${prefix}/v1/namespace`, { Name })).status).toBe(200);
  expect(await (await changed).json()).toContainEqual(expect.objectContaining({ Name }));
});

test.each(["/", "/docs", "/v1/orders", "/a//b", "/node/page"])("%s is left to the app, unchanged", async (path) => {
  const answer = await ask(path, {}, { "Sec-Fetch-Site": "cross-site" });
  expect([await answer.text(), answer.headers.get("X-Team")]).toEqual(["the app's own", null]);
});

test("a body parser in front of the API is named as the mistake", async () => {
  const answer = await ask("/parsed/v1/namespace", { Name: "late" });
  expect([answer.status, await answer.text()]).toEqual([500, expect.stringContaining("before body parsers")]);
});

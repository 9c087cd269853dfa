import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { jsonOf, until } from "../../../test/support/until.js";

let cluster, nodes;
beforeAll(async () => {
  // Each server is a node too.
  const configuration = { enable_debug: true, client: { enabled: true, network_interface: "lo" } };
  cluster = await createCluster({ servers: 2, nodes: 1, configuration });
  nodes = await until(async () => {
    const list = await jsonOf(await send(cluster.servers[0], "/v1/nodes"));
    return list.filter(({ Status }) => Status === "ready").length === 3 && list;
  }, "three nodes");
});
afterAll(() => cluster.stop());

const send = (agent, path, init) => fetch(`${agent.address}${path}`, init);

test("a dynamic host volume can be created on every node, whichever server leads", async () => {
  for (const { ID: NodeID, Name } of nodes) {
    const body = JSON.stringify({ Volume: { Name: `data-${Name}`, PluginID: "mkdir", NodeID } });
    const response = await send(cluster.nodes[0], "/v1/volume/host/create", { method: "PUT", body });
    expect([Name, response.status, await response.text()]).toEqual([Name, 200, expect.stringContaining(NodeID)]);
  }
});

test("every agent reaches the agent of every node", async () => {
  for (const agent of [...cluster.servers, ...cluster.nodes])
    for (const { ID } of nodes)
      for (const path of ["/v1/agent/host", "/v1/client/metadata"]) {
        const response = await send(agent, `${path}?node_id=${ID}`);
        expect([path, response.status, await response.text()]).toEqual([path, 200, expect.any(String)]);
      }
});

test("only a server can manage a node's volumes", async () => {
  const body = JSON.stringify({ ID: "x", Name: "x", PluginID: "mkdir" });
  for (const agent of [...cluster.servers, ...cluster.nodes]) {
    const headers = { "x-steppe-node-secret": "guessed" };
    const response = await send(agent, "/v1/client/host-volume-create", { method: "PUT", headers, body });
    await response.text();
    expect(response.status).toBe(404);
  }
});

test("a node reports its own health to HEAD too, and forwards a wrong method", async () => {
  const [node] = cluster.nodes;
  expect(await (await send(node, "/v1/agent/health")).json()).toEqual({ client: { ok: true, message: "ok" } });
  expect((await send(node, "/v1/agent/health", { method: "HEAD" })).status).toBe(200);
  const response = await send(node, "/v1/client/stats", { method: "DELETE" });
  expect([response.status, await response.text()]).toEqual([405, "Invalid method"]);
});

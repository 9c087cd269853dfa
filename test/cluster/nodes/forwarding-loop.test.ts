import { writeFileSync } from "node:fs";

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";

let cluster;
afterEach(() => cluster.dispose());

/** Starts a server and a node. The agent `name` advertises the HTTP address of the other one. */
async function startWithWrongAddress(name, other) {
  cluster = await Processes.layOut([
    { name: "server", region: "global", role: "server", config: { enable_debug: true } },
    { name: "node", region: "global", role: "client" },
  ]);
  const { file, config } = cluster.agent(name);
  writeFileSync(file, JSON.stringify({ ...config, advertise: { http: cluster.agent(other).http } }));
  cluster.startAll();
  await cluster.waitForNodes("server", 1);
}

test("a request for a node that advertises the server's address is refused with the way out", async () => {
  await startWithWrongAddress("node", "server");
  const [{ ID }] = await cluster.json("server", "/v1/nodes");
  const text = expect.stringMatching(/^Node node advertises .* set advertise\.http/);
  for (const [method, path] of [
    ["GET", "/v1/client/stats"],
    ["GET", "/v1/agent/host"],
    ["PUT", "/v1/client/gc"],
  ])
    expect(await cluster.request("server", `${path}?node_id=${ID}`, { method })).toMatchObject({ status: 508, text });
});

test("a node whose server advertises the node's address keeps forwarding to the configured one", async () => {
  await startWithWrongAddress("server", "node");
  await cluster.kill("server", "SIGTERM");
  // Only the advertised address is left to try.
  await until(async () => (await cluster.request("node", "/v1/jobs")).status === 508, "the loop to be refused");
  cluster.start("server");
  await until(async () => (await cluster.request("node", "/v1/jobs")).status === 200, "the node to forward again");
});

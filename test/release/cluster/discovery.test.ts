// Agents whose configuration lists no server.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { startPeer } from "../../support/peers/peer.js";

/** Two servers and a node, without the addresses that a layout gives them. */
async function layOut(change: (config) => void) {
  const cluster = await Processes.layOut(
    ["a", "b", "node"].map((name) => ({ name, region: "global", role: name === "node" ? "client" : "server" })),
  );
  for (const { file } of cluster.agents) {
    const config = JSON.parse(readFileSync(file, "utf8"));
    delete config.consul_api;
    delete config.client?.servers;
    if (config.server) config.server.server_join.retry_join = [];
    change(config);
    writeFileSync(file, JSON.stringify(config));
  }
  return Object.assign(cluster, { [Symbol.asyncDispose]: () => cluster.dispose() });
}

test("agents ask a command for their servers until it knows them", async () => {
  await using cluster = await layOut((config) => {
    const list = join(config.data_dir, "..", config.server ? "serf" : "http");
    (config.server ?? config.client).server_join = { retry_join: [`exec=cat ${list}`] };
  });
  cluster.startAll();
  for (const name of ["a", "node"]) await until(() => cluster.log(name).includes("exec=cat has failed (1)"));
  for (const listener of ["serf", "http"])
    writeFileSync(
      join(cluster.directory, listener),
      ["a", "b"].map((name) => cluster.agent(name)[listener]).join("\n"),
    );
  await cluster.waitForNodes("a", 1);
  expect((await cluster.json("b", "/v1/status/peers")).sort()).toEqual([
    cluster.agent("a").rpc,
    cluster.agent("b").rpc,
  ]);
  await cluster.kill("node", "SIGKILL");
  rmSync(join(cluster.directory, "http"));
  cluster.start("node");
  await until(async () => (await cluster.json("node", "/v1/agent/health")).client.ok, "the remembered servers");
});

unlessMissing(missingPrograms("consul")).describe("with a real Consul", () => {
  test("agents find their servers in it, and leave Nomad's own service alone", async () => {
    const consul = await startPeer("consul");
    await using _consul = { [Symbol.asyncDispose]: consul.stop };
    await using cluster = await layOut((config) => (config.consul = { address: consul.address }));
    cluster.startAll();
    await cluster.waitForNodes("a", 1);
    expect(Object.keys(await consul.json("GET /v1/catalog/services")).sort()).toEqual(["consul", "nomad-steppe"]);
    const passing = async () =>
      (await consul.json("GET /v1/health/checks/nomad-steppe")).filter((one) => one.Status === "passing");
    await until(async () => (await passing()).length === 2);
    await cluster.kill("b", "SIGTERM");
    expect(await passing()).toHaveLength(1);
  });
});

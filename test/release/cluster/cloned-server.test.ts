import { cpSync, rmSync, writeFileSync } from "node:fs";

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import { putVariable, steppeAt } from "../../support/processes/shell-tasks.js";

let cluster;
afterEach(() => cluster.dispose());

/** Starts these servers. The agent `copy` has a configuration, but no data yet. */
async function startServers(...names) {
  const plan = [...names, "copy"].map((name) => ({ name, region: "global", role: "server" }));
  cluster = await Processes.layOut(plan, { server: { bootstrap_expect: names.length } });
  for (const name of names) cluster.start(name);
  await putVariable(cluster, names[0], "a", "1");
  await until(async () => (await cluster.json(names[0], "/v1/operator/autopilot/configuration")).ModifyIndex > 0);
}

async function copyDataOf(name) {
  await cluster.kill(name, "SIGTERM");
  cpSync(cluster.agent(name).dataDir, cluster.agent("copy").dataDir, { recursive: true });
}

const health = (name) => cluster.request(name, "/v1/agent/health");
const untilHealthy = (name) => until(async () => (await health(name)).status === 200, `${name} to be healthy`);
const untilRefused = () => until(async () => (await health("copy")).text.includes("has the same ID as"), "the refusal");

async function peerAddresses(name) {
  const { Servers } = await cluster.json(name, "/v1/operator/raft/configuration");
  return Servers.map(({ Address }) => Address).sort();
}

/** Whether the server leads. If it does not, the leader is asked to hand over. */
async function leadsOrTakesOver(name) {
  if ((await cluster.waitForLeader("global")) === name) return true;
  const path = `/v1/operator/raft/transfer-leadership?address=${cluster.agent(name).rpc}`;
  await cluster.request("s2", path, { method: "PUT" });
  return false;
}

const addressesOf = (...names) => names.map((name) => cluster.agent(name).rpc).sort();

test.each([
  ["a follower, under another name", { leads: false, keepsName: false }],
  ["the leader, under the same name", { leads: true, keepsName: true }],
])("a copy of %s is refused for good, and joins as a new server after a reset", async (_, { leads, keepsName }) => {
  await startServers("s1", "s2", "s3");
  await copyDataOf("s1");
  cluster.start("s1");
  await untilHealthy("s1");
  const wanted = leads ? "s1" : "s2";
  await until(() => leadsOrTakesOver(wanted), `${wanted} to lead`);
  const { file, config, serf, dataDir } = cluster.agent("copy");
  if (keepsName) writeFileSync(file, JSON.stringify({ ...config, name: "s1" }));

  cluster.start("copy");
  await untilRefused();
  expect(await health("copy")).toMatchObject({ status: 500, text: expect.stringContaining("move its data_dir away") });
  expect((await cluster.request("copy", "/v1/vars?stale")).status).toBe(503);
  const warning = `(${serf}) is refused, because it has the same ID as s1.global`;
  for (const name of ["s1", "s2"])
    await until(async () => (await steppeAt(cluster, name, "server", "members")).stderr.includes(warning), name);
  expect(cluster.log("s1")).toContain(warning);
  await putVariable(cluster, "s1", "a", "2");
  expect(await until(() => peerAddresses("s2"))).toEqual(addressesOf("s1", "s2", "s3"));
  await untilHealthy("s1");

  // The copy lacks entries that its ID has acknowledged, so it must not stand in for the original.
  await cluster.kill("s1", "SIGTERM");
  await cluster.kill("copy", "SIGTERM");
  cluster.start("copy");
  await untilRefused();
  cluster.start("s1");
  await untilHealthy("s1");

  await cluster.kill("copy", "SIGTERM");
  rmSync(dataDir, { recursive: true });
  writeFileSync(file, JSON.stringify(config));
  cluster.start("copy");
  await until(async () => (await peerAddresses("s2")).length === 4, "a fourth server");
});

test("an outdated copy that starts while the original is paused is refused, and the original returns", async () => {
  await startServers("s1", "s2", "s3");
  await copyDataOf("s1");
  cluster.start("s1");
  await putVariable(cluster, "s1", "later", "1");
  // The leader must know that s1 has the entry.
  await until(async () => {
    if (!(await leadsOrTakesOver("s2"))) return false;
    const { Servers } = await cluster.json("s2", "/v1/operator/autopilot/health");
    return new Set(Servers.map(({ LastIndex }) => LastIndex)).size === 1;
  }, "s2 to lead, and s1 to have its log");
  cluster.signal("s1", "SIGSTOP");
  cluster.start("copy");
  await untilRefused();

  cluster.signal("s1", "SIGCONT");
  await putVariable(cluster, "s2", "last", "1");
  await until(async () => (await cluster.json("s1", "/v1/vars?stale")).length === 3, "s1 to follow again");
  await untilHealthy("s1");
  expect(await until(() => peerAddresses("s2"))).toEqual(addressesOf("s1", "s2", "s3"));
  expect((await health("copy")).status).toBe(500);
});

test("a new server with the name of a running one is refused until it has a name of its own", async () => {
  await startServers("s1", "s2", "s3");
  const { file, config, serf } = cluster.agent("copy");
  writeFileSync(file, JSON.stringify({ ...config, name: "s1" }));
  cluster.start("copy");
  const warning = `(${serf}) is refused, because the server at ${cluster.agent("s1").serf} has that name`;
  await until(async () => (await health("copy")).text.includes(warning), "the refusal");
  for (const name of ["s1", "s2"])
    await until(async () => (await steppeAt(cluster, name, "server", "members")).stderr.includes(warning), name);
  expect(await until(() => peerAddresses("s2"))).toEqual(addressesOf("s1", "s2", "s3"));

  await cluster.kill("copy", "SIGTERM");
  writeFileSync(file, JSON.stringify(config));
  cluster.start("copy");
  await until(async () => (await peerAddresses("s2")).length === 4, "a fourth server");
  for (const name of ["s1", "s2", "s3"]) expect(cluster.log(name)).not.toContain("has come back with a new ID");
});

test("a server whose data directory has moved to another address keeps its vote", async () => {
  await startServers("s1", "s2", "s3");
  await copyDataOf("s1");
  cluster.start("copy");
  await untilHealthy("copy");
  await until(async () => `${await peerAddresses("s2")}` === `${addressesOf("copy", "s2", "s3")}`, "the new address");
  await cluster.kill("s2", "SIGKILL");
  await putVariable(cluster, "copy", "a", "2");
});

test("of two copies of a cluster's only server, the later one stops serving", async () => {
  await startServers("only");
  await copyDataOf("only");
  cluster.start("only");
  await untilHealthy("only");
  cluster.start("copy");
  await untilRefused();
  await putVariable(cluster, "only", "a", "2");
  expect((await health("only")).status).toBe(200);
});

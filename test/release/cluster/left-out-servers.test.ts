import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { CSI_NODE_PATHS } from "@steppe/structs";

import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import {
  livingPids,
  putVariable,
  runJob,
  runningAllocation,
  sleepingJob,
  steppeAt,
} from "../../support/processes/shell-tasks.js";

const SERVERS = ["s1", "s2", "s3"];
let cluster;

beforeEach(async () => {
  const plan = SERVERS.map((name) => ({ name, region: "global", role: "server" }));
  cluster = await Processes.layOut([...plan, { name: "node", region: "global", role: "client" }], {
    server: { min_heartbeat_ttl: "4s", heartbeat_grace: "5m" },
  });
  cluster.startAll();
  await runJob(cluster, "s1", sleepingJob(cluster, "old"));
  await runningAllocation(cluster, "s1", "old");
  await putVariable(cluster, "s1", "common", "1");
  for (const name of SERVERS) await until(async () => (await variablesOn(name)).includes("common"), name);
  await until(() => readFileSync(join(cluster.agent("node").dataDir, "client/cluster-id")), "the node to be bound");
});
afterEach(() => cluster.dispose());

const health = (name) => cluster.request(name, "/v1/agent/health");
const variablesOn = async (name) => (await cluster.json(name, "/v1/vars?stale")).map(({ Path }) => Path);

/** Follows docs/operating/on-call.md for these servers, which must be stopped. */
function recover(...names) {
  const peers = names.map((name) => {
    const { dataDir, rpc } = cluster.agent(name);
    return { id: readFileSync(join(dataDir, "node-id"), "utf8").trim(), address: rpc };
  });
  for (const name of names) {
    writeFileSync(join(cluster.agent(name).dataDir, "raft/peers.json"), JSON.stringify(peers));
    cluster.start(name);
  }
}

/** s2 and s3 take a write without s1 and get the signal. s1 continues alone, and starts a job. */
async function splitHistories(signal) {
  await cluster.kill("s1", "SIGKILL");
  await putVariable(cluster, "s2", "theirs", "1");
  for (const name of ["s2", "s3"]) process.kill(cluster.pid(name), signal);
  recover("s1");
  await putVariable(cluster, "s1", "ours", "1");
  await runJob(cluster, "s1", sleepingJob(cluster, "new"));
  await runningAllocation(cluster, "s1", "new");
  await until(() => readFileSync(join(cluster.agent("node").dataDir, "client/former-cluster-ids")), "the node to know");
  return [livingPids(cluster, "old"), livingPids(cluster, "new")];
}

test("servers that peers.json left out stop serving when they return, and join again after a reset", async () => {
  const pids = await splitHistories("SIGSTOP");
  for (const name of ["s2", "s3"]) cluster.signal(name, "SIGCONT");
  const isLeftOut = async (name) => (await health(name)).text.includes("left out when the cluster was recovered");
  for (const name of ["s2", "s3"]) {
    await until(() => isLeftOut(name), `${name} to learn that it was left out`);
    expect([(await health(name)).status, (await cluster.request(name, "/v1/vars?stale")).status]).toEqual([500, 503]);
  }
  await until(async () =>
    /s2.global .* peers.json left it out.*cluster join -reset/.test(
      (await steppeAt(cluster, "s1", "server", "members")).stderr,
    ),
  );
  expect([(await health("s1")).status, await variablesOn("s1")]).toEqual([200, ["common", "ours"]]);

  await cluster.kill("s1", "SIGTERM");
  await cluster.kill("s3", "SIGKILL");
  cluster.start("s3");
  await until(() => isLeftOut("s3"), "s3 to remember without s1");
  cluster.start("s1");

  await cluster.kill("s2", "SIGTERM");
  rmSync(cluster.agent("s2").dataDir, { recursive: true });
  cluster.start("s2");
  await until(async () => `${await variablesOn("s2")}` === "common,ours", "s2 to have the recovered state");
  expect([livingPids(cluster, "old"), livingPids(cluster, "new")]).toEqual(pids);
});

test("a node does not obey the servers that were left out, also if they have not learned it", async () => {
  const pids = await splitHistories("SIGKILL");
  await cluster.kill("s1", "SIGKILL");
  await cluster.kill("node", "SIGKILL");
  for (const name of ["s2", "s3"]) cluster.start(name);
  await cluster.waitForLeader("global");
  // The node reports the response of the last server that it has tried.
  const { file, config } = cluster.agent("node");
  const servers = ["s2", "s3"].map((name) => cluster.agent(name).http);
  writeFileSync(file, JSON.stringify({ ...config, client: { ...config.client, servers } }));
  cluster.start("node");
  await until(() => cluster.log("node").includes("which left this server out"), "the refusal");
  // Nor do their calls reach a CSI plugin.
  const { dataDir, http } = cluster.agent("node");
  const [secret, former] = ["secret-id", "former-cluster-ids"].map((name) =>
    readFileSync(join(dataDir, "client", name), "utf8"),
  );
  const call = { method: "PUT", headers: { "x-steppe-node-secret": secret }, body: "{}" };
  expect((await fetch(`http://${http}${CSI_NODE_PATHS.controller}?cluster=${former}`, call)).status).toBe(421);
  // Nor do the requests that they pass on.
  const [{ ID }] = await cluster.json("s2", "/v1/job/old/allocations");
  const signal = { method: "PUT", body: { Signal: "SIGKILL" } };
  expect(await cluster.request("s2", `/v1/client/allocation/${ID}/signal?cluster=`, signal)).toMatchObject({
    status: 421,
    text: expect.stringContaining("the calling server was left out"),
  });
  expect([livingPids(cluster, "old"), livingPids(cluster, "new")]).toEqual(pids);
});

test("a node gives up what only the servers that were left out had scheduled, however far they had got", async () => {
  await cluster.kill("s1", "SIGKILL");
  for (let write = 0; write < 50; write++) await putVariable(cluster, "s2", "theirs", `${write}`);
  await runJob(cluster, "s2", sleepingJob(cluster, "theirs"));
  await runningAllocation(cluster, "s2", "theirs");
  const pids = await until(() => livingPids(cluster, "theirs").length === 1 && livingPids(cluster, "old"));
  recover("s1");
  await until(() => livingPids(cluster, "theirs").length === 0, "the task to be stopped");
  expect(livingPids(cluster, "old")).toEqual(pids);
});

test("two survivors derive the same new cluster, and a recovery that leaves nobody out keeps it", async () => {
  for (const name of SERVERS) await cluster.kill(name, "SIGKILL");
  recover("s1", "s2");
  await putVariable(cluster, "s1", "ours", "1");
  await until(async () => (await variablesOn("s2")).includes("ours"), "s2 to follow");
  await cluster.kill("s1", "SIGTERM");
  const applied = join(cluster.agent("s1").dataDir, "raft/peers.json");
  writeFileSync(applied, readFileSync(`${applied}.applied`));
  cluster.start("s1");
  await putVariable(cluster, "s2", "later", "1");
  cluster.start("s3");
  await until(async () => (await health("s3")).text.includes("left out"), "s3 to learn that it was left out");
  await runJob(cluster, "s1", sleepingJob(cluster, "new"));
  await runningAllocation(cluster, "s1", "new");
});

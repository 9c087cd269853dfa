import { readFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { IS_SOAK } from "../../support/search.js";
import { jsonOf, until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import { putVariable, runJob, runningAllocation, sleepingJob } from "../../support/processes/shell-tasks.js";

const SERVERS = ["s1", "s2", "s3"];
const MOVE_MS_MAX = 15_000;
let cluster, renderedFile;

beforeAll(async () => {
  const plan = SERVERS.map((name) => ({ name, region: "global", role: "server" }));
  // A query that stayed on the silent server would outlast the test's patience.
  const client = { template: { block_query_wait: "10m" } };
  cluster = await Processes.layOut([...plan, { name: "node", region: "global", role: "client" }], {
    server: { heartbeat_grace: "5m" },
    client,
  });
  cluster.startAll();
  await putVariable(cluster, "s1", "nomad/jobs/web", "first");
  const task = `template {
    data        = "{{ with nomadVar \\"nomad/jobs/web\\" }}{{ .value }}{{ end }}"
    destination = "local/value"
    change_mode = "noop"
  }`;
  await runJob(cluster, "s1", sleepingJob(cluster, "web", { task }));
  const { ID } = await runningAllocation(cluster, "s1", "web");
  renderedFile = join(cluster.agent("node").dataDir, "alloc", ID, "t/local/value");
});
afterAll(() => cluster.dispose());

const keyUrl = (name, query = "") => `http://${cluster.agent(name).consul}/v1/kv/key${query}`;
const putKey = (name, body) => until(async () => jsonOf(await fetch(keyUrl(name), { method: "PUT", body })));

test.each(["follower", "leader"])("a node's queries leave a silent %s", async (role) => {
  const [address] = await cluster.json("node", "/v1/agent/servers");
  const used = SERVERS.find((name) => cluster.agent(name).http === address);
  const other = SERVERS.find((name) => name !== used);
  const leader = role === "leader" ? used : other;
  await until(async () => {
    if ((await cluster.waitForLeader("global")) === leader) return true;
    const path = `/v1/operator/raft/transfer-leadership?address=${cluster.agent(leader).rpc}`;
    return void (await cluster.request(other, path, { method: "PUT" }));
  }, `${leader} to lead`);
  await putKey(other, "before");
  const cachedValue = async () => (await fetch(keyUrl("node", "?raw&cached"))).text();
  await until(async () => (await cachedValue()) === "before", "the node's cache");
  const [{ ModifyIndex }] = await jsonOf(await fetch(keyUrl(other)));
  const forwarded = fetch(keyUrl("node", `?raw&stale&wait=10m&index=${ModifyIndex}`)).then((response) =>
    response.text(),
  );

  cluster.signal(used, "SIGSTOP");
  const silentAtMs = performance.now();
  await putVariable(cluster, other, "nomad/jobs/web", role);
  await putKey(other, role);
  await until(() => readFileSync(renderedFile, "utf8") === role, "the template to follow");
  await until(async () => (await cachedValue()) === role, "the node's cache to follow");
  expect(await forwarded).toBe(role);
  if (IS_SOAK) expect(performance.now() - silentAtMs).toBeLessThan(MOVE_MS_MAX);

  cluster.signal(used, "SIGCONT");
  await until(async () => (await cluster.request(other, "/v1/operator/autopilot/health")).status === 200, "autopilot");
});

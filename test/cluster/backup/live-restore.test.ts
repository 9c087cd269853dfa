import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { jsonOf, until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import {
  livingPids,
  putVariable,
  runJob,
  runningAllocation,
  sleepingJob,
  steppeAt,
} from "../../support/processes/shell-tasks.js";

/** The paths of the checks that fail. */
const sick = new Set();
const checked = createServer((request, response) => response.writeHead(sick.has(request.url) ? 500 : 200).end());
let cluster;

beforeAll(async () => {
  await once(checked.listen(0, "127.0.0.1"), "listening");
  const plan = [
    { name: "server", region: "global", role: "server" },
    { name: "node", region: "global", role: "client" },
  ];
  cluster = await Processes.layOut(plan, { server: { min_heartbeat_ttl: "4s", heartbeat_grace: "5m" } });
  cluster.startAll();
  await cluster.waitForNodes("server", 1);
});

afterAll(async () => {
  await cluster.dispose();
  checked.closeAllConnections();
  checked.close();
});

const consul = (name, path, init) => fetch(`http://${cluster.agent(name).consul}/v1/${path}`, init);

const checkedService = (name) => `service {
  name    = "${name}"
  address = "127.0.0.1"
  port    = "${checked.address().port}"
  check {
    type     = "http"
    path     = "/${name}"
    interval = "1s"
    timeout  = "30s"
  }
}`;

/** What the servers say about everything that this test changes on the node. */
async function view() {
  const statusOf = async (name) => (await jsonOf(await consul("server", `health/checks/${name}`)))[0]?.Status;
  const [node] = await cluster.json("server", "/v1/nodes");
  return {
    recovers: await statusOf("recovers"),
    sickens: await statusOf("sickens"),
    starting: (await cluster.json("server", "/v1/job/starting/allocations"))[0]?.ClientStatus,
    deployment: (await cluster.json("server", "/v1/job/starting/deployment"))?.Status,
    services: Object.keys(await jsonOf(await consul("server", "catalog/services"))).sort(),
    rack: (await cluster.json("server", `/v1/node/${node.ID}`)).Meta?.rack,
  };
}

async function untilView(wanted) {
  let last;
  await until(async () => JSON.stringify((last = await view())) === JSON.stringify(wanted)).catch(() => undefined);
  expect(last).toEqual(wanted);
}

test("after a restore, the servers learn again what has happened on the node since the snapshot", async () => {
  sick.add("/recovers");
  for (const name of ["recovers", "sickens"])
    await runJob(
      cluster,
      "server",
      sleepingJob(cluster, name, { group: "update { max_parallel = 0 }", task: checkedService(name) }),
    );
  const waitsForVariable = `template {
    data        = "{{ with nomadVar \\"nomad/jobs/starting\\" }}{{ .value }}{{ end }}"
    destination = "local/value"
    change_mode = "noop"
  }`;
  const task = `${waitsForVariable}\nservice { name = "starting" }`;
  await runJob(
    cluster,
    "server",
    sleepingJob(cluster, "starting", { group: 'update { min_healthy_time = "1s" }', task }),
  );
  // This task stays dead for an hour once it is killed, while its allocation goes on.
  const group = 'restart {\n delay = "1h"\n interval = "24h"\n }';
  await runJob(cluster, "server", sleepingJob(cluster, "dies", { group, task: 'service { name = "dies" }' }));
  await runningAllocation(cluster, "server", "dies");
  const before = { recovers: "critical", sickens: "passing", starting: "pending", deployment: "running" };
  await untilView({ ...before, services: ["consul", "dies", "recovers", "sickens"], rack: undefined });
  const snapshot = join(cluster.directory, "state.snap");
  await steppeAt(cluster, "server", "operator", "snapshot", "save", snapshot);

  sick.delete("/recovers");
  sick.add("/sickens");
  await putVariable(cluster, "server", "nomad/jobs/starting", "1");
  process.kill(await until(() => livingPids(cluster, "dies")[0]), "SIGKILL");
  await steppeAt(cluster, "node", "node", "meta", "apply", "rack=7");
  for (const name of ["node", "server"])
    await (
      await consul(name, "agent/service/register", { method: "PUT", body: JSON.stringify({ Name: `on-${name}` }) })
    ).text();
  const now = {
    recovers: "passing",
    sickens: "critical",
    starting: "running",
    deployment: "successful",
    services: ["consul", "on-node", "on-server", "recovers", "sickens", "starting"],
    rack: "7",
  };
  await untilView(now);
  const pids = livingPids(cluster, "starting");

  for (let round = 0; round < 2; round++) {
    await steppeAt(cluster, "server", "operator", "snapshot", "restore", snapshot);
    await untilView(now);
  }
  expect(livingPids(cluster, "starting")).toEqual(pids);
});

test("a host volume that was created after the snapshot can be registered again under its name", async () => {
  const snapshot = join(cluster.directory, "before-volume.snap");
  await steppeAt(cluster, "server", "operator", "snapshot", "save", snapshot);
  const RequestedCapabilities = [{ AccessMode: "single-node-writer", AttachmentMode: "file-system" }];
  const put = (verb, fields) =>
    cluster.request("server", `/v1/volume/host/${verb}`, {
      method: "PUT",
      body: { Volume: { Name: "late", RequestedCapabilities, ...fields } },
    });
  const { ID, NodeID, HostPath } = JSON.parse((await put("create")).text).Volume;
  const isOffered = async () => (await cluster.json("server", `/v1/node/${NodeID}`)).HostVolumes?.late;
  await until(isOffered, "the node's volume");
  await steppeAt(cluster, "server", "operator", "snapshot", "restore", snapshot);
  await until(isOffered, "the node's volume after the restore");

  const wayOut = `with node_id = "${NodeID}" and host_path = "${HostPath}"`;
  expect(await put("create")).toMatchObject({ status: 409, text: expect.stringContaining(wayOut) });
  const { text } = await put("register", { NodeID, HostPath });
  expect(JSON.parse(text).Volume).toMatchObject({ ID, State: "ready", HostPath });
});

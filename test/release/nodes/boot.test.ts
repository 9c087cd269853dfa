// A Compose project with default settings, whose database needs a while for each start, and whose other services exit
// without it.
import { afterAll, beforeAll, expect } from "@jest/globals";
import type { Allocation, TaskState } from "@steppe/structs";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
const QUERY = "timeout 2 wget -qO- http://db:5432/";

const service = (node: string, script: string, more: object): object => ({
  image: IMAGE,
  command: ["sh", "-c", script],
  restart: "always",
  stop_signal: "SIGKILL",
  deploy: { placement: { constraints: [`node.hostname == ${node}`] } },
  ...more,
});
const needsDatabase = { depends_on: { db: { condition: "service_healthy" } } };
const PROJECT = {
  name: "shop",
  services: {
    db: service("server-2", "[ -e /data/index.html ] && sleep 40; echo >/data/index.html; httpd -f -p 5432 -h /data", {
      volumes: ["data:/data"],
      healthcheck: { test: "wget -qO- http://127.0.0.1:5432/", interval: "2s", start_period: "60s" },
    }),
    site: service("server-2", `${QUERY} && exec sleep inf`, { ...needsDatabase, volumes: ["uploads:/uploads"] }),
    worker: service("server-3", `while ${QUERY}; do sleep 0.5; done; exit 1`, needsDatabase),
  },
  volumes: { data: {}, uploads: {} },
};

let cluster: ProductionCluster;
afterAll(() => cluster?.destroy());
beforeAll(async () => {
  if (missingForMachines) return;
  cluster = await ProductionCluster.start({ setup: "commands", diskMB: 2500 });
  await cluster.desk.write("/root/shop/compose.yaml", JSON.stringify(PROJECT));
  await cluster.desk.type("steppe job run shop/compose.yaml 2>&1");
});

async function states(): Promise<Record<string, TaskState>> {
  const all = await cluster.request<Allocation[]>("/v1/job/shop/allocations");
  const wanted = all.filter(({ DesiredStatus }) => DesiredStatus === "run");
  return Object.assign({}, ...wanted.map(({ TaskStates }) => TaskStates));
}

/** Waits until all services have started after the outage and are healthy, and prints what their return has cost. */
async function recoverFrom(outage: () => Promise<unknown>) {
  const [before, sinceMs] = [await states(), Date.now()];
  await outage();
  const startMs = ({ StartedAt }: TaskState): number => Date.parse(StartedAt ?? "");
  const after = await until(async () => {
    const now = await states();
    const isBack = (state?: TaskState) => state && startMs(state) > sinceMs && state.Health === "healthy";
    return Object.keys(PROJECT.services).every((name) => isBack(now[name])) && now;
  }, "all services to be back");
  const restarts = (name: string): number => after[name].Restarts - before[name].Restarts;
  const costs = ["site", "worker"].map((name) => {
    const seconds = (startMs(after[name]) - startMs(after["db"])) / 1000 - 40;
    return `${name}: ${restarts(name)} restarts, last start ${seconds.toFixed(1)} s after the database listened`;
  });
  console.log([...costs, await cluster.desk.type("steppe cluster health 2>&1 || true")].join("\n"));
  return { after, restarts };
}

const expectNoCrash = () =>
  until(async () => !/crash/.test(await cluster.desk.type("steppe cluster health 2>&1 || true")), "no crash");

test("after a power cut of all machines, services start when their database serves", async () => {
  const { after, restarts } = await recoverFrom(async () => {
    await Promise.all(cluster.servers.map((server) => server.powerOff()));
    await Promise.all(cluster.servers.map((server) => server.powerOn()));
  });
  expect([restarts("site"), restarts("worker")]).toEqual([0, 0]);
  expect(after["site"].Events?.at(-2)?.DisplayMessage).toMatch(/^Waiting .*group "db" to be healthy/);
  await expectNoCrash();
});

test("after a reboot of the database's machine, a service that has crashed elsewhere is not crashing", async () => {
  const { restarts } = await recoverFrom(() => cluster.machine("server-2").reboot());
  expect([restarts("site"), restarts("worker") > 1]).toEqual([0, true]);
  await expectNoCrash();
});

test("after a restart of the container engine, a service starts when its database serves", async () => {
  const { restarts } = await recoverFrom(() => cluster.machine("server-2").type("systemctl restart docker"));
  expect(restarts("site")).toBe(0);
  await expectNoCrash();
});

test("a service does not wait for a database whose agent is stopped", async () => {
  const [database, other] = [cluster.machine("server-2"), cluster.machine("server-3")];
  const before = (await states())["worker"];
  await database.type("systemctl stop steppe");
  await until(async () => /server-2.*disconnected/.test(await cluster.desk.type("steppe node status")), "its absence");
  await other.type("systemctl restart docker");
  const after = await until(async () => {
    const { worker } = await states();
    return worker.State === "running" && worker.StartedAt !== before.StartedAt && worker;
  }, "the worker's start");
  expect(after.Events.map(({ Type }) => Type)).not.toContain("Starting Without Dependency");
  await database.type("systemctl start steppe");
  await cluster.waitUntilHealthy();
});

test("without a leader, a service that has crashed starts again", async () => {
  const [machine, others] = [
    cluster.machine("server-3"),
    ["server-1", "server-2"].map((name) => cluster.machine(name)),
  ];
  const container = async () => (await machine.type("docker ps -q --filter name=worker-")).trim();
  const before = await until(container, "the worker");
  for (const other of others) await other.type("systemctl stop steppe");
  const killedMs = Date.now();
  await machine.type(`docker kill ${before}`);
  await until(async () => !["", before].includes(await container()), "the worker's restart");
  console.log(`The worker ran again after ${(Date.now() - killedMs) / 1000} s`);
  await Promise.all(others.map((other) => other.type("systemctl start steppe")));
  await cluster.waitUntilHealthy();
});

test("a machine with a full disk finishes its boot, and its server and Docker start when there is room", async () => {
  const machine = cluster.machine("server-3");
  await machine.type(`systemctl stop steppe
    rm -rf /var/lib/steppe/reserve
    cat /dev/zero >/var/lib/steppe/filler 2>/dev/null || true`);
  await machine.reboot();
  expect(await machine.type("systemctl is-active multi-user.target steppe")).toBe("active\nactive\n");
  const show = (name: string): Promise<string> => machine.type(`systemctl show --value --property=${name} steppe`);
  expect(await show("StatusText")).toContain("the disk of /var/lib/steppe is full");
  const agent = await show("MainPID");
  await machine.type("systemctl reload steppe");

  await machine.type("rm /var/lib/steppe/filler");
  await cluster.waitUntilHealthy();
  await until(async () => (await show("StatusText")).startsWith("listens on"), "the status of a running server");
  expect(await show("MainPID")).toBe(agent);
  await until(async () => (await machine.type("systemctl is-active docker || true")) === "active\n", "Docker");
});

// On a full disk, Docker can find just enough room. So this test makes its start fail in another way.
test("Docker starts by itself after more failed starts than its own unit allows", async () => {
  const machine = cluster.machine("server-1");
  await machine.write("/etc/systemd/system/docker.service.d/test.conf", "[Service]\nExecStartPre=test -e /run/ok\n");
  await machine.type("systemctl daemon-reload; systemctl restart docker || true");
  const dockerRestarts = async () => Number(await machine.type("systemctl show --value --property=NRestarts docker"));
  await until(async () => (await dockerRestarts()) > 3, "more starts than Docker's own unit allows");
  await machine.type("touch /run/ok");
  await until(async () => (await machine.type("systemctl is-active docker || true")) === "active\n", "Docker");
});

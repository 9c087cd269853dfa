// What "When Docker stops or restarts" promises, with the settings of `cluster init`.
import { afterAll, beforeAll, expect } from "@jest/globals";
import { type Allocation, stopDelayReason } from "@steppe/structs";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
const PINNED = ["service", "batch", "system"];
const STOP_DOCKER = "systemctl stop docker.socket docker";
const DELETE_BATCH_RECORD = "find /var/lib/steppe -path '*batch*' -name container.json -print -delete | grep .";
let cluster: ProductionCluster, machine, nodeName: string;

/** Its task has no restart attempt, and exits with 0 when it is told to stop. */
const job = (name: string, type: string, more = ""): string => `
job "${name}" {
  type = "${type}"
  group "g" {
    ${more}
    restart {
      attempts = 0
    }
    task "${name}" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "trap 'exit 0' TERM; echo >>/local/starts; until [ -e /local/done ]; do sleep 0.3; done"]
      }
    }
  }
}`;

const allocationsOf = (name: string): Promise<Allocation[]> => cluster.request(`/v1/job/${name}/allocations`);
const health = (): Promise<string> => cluster.desk.type("steppe cluster health || true");
const localOf = (name: string): string => `/var/lib/steppe/alloc/*/${name}/local`;

/** Waits until each job has one allocation, with this status. */
async function become(status: string, names = PINNED): Promise<void> {
  for (const name of names)
    await until(async () => (await allocationsOf(name)).map((one) => one.ClientStatus).join() === status, name);
}

async function haveStarted(times: number, names = PINNED): Promise<void> {
  for (const name of names)
    await until(async () => Number(await machine.type(`cat ${localOf(name)}/starts | wc -l`)) === times, name);
  await become("running", names);
}

const lastEvent = async (name: string) => (await allocationsOf(name))[0].TaskStates?.[name].Events.at(-1)?.Type;

beforeAll(async () => {
  if (missingForMachines) return;
  cluster = await ProductionCluster.start({ setup: "commands" });
  await cluster.runJob(job("free", "service"));
  await become("running", ["free"]);
  nodeName = (await allocationsOf("free"))[0].NodeName;
  machine = cluster.machine(nodeName);
  const pin = `constraint {\nattribute = "\${node.unique.name}"\nvalue = "${nodeName}"\n}`;
  const network = '\nnetwork {\nmode = "cluster"\n}';
  for (const type of PINNED) await cluster.runJob(job(type, type, type === "service" ? pin + network : pin));
  await haveStarted(1);
});

afterAll(() => cluster?.destroy());

test("a restart of Docker uses no attempt, and finishes no work", async () => {
  const app = { image: IMAGE, command: "sleep 3600", stop_signal: "SIGKILL", volumes: ["data:/data"] };
  const project = JSON.stringify({ name: "shop", services: { app }, volumes: { data: {} } });
  await cluster.desk.type(`echo '${project}' >compose.yaml; steppe job run -node ${nodeName} compose.yaml`);
  const script = 'trap "exit 0" TERM; sleep 987 & wait';
  const oneOff = cluster.desk.type(`steppe compose run -no-tty app sh -c '${script}' 2>&1 || echo failed`);
  const started = until(() => machine.type("pgrep -fx 'sleep 987' || true"), "the command");
  expect(await Promise.race([started, oneOff])).toMatch(/^\d+\s*$/);
  await machine.type("systemctl restart docker");
  expect(await oneOff).toMatch(/because Docker has stopped.*failed/s);
  await haveStarted(2, [...PINNED, "free"]);
  expect(await health()).not.toContain("crash");
});

test("nor does a restart while the tasks start", async () => {
  const started = "timeout 60 sh -c 'until docker ps --all | grep -E \"(Created|Up).* batch-\"; do sleep 0.05; done'";
  const restart = "systemctl reset-failed docker; systemctl restart docker";
  for (let round = 0; round < 3; round++) await machine.type(`${restart}; ${started}`);
  await until(async () => Number(await machine.type("docker ps --no-trunc | grep -c local/starts || true")) === 4);
  await become("running", [...PINNED, "free"]);
  await machine.type(
    `for file in ${localOf("*")}/starts; do printf '\\n\\n' >$file; done; systemctl reset-failed docker`,
  );
});

test("while Docker is stopped, the team is told, and what can move does", async () => {
  await machine.type(STOP_DOCKER);
  await become("pending");
  await until(async () => (await health()).includes(`container engine of ${nodeName}`), "the problem");
  expect(await health()).toContain("Job service has a task that cannot start");
  const statuses = async () => (await allocationsOf("free")).map((one) => one.ClientStatus).sort();
  await until(async () => (await statuses()).join() === "complete,running", "the move");
  await machine.type("systemctl start docker");
  await haveStarted(3);
});

test("an agent that starts without Docker sees that the containers have ended", async () => {
  await machine.type(DELETE_BATCH_RECORD);
  await machine.type(
    `systemctl stop steppe; ${STOP_DOCKER}; systemctl mask docker.socket docker; systemctl start steppe`,
  );
  await become("pending");
  expect(await lastEvent("batch")).toBe("Waiting For Engine");
  await machine.type("systemctl unmask docker.socket docker; systemctl start docker");
  await haveStarted(4);
});

test("a restart of Docker finishes no work that has no record, as after an upgrade", async () => {
  await machine.type(
    `systemctl stop steppe && ${DELETE_BATCH_RECORD} && systemctl restart docker && systemctl start steppe`,
  );
  await haveStarted(5);
});

test("tasks wait for a Docker that is late after a boot", async () => {
  const setLiveRestore = `sed -i '0,/{/s//{"live-restore": true,/' /etc/docker/daemon.json`;
  await machine.type(`${setLiveRestore} || echo '{"live-restore": true}' >/etc/docker/daemon.json`);
  await machine.type("systemctl mask docker.socket docker");
  await machine.reboot();
  for (const name of PINNED) await until(async () => (await lastEvent(name)) === "Waiting For Engine", name);
  await machine.type("systemctl unmask docker.socket docker; systemctl start docker");
  await haveStarted(6);
  expect(await machine.type("docker info --format '{{.LiveRestoreEnabled}}'")).toContain("true");
});

test("with live-restore, a one-off command fails if a restart of Docker cuts its output off", async () => {
  expect(await cluster.desk.type("steppe compose run -no-tty app echo whole")).toContain("whole");
  const oneOff = cluster.desk.type("steppe compose run -no-tty app sleep 986 2>&1 || echo failed");
  const findCommand = () => machine.type("pgrep -fx 'sleep 986' || true");
  await until(findCommand, "the command");
  await machine.type("systemctl restart docker; systemctl reset-failed docker");
  expect(await oneOff).toMatch(/because Docker has stopped.*failed/s);
  await until(async () => !(await findCommand()), "the command's end");
});

test("with live-restore, work that ends without Docker is finished, and a stop waits for Docker", async () => {
  await machine.type(STOP_DOCKER);
  await cluster.desk.type("steppe job stop -detach system");
  await until(async () => (await lastEvent("system")) === "Killing", "the stop");
  await until(async () => stopDelayReason(await allocationsOf("system"))?.includes("start the engine"), "its reason");
  await machine.type(`cd ${localOf("batch")}; touch done`);
  await become("pending", ["batch"]);
  await become("running", ["service", "system"]);
  await machine.type("systemctl start docker");
  await become("complete", ["batch", "system"]);
  await haveStarted(6, ["service"]);
  expect(Number(await machine.type(`cat ${localOf("batch")}/starts | wc -l`))).toBe(6);
});

test("a stop also waits if the agent has started without Docker", async () => {
  await machine.type("find /var/lib/steppe -name container.json -delete");
  await machine.type(`${STOP_DOCKER}; systemctl mask docker.socket docker; systemctl restart steppe`);
  await cluster.desk.type("steppe job stop -detach service");
  const events = async () => JSON.stringify((await allocationsOf("service"))[0].TaskStates?.service.Events.slice(-2));
  await until(async () => (await events()).includes("Cannot recover the task yet"), "the end of the first attempt");
  expect(stopDelayReason(await allocationsOf("service"))).toContain("Cannot recover the task yet");
  await become("running", ["service"]);
  await machine.type("systemctl unmask docker.socket docker; systemctl start docker");
  await become("complete", ["service"]);
  expect(await machine.type("docker ps --no-trunc")).not.toContain("local/starts");
});

test("a stop names a Docker that has stopped after the first signal", async () => {
  const pin = `constraint {\nattribute = "\${node.unique.name}"\nvalue = "${nodeName}"\n}`;
  const slow = job("slow", "batch", pin)
    .replace("exit 0", "touch /local/signalled")
    .replace("config {", 'kill_timeout = "20s"\nconfig {');
  await cluster.runJob(slow);
  await haveStarted(1, ["slow"]);
  await cluster.desk.type("steppe job stop -detach slow");
  await until(() => machine.type(`ls ${localOf("slow")} | grep signalled || true`), "the signal");
  await machine.type(STOP_DOCKER);
  await until(async () => stopDelayReason(await allocationsOf("slow"))?.includes("start the engine"), "the reason");
  await machine.type("systemctl reset-failed docker; systemctl start docker");
  await become("complete", ["slow"]);
});

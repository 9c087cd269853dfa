// What jobs can do here and not in Nomad, with real processes, a killed leader and a killed node agent.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { FeatureCluster, peakOf, SECOND_NS } from "../../support/features/cluster.js";
import { checkQueue } from "../../support/features/queue.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const QUICKLY = { MinHealthyTime: SECOND_NS / 5 };

let cluster: FeatureCluster;
let nodes: Record<string, string>;

beforeAll(async () => {
  cluster = await FeatureCluster.start(3, 2, { resource: { licence: { count: 1 } } });
  nodes = Object.fromEntries((await cluster.json("/v1/nodes")).map(({ Name, ID }) => [Name, ID]));
});
afterEach(async () => {
  for (const { ID, Status } of await cluster.json("/v1/jobs"))
    if (Status !== "dead") await cluster.json(`/v1/job/${ID}`, undefined, "DELETE");
  for (const name of Object.keys(nodes)) await drain(name, null);
});
afterAll(() => cluster.processes.dispose());

const drain = (name: string, DrainSpec: object | null) =>
  cluster.json(`/v1/node/${nodes[name]}/drain`, { DrainSpec, MarkEligible: DrainSpec === null });
const steppe = (...words: string[]) =>
  execFileSync(process.execPath, [STEPPE, ...words], {
    env: { NOMAD_ADDR: `http://${cluster.processes.agent("s1").http}` },
    encoding: "utf8",
  });
const notesOf = async (job: string) => String((await cluster.json(`/v1/job/${job}/why`)).Notes);
const gate = (name: string) => `${cluster.journalFile}.${name}`;

const WEB_SERVER = `exec ${process.execPath} -e "http.createServer((_, r) => r.end('ok')).listen(process.env.NOMAD_PORT_http)"`;
const web = (name: string, Checks: object[] = []) => ({
  Networks: [{ DynamicPorts: [{ Label: "http" }] }],
  Services: [{ Name: name, Provider: "nomad", PortLabel: "http", Checks }],
  Update: QUICKLY,
});
const TCP_CHECK = { Type: "tcp", Interval: SECOND_NS, Timeout: 10 * SECOND_NS };

/** Calls the instances that the catalog lists. It fails if none responds, and the list has not changed meanwhile. */
async function call(service: string): Promise<boolean> {
  const list = async () => (await cluster.json(`/v1/service/${service}`)).map(({ Port }) => Port);
  const ports = await list();
  for (const port of ports) {
    const response = await fetch(`http://127.0.0.1:${port}`).catch(() => undefined);
    if ((await response?.text().catch(() => "")) === "ok") return true;
  }
  return ports.length > 0 && String(await list()) !== String(ports) && call(service);
}

test("start_first: a single instance is drained back and forth ten times, and no call fails", async () => {
  const group = { ...web("one", [TCP_CHECK]), Migrate: { ...QUICKLY, StartFirst: true } };
  await cluster.run("one", WEB_SERVER, { group });
  await cluster.deployed("one");
  const results: boolean[] = [];
  for (let round = 0; round < 10; round++) {
    const [{ NodeName: from, ID }] = await cluster.running("one");
    await drain(from, { Deadline: 3600 * SECOND_NS });
    if (round === 4) await cluster.killLeader();
    await until(async () => {
      results.push(await call("one"));
      return (await cluster.json(`/v1/allocation/${ID}`)).ClientStatus === "complete";
    }, `round ${round}`);
    await drain(from, null);
  }
  expect(results).not.toContain(false);
  expect(await cluster.json("/v1/job/one/allocations")).toHaveLength(11);
});

test("start_first: while the replacement is unhealthy the old one runs, until the deadline", async () => {
  writeFileSync(gate("first"), "");
  const script = `if rm ${gate("first")}; then ${WEB_SERVER}; else exec sleep 600; fi`;
  await cluster.run("late", script, { group: { ...web("late", [TCP_CHECK]), Migrate: { StartFirst: true } } });
  await cluster.deployed("late");
  const [old] = await cluster.running("late");
  await drain(old.NodeName, { Deadline: 3600 * SECOND_NS });
  await until(async () => (await cluster.running("late")).length === 2, "both copies");
  expect(await notesOf("late")).toMatch("start_first: late.g[0] will stop when a replacement is healthy");
  await drain(old.NodeName, { Deadline: -1 });
  await until(async () => (await cluster.running("late")).every(({ ID }) => ID !== old.ID), "the old one to stop");
  expect(await cluster.json("/v1/job/late/allocations")).toHaveLength(2);
});

test.each(["rolling", "restart"])("%s: a change restarts max_parallel copies, and a bad one only one", async (mode) => {
  const set = (value: string) => cluster.json(`/v1/var/nomad/jobs/${mode}`, { Items: { value } });
  const script =
    '[ "$VALUE" = bad ] && exit 1; trap \'echo "$NOMAD_JOB_ID +$NOMAD_ALLOC_INDEX" >>$JOURNAL; exit\' INT; ' +
    'echo "$NOMAD_JOB_ID -$VALUE" >>$JOURNAL; sleep 600 & wait';
  const EmbeddedTmpl = `{{ with nomadVar "nomad/jobs/${mode}" }}VALUE={{ .value }}{{ end }}`;
  const task = { Templates: [{ EmbeddedTmpl, DestPath: "secrets/env", Envvars: true, ChangeMode: mode, Splay: 0 }] };
  const RestartPolicy = { Attempts: 1000, Delay: SECOND_NS / 2, Interval: 3600 * SECOND_NS };
  const group = { Count: 10, RestartPolicy, Update: { MaxParallel: 2, MinHealthyTime: SECOND_NS } };
  const started = (value: string, count: number) =>
    until(() => cluster.journal(mode).filter((line) => line === `-${value}`).length >= count, `${count} ${value}`);
  const statuses = async () =>
    (await cluster.running(mode)).map(({ TaskStates }) => TaskStates.t.RollingRestart?.Status);
  const settled = () => until(async () => (await statuses()).filter((one) => one === "done").length === 10, "health");
  await set("first");
  await cluster.run(mode, script, { group, task });
  await cluster.deployed(mode);
  await set("second");
  await started("second", 3);
  await cluster.killLeader();
  await cluster.restartNode("n1");
  await started("second", 10);
  await settled();

  const before = cluster.journal(mode).length;
  await set("bad");
  await until(async () =>
    /9 still run with an old value, because \w+.g\[\d\] is being restarted/.test(await notesOf(mode)),
  );
  const restarts = async () =>
    (await cluster.json(`/v1/job/${mode}/allocations`)).map((one) => one.TaskStates.t.Restarts);
  await until(async () => Math.max(...(await restarts())) >= 6, "the first copy to crash several times");
  expect(cluster.journal(mode).slice(before)).toEqual([expect.stringMatching(/^\+/)]);

  await set("th#ird");
  await started("th#ird", 10);
  await settled();
  expect(peakOf(cluster.journal(mode).slice(10))).toBeLessThanOrEqual(2);
  expect(await cluster.json(`/v1/job/${mode}/allocations`)).toHaveLength(10);
});

test("max_running: ten children run at once, each once and in order, while the leader is killed twice", async () => {
  await checkQueue(cluster, 60);
});

test("rebalance: shows its plan, and moves as few as it can, one at a time", async () => {
  await drain("n2", { Deadline: -1 });
  const script = 'trap \'echo "six +" >>$JOURNAL; exit\' INT; echo "six -" >>$JOURNAL; sleep 600 & wait';
  const Migrate = { MinHealthyTime: SECOND_NS };
  await cluster.run("six", script, { group: { Count: 6, Update: QUICKLY, Migrate } });
  await cluster.deployed("six");
  expect(steppe("job", "rebalance", "six")).toBe("No allocation has a better node\n");
  await drain("n2", null);
  const plan = steppe("job", "rebalance", "-node-pool", "default");
  expect(plan.match(/six.g\[\d\] +n1 +n2 +fewer of its group run there/g)).toHaveLength(3);
  expect(plan).toMatch("Nothing was moved");
  steppe("job", "rebalance", "-yes", "-detach", "six");
  await cluster.killLeader();
  const places = async () => String((await cluster.running("six")).map(({ NodeName }) => NodeName).sort());
  await until(async () => (await places()) === "n1,n1,n1,n2,n2,n2", "an even spread");
  expect(await cluster.json("/v1/job/six/allocations")).toHaveLength(9);
  expect(peakOf(cluster.journal("six").slice(6))).toBeLessThanOrEqual(1);
  expect(steppe("job", "rebalance", "six")).not.toMatch("From");
});

test("pre_stop: runs after the services are gone and before the signal, also after a restart of the agent", async () => {
  const script = "trap 'echo \"stop signal\" >>$JOURNAL; exit' INT; echo 'stop started' >>$JOURNAL; sleep 600 & wait";
  const wait = `echo "stop $NOMAD_TASK_NAME" >>$JOURNAL; until [ -e ${gate("go")} ]; do sleep 0.1; done; echo said; echo why >&2; exit 3`;
  await cluster.run("stop", script, {
    group: web("stop"),
    task: { PreStop: { Command: "/bin/sh", Args: ["-c", wait] } },
  });
  await cluster.deployed("stop");
  const [{ ID, NodeName }] = await cluster.running("stop");
  await cluster.restartNode(NodeName);
  await cluster.json("/v1/job/stop", undefined, "DELETE");
  await until(() => cluster.journal("stop").includes("t"), "the command");
  expect(await cluster.json("/v1/service/stop")).toEqual([]);
  expect(cluster.journal("stop")).toEqual(["started", "t"]);
  writeFileSync(gate("go"), "");
  await until(async () => (await cluster.running("stop")).length === 0, "the stop");
  expect(cluster.journal("stop")).toEqual(["started", "t", "signal"]);
  const { TaskStates } = await cluster.json(`/v1/allocation/${ID}`);
  expect(TaskStates.t.Events.map(({ DisplayMessage }) => DisplayMessage)).toContain("/bin/sh exited with 3");
  expect(steppe("alloc", "logs", ID)).toMatch(/^said$/m);
  expect(steppe("alloc", "logs", "-stderr", ID)).toMatch(/^why$/m);
});

test("pre_stop: a command that hangs is killed at its timeout", async () => {
  const PreStop = { Command: "/bin/sleep", Args: ["600"], Timeout: SECOND_NS / 10 };
  await cluster.run("hangs", "exec sleep 600", { group: { Update: QUICKLY }, task: { PreStop } });
  await cluster.deployed("hangs");
  await cluster.json("/v1/job/hangs", undefined, "DELETE");
  await until(async () => (await cluster.running("hangs")).length === 0, "the stop");
  const [{ TaskStates }] = await cluster.json("/v1/job/hangs/allocations");
  expect(JSON.stringify(TaskStates)).toMatch("/bin/sleep failed: the command did not end within 100 ms");
});

test("each node's licence goes to one allocation, and its task gets a range of ports", async () => {
  const script = 'echo "licence $NOMAD_PORT_COUNT_rtp" >>$JOURNAL; exec sleep 600';
  const task = { Resources: { CPU: 20, MemoryMB: 32, Custom: [{ Name: "licence" }] } };
  const Networks = [{ DynamicPorts: [{ Label: "rtp", Count: 20 }] }];
  await cluster.run("licence", script, { group: { Count: 3, Networks }, task });
  await until(() => cluster.journal("licence").length === 2, "two tasks");
  await cluster.killLeader();
  await cluster.restartNode("n2");
  expect(steppe("job", "why", "licence")).toMatch("resource: licence");
  expect(cluster.journal("licence")).toEqual(["20", "20"]);
  expect(await cluster.json("/v1/job/licence/allocations")).toHaveLength(2);
  const [{ ID }] = await cluster.running("licence");
  expect(steppe("alloc", "status", ID)).toMatch(/^Resource licence += 1$/m);
});

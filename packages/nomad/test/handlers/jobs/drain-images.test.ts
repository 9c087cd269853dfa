import { afterEach, expect, test } from "@jest/globals";
import { NODE_FEATURES } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { A, B, BeatingCluster, C, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const Drivers = { docker: { Detected: true, Healthy: true } };
const FAILURE = "the new node cannot get app:1: denied";
const tasksOf = (image: string) => [
  { Name: "t", Driver: "docker", Config: { image }, Resources: { CPU: 10, MemoryMB: 10 } },
];

let cluster: BeatingCluster;
let pulls: { node: string; Image: string }[];
/** By image or by node. The default is `failed`. */
let statuses: Record<string, string>;
afterEach(() => cluster.loops.stop());

async function join(id: string, features = NODE_FEATURES): Promise<void> {
  cluster.nodes.push(id);
  const Attributes = { "kernel.name": "linux", "steppe.features": features.join() };
  await addWorker(cluster.server, id, { Drivers, Attributes });
}

/** Runs the copies on A. The others join afterwards. */
async function start(group = {}, { others = [B, C], logVersion = undefined } = {}): Promise<void> {
  [pulls, statuses] = [[], {}];
  cluster = await BeatingCluster.start({ nodes: [], logVersion });
  cluster.server.context.nodeAgents = {
    serve: ({ ID }, request) => {
      pulls.push({ node: ID, ...JSON.parse(request.body.toString()) });
      const body = JSON.stringify({
        Status: statuses[pulls.at(-1).Image] ?? statuses[ID] ?? "failed",
        Error: "denied",
      });
      return Promise.resolve({ status: 200, headers: {}, body });
    },
  };
  await join(A);
  await cluster.run(jobOf("web", { Tasks: tasksOf("app:1"), ...group }));
  for (const id of others) await join(id);
}

/** Null cancels the drain. */
async function drain(seconds: number | null = 3600): Promise<void> {
  const DrainSpec = seconds === null ? null : { Deadline: seconds * 1e9 };
  expect((await cluster.server.ask("PUT", `/v1/node/${A}/drain`, { DrainSpec })).status).toBe(200);
  await cluster.pass(6);
}

const nodes = (): string[] => cluster.live("web").map(({ NodeID }) => NodeID);
const notes = async (): Promise<string> => (await cluster.server.ask("GET", "/v1/job/web/why")).json.Notes.join("\n");

test.each([
  ["a plain group", {}],
  ["a group with a sticky disk", { EphemeralDisk: { Sticky: true } }],
])("the last copy of %s serves until a node can get its image, also under a new leader", async (_, group) => {
  await start(group);
  await drain();
  expect(await notes()).toContain(`a drain keeps web.g[0], the last copy that serves, because ${FAILURE}`);
  cluster.elect();
  await cluster.pass(70);
  expect(nodes()).toEqual([A]);
  expect(pulls.length).toBeLessThanOrEqual(8);
  statuses[C] = "present";
  await cluster.pass(40);
  expect(nodes()).toEqual([C]);
  expect(await notes()).not.toContain("drain");
});

test("the replacement goes to the only one of many nodes that has the image", async () => {
  const others = [..."0123456789bcde"].map((digit) => uuid(digit));
  await start({}, { others });
  await drain();
  await cluster.pass(10);
  const asked = new Set(pulls.map(({ node }) => node));
  expect(asked.size).toBe(10);
  const having = others.find((id) => !asked.has(id));
  statuses[having] = "present";
  await cluster.pass(40);
  expect(nodes()).toEqual([having]);
});

test("a task with `auth_soft_fail` is checked too, unless the node would ignore that setting", async () => {
  const Tasks = [{ ...tasksOf("app:1")[0], Config: { image: "app:1", auth_soft_fail: true } }];
  await start({ Tasks }, { others: [B] });
  await drain();
  expect([nodes(), pulls[0]]).toMatchObject([[A], { Config: { auth_soft_fail: "true" } }]);
  cluster.loops.stop();
  await start({ Tasks }, { others: [] });
  await join(B, ["like_compose"]);
  await drain();
  expect([nodes(), pulls]).toEqual([[B], []]);
});

test("the last copy serves during a slow pull", async () => {
  await start({}, { others: [B] });
  statuses[B] = "pulling";
  await drain();
  await cluster.pass(60);
  expect([nodes(), await notes()]).toEqual([[A], expect.stringContaining("its new node is pulling the images")]);
  statuses[B] = "present";
  await cluster.pass(3);
  expect(nodes()).toEqual([B]);
});

test("the deadline stops the copy, and so does a forced drain, without a pull", async () => {
  await start();
  await drain(20);
  expect(nodes()).toEqual([A]);
  await cluster.pass(16);
  expect(nodes()).toEqual([expect.not.stringMatching(A)]);
  cluster.loops.stop();
  await start();
  await drain(-1);
  expect([nodes(), pulls]).toEqual([[expect.not.stringMatching(A)], []]);
});

test("a cancellation ends the requests and removes the reason", async () => {
  await start();
  await drain();
  await drain(null);
  pulls.length = 0;
  await cluster.pass(40);
  expect([nodes(), pulls, await notes()]).toEqual([[A], [], expect.not.stringContaining("drain")]);
});

test("of copies that may all move at once, only the last one waits", async () => {
  await start({ Count: 3, Migrate: { MaxParallel: 3 } });
  await drain();
  expect([nodes().filter((id) => id === A), nodes().length]).toEqual([[A], 3]);
});

test.each([
  ["another copy serves", { Count: 2 }],
  ["the replacement starts first", { Migrate: { StartFirst: true } }],
])("no node is asked if %s", async (_, group) => {
  await start(group);
  await drain();
  expect([nodes().filter((id) => id !== A).length, pulls]).toEqual([1, []]);
});

test("the copy stops if no node has room, and moves if the only node is too old to pull ahead", async () => {
  await start({}, { others: [] });
  await drain();
  expect(nodes()).toEqual([]);
  cluster.loops.stop();
  await start({}, { others: [] });
  await join(B, []);
  await drain();
  expect([nodes(), pulls]).toEqual([[B], []]);
});

test("another node is found if the target is full when its pull ends", async () => {
  await start({ Networks: [{ ReservedPorts: [{ Label: "http", Value: 80 }] }] }, { others: [B] });
  statuses = { [B]: "pulling", [C]: "present" };
  await drain();
  await cluster.run(
    jobOf("other", { Tasks: tasksOf("other"), Networks: [{ ReservedPorts: [{ Label: "http", Value: 80 }] }] }),
  );
  await join(C);
  statuses[B] = "present";
  await cluster.pass(6);
  expect(nodes()).toEqual([C]);
});

test("beside a canary, the image is that of the copy's own version", async () => {
  await start({ Update: { Canary: 1 } });
  statuses["app:2"] = "present";
  await cluster.register(jobOf("web", { Tasks: tasksOf("app:2"), Update: { Canary: 1 } }));
  await cluster.pass(2);
  expect(nodes()).toHaveLength(2);
  pulls = [];
  await drain();
  expect([...new Set(pulls.map(({ Image }) => Image))]).toEqual(["app:1"]);
});

test("the copy also waits while an older server is a member, which gets no unknown field", async () => {
  await start({}, { logVersion: 8 });
  await drain();
  expect([nodes(), cluster.live("web")[0].DesiredTransition?.DrainWait]).toEqual([[A], undefined]);
});

const setEligibility = (id: string, Eligibility: string) =>
  cluster.server.ask("PUT", `/v1/node/${id}/eligibility`, { Eligibility });

test.each([
  ["pulling", false],
  ["pulling", true],
  ["failed", true],
])(
  "the copy keeps serving while its only target, whose pull is %s, is ineligible; new leader: %s",
  async (status, elects) => {
    await start({}, { others: [B] });
    statuses[B] = status;
    await drain();
    await cluster.pass(3);
    await setEligibility(B, "ineligible");
    if (elects) cluster.elect();
    await cluster.pass(70);
    expect(nodes()).toEqual([A]);
    expect(await notes()).toContain(status === "failed" ? FAILURE : "no other node can take it now");
    statuses[B] = "present";
    await setEligibility(B, "eligible");
    await cluster.pass(40);
    expect(nodes()).toEqual([B]);
  },
);

test("the copy keeps serving if its only target is full when the pull ends", async () => {
  const Networks = [{ ReservedPorts: [{ Label: "http", Value: 80 }] }];
  await start({ Networks }, { others: [B] });
  statuses[B] = "pulling";
  await drain();
  await cluster.run(jobOf("other", { Tasks: tasksOf("other"), Networks }));
  statuses[B] = "present";
  await cluster.pass(70);
  expect([nodes(), await notes()]).toEqual([[A], expect.stringContaining("no other node can take it now")]);
});

test("a slow pull delays no other copy for the same node, also not one that asks later", async () => {
  await start({}, { others: [] });
  await cluster.run(jobOf("slow", { Tasks: tasksOf("slow:1") }));
  await join(B);
  statuses["slow:1"] = "pulling";
  await drain();
  expect(await notes()).toContain(FAILURE);
  statuses["app:1"] = "present";
  await cluster.pass(40);
  expect([nodes(), cluster.live("slow").map(({ NodeID }) => NodeID)]).toEqual([[B], [A]]);
});

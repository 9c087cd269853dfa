import { afterEach, describe, expect, test } from "@jest/globals";
import { SILENT_NODES_LOG_VERSION } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";
import { A, B, BeatingCluster, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

/** Runs the job on node A, and lets the servers mark that node as down. */
async function lose(job, options = {}) {
  cluster = await BeatingCluster.start({ nodes: [A], ...options });
  const [alloc] = await cluster.run(job);
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  await cluster.pass(2);
  expect(rowOf(alloc).ClientStatus).toBe("lost");
  return alloc;
}

async function bringBack(): Promise<void> {
  cluster.reconnect(A);
  await cluster.pass(2);
}

const collect = () => Promise.all([cluster.loops.garbageCollector.collect(true), cluster.pass(2)]);
const rowOf = ({ ID }) => cluster.server.state.get("allocations", ID);
const liveIDs = () => cluster.live("j").map(({ ID }) => ID);

test.each(["service", "batch", "system", "sysbatch"])("a returning node keeps its %s allocation", async (Type) => {
  const alloc = await lose(jobOf("j", {}, { Type }));
  await bringBack();
  expect((await cluster.asNode(A, "GET", "assignments")).json).toMatchObject([
    { ID: alloc.ID, DesiredStatus: "run", ClientStatus: "unknown" },
  ]);
  await cluster.report(alloc, "running");
  await cluster.pass(60);
  expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID, DesiredStatus: "run", ClientStatus: "running" }]);
});

/** From the first command of this name on, the log commits nothing until the returned function is called. */
function stallLogAt(first: string): () => void {
  const { server } = cluster;
  const held: (() => void)[] = [];
  let isReleased = false;
  server.context.propose = async (name, payload) => {
    const isHeld = !isReleased && (name === first || held.length > 0);
    await new Promise<void>((commit) => (isHeld ? held.push(commit) : commit()));
    return server.apply(name, payload);
  };
  return () => {
    expect(held).not.toEqual([]);
    isReleased = true;
    for (const commit of held) commit();
  };
}

/** Lets the nodes go down. The applier gets the plans for that only when the returned function is called. */
async function holdPlansOfOutage(...nodes: string[]): Promise<() => void> {
  const { applier } = cluster.loops;
  const apply = applier.apply.bind(applier);
  let submitPlans: () => void;
  const submitted = new Promise<void>((resolve) => (submitPlans = resolve));
  applier.apply = (result) => submitted.then(() => apply(result));
  cluster.cutOff(...nodes);
  for (const id of nodes) while (!["down", "disconnected"].includes(cluster.status(id))) await cluster.pass(1);
  await cluster.pass(1);
  return submitPlans;
}

async function interleave(steps: (() => unknown)[]): Promise<void> {
  for (const step of steps) {
    step();
    await cluster.pass(1);
  }
}

const heartbeat = () => cluster.asNode(A, "PUT", "heartbeat", { Status: "ready" });

describe.each(["service", "batch", "system", "sysbatch"])("a %s allocation is kept", (Type) => {
  test.each([
    ["plan heartbeat commit", "planApply"],
    ["plan register commit", "planApply"],
    ["plan report commit", "planApply"],
    ["heartbeat plan commit", "nodeStatusUpdate"],
    ["register plan commit", "nodeRegister"],
    ["heartbeat commit plan", "nodeStatusUpdate"],
    ["register commit plan", "nodeRegister"],
  ])("if its node returns while a plan gives it up: %s", async (order, firstCommand) => {
    cluster = await BeatingCluster.start({ nodes: [A] });
    const [{ ID }] = await cluster.run(jobOf("j", {}, { Type }));
    const steps = {
      plan: await holdPlansOfOutage(A),
      commit: stallLogAt(firstCommand),
      heartbeat,
      register: () => cluster.addNode(A),
      report: () => cluster.asNode(A, "PUT", "allocations", { Allocs: [{ ID, ClientStatus: "running" }] }),
    };
    await interleave(order.split(" ").map((name) => steps[name]));
    await bringBack();
    expect(cluster.allocations("j")).toMatchObject([{ ID, DesiredStatus: "run" }]);
  });
});

test("a plan that leaves out a returning node places no second copy, and a dead node's copy is replaced", async () => {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const copies = await cluster.run(jobOf("j", { Count: 2, Constraints: [{ Operand: "distinct_hosts" }] }));
  const [kept, dead] = [A, B].map((id) => copies.find(({ NodeID }) => NodeID === id));
  for (const letter of "cde") await cluster.addNode(uuid(letter));
  const submitPlans = await holdPlansOfOutage(A, B);
  await interleave([heartbeat, submitPlans, stallLogAt("nodeStatusUpdate")]);
  await bringBack();
  expect(cluster.allocations("j")).toHaveLength(3);
  expect(
    cluster
      .live("j")
      .map(({ ID, PreviousAllocation }) => PreviousAllocation || ID)
      .sort(),
  ).toEqual([kept.ID, dead.ID].sort());
});

test.each(["service", "batch"])(
  "a replacement that was cancelled in an earlier outage does not count: %s",
  async (Type) => {
    const alloc = await lose(jobOf("j", {}, { Type }));
    await cluster.addNode(B);
    await cluster.pass(2);
    const [replacement] = cluster.live("j");
    await bringBack();
    await cluster.report(alloc, "running");
    await cluster.pass(2);
    await cluster.report(replacement, "complete");
    await cluster.server.ask("PUT", `/v1/node/${B}/eligibility`, { NodeID: B, Eligibility: "ineligible" });
    cluster.cutOff(A);
    await cluster.secondsUntil(A, "down");
    await cluster.pass(2);
    await bringBack();
    expect(liveIDs()).toEqual([alloc.ID]);
  },
);

test.each([
  [null, { StopOnClientAfter: 8e9 }],
  [null, { LostAfter: 8e9, Replace: false }],
  [{ StopOnClientAfter: 8e9 }, { StopOnClientAfter: 10e9 }],
])("a dead node's delayed replacements are placed while another node returns: %j and %j", async (...policies) => {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const [group] = jobOf("j", { Count: 2, Constraints: [{ Operand: "distinct_hosts" }] }).TaskGroups;
  await cluster.run({
    ID: "j",
    TaskGroups: policies.map((Disconnect, at) => ({ ...group, Name: `g${at}`, Disconnect })),
  });
  for (const letter of "cde") await cluster.addNode(uuid(letter));
  await cluster.pass(1);
  const submitPlans = await holdPlansOfOutage(A, B);
  await bringBack();
  submitPlans();
  await cluster.pass(20);
  expect(cluster.live("j").filter(({ NodeID }) => NodeID !== B)).toHaveLength(4);
});

test("a node that was disconnected before it was down keeps the allocations without a disconnect block", async () => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const [alloc] = await cluster.run(jobOf("j"));
  await cluster.run(jobOf("patient", { Disconnect: { LostAfter: 20e9 } }));
  cluster.cutOff(A);
  for (const status of ["disconnected", "down"]) expect(await cluster.secondsUntil(A, status)).toBeLessThan(60);
  await bringBack();
  expect(liveIDs()).toEqual([alloc.ID]);
});

/** The agent starts before its container engine does. */
async function bringBackWithoutDrivers(): Promise<void> {
  const { "nomad.service_discovery": _, ...Attributes } = cluster.server.state.get("nodes", A).Attributes;
  await addWorker(cluster.server, A, { Attributes, Drivers: {} });
  await bringBack();
}

const ON_ATTRIBUTE = { Constraints: [{ LTarget: "${attr.nomad.service_discovery}", Operand: "=", RTarget: "true" }] };

test.each([
  ["service", {}, undefined],
  ["batch", {}, undefined],
  ["system", {}, undefined],
  ["service", ON_ATTRIBUTE, undefined],
  ["service", ON_ATTRIBUTE, 60],
  ["system", ON_ATTRIBUTE, 60],
])("a node whose driver is late keeps its %s allocation (%#)", async (Type, group, newPriority) => {
  const alloc = await lose(jobOf("j", group, { Type }));
  if (newPriority) await cluster.register(jobOf("j", group, { Type, Priority: newPriority }));
  await bringBackWithoutDrivers();
  await cluster.report(alloc, "running");
  await cluster.pass(30);
  await cluster.addNode(A);
  await cluster.pass(30);
  expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID, DesiredStatus: "run", ClientStatus: "running" }]);
});

test("a node without its driver does not stop a replacement that is starting", async () => {
  await lose(jobOf("j"));
  await cluster.addNode(B);
  await cluster.pass(2);
  await bringBackWithoutDrivers();
  expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
});

test("an ineligible node keeps it too, although it was drained once", async () => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const put = (path, body) => cluster.server.ask("PUT", `/v1/node/${A}/${path}`, body);
  await put("drain", { DrainSpec: { Deadline: 1e9 } });
  await cluster.pass(3);
  await put("eligibility", { Eligibility: "eligible" });
  const [alloc] = await cluster.run(jobOf("j"));
  await put("eligibility", { Eligibility: "ineligible" });
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  await cluster.pass(2);
  await bringBack();
  expect(liveIDs()).toEqual([alloc.ID]);
});

test("an agent that registers again keeps it too", async () => {
  const alloc = await lose(jobOf("j"));
  await cluster.addNode(A);
  await bringBack();
  expect(liveIDs()).toEqual([alloc.ID]);
});

test("the node can neither read nor report its lost allocations before it has returned", async () => {
  const { ID } = await lose(jobOf("j"));
  expect((await cluster.asNode(A, "GET", "assignments")).status).toBe(404);
  expect((await cluster.asNode(A, "PUT", "allocations", { Allocs: [{ ID, ClientStatus: "complete" }] })).status).toBe(
    404,
  );
});

test("a returning node's blocking query ends at once if its lost allocation was collected", async () => {
  const alloc = await lose(jobOf("j"));
  await cluster.server.ask("DELETE", "/v1/job/j");
  await cluster.pass(2);
  await collect();
  expect(rowOf(alloc)).toBeUndefined();
  await cluster.addNode(A);
  const { json, headers } = await cluster.asNode(A, "GET", "assignments");
  expect(json).toEqual([]);
  expect(Number(headers["X-Nomad-Index"])).toBeGreaterThan(alloc.AllocModifyIndex);
});

describe("a node that is down", () => {
  const STICKY = { EphemeralDisk: { Sticky: true } };
  const isListed = () => cluster.server.state.get("nodes", A) !== undefined;
  const passDays = (days: number) => {
    const nowMs = cluster.clock.nowMs.bind(cluster.clock);
    cluster.clock.nowMs = () => nowMs() + days * 86_400_000;
  };

  test.each([
    ["service", {}, 30],
    ["service", STICKY, 30],
    ["batch", {}, 30],
    ["system", STICKY, 6],
  ])("keeps its %s allocation (%j) through a collection after %d days", async (Type, group, days) => {
    const { ID } = await lose(jobOf("j", group, { Type }));
    passDays(days);
    await collect();
    await cluster.addNode(A);
    await bringBack();
    expect(cluster.allocations("j")).toMatchObject([{ ID, DesiredStatus: "run" }]);
  });

  test.each([
    ["its job is stopped", () => cluster.server.ask("DELETE", "/v1/job/j")],
    ["its group has no copies", () => cluster.register(jobOf("j", { ...STICKY, Count: 0 }))],
    ["it is drained", () => cluster.server.ask("PUT", `/v1/node/${A}/drain`, { DrainSpec: { Deadline: -1 } })],
    ["its copy runs elsewhere", () => cluster.addNode(B)],
  ])("is collected once %s", async (_, change) => {
    await lose(jobOf("j", STICKY));
    await change();
    await cluster.pass(40);
    for (const alloc of cluster.live("j")) await cluster.report(alloc, "running");
    await collect();
    expect(isListed()).toBe(false);
  });

  test.each([
    [{}, 0],
    [STICKY, 7],
  ])("is not kept for ever by a system job (%j)", async (group, days) => {
    await lose(jobOf("j", group, { Type: "system" }));
    passDays(days);
    await collect();
    expect(isListed()).toBe(false);
  });
});

test("work that has finished meanwhile does not run again", async () => {
  const alloc = await lose(jobOf("j", {}, { Type: "batch" }));
  await bringBack();
  await cluster.pass(60);
  await cluster.report(alloc, "complete");
  await cluster.pass(60);
  expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID, DesiredStatus: "run", ClientStatus: "complete" }]);
  expect(cluster.server.state.get("jobs", "default\0j").Status).toBe("dead");
});

test.each([
  ["service", "running"],
  ["batch", "complete"],
])("a %s's replacement that has not started is stopped when the original is %s", async (Type, status) => {
  const alloc = await lose(jobOf("j", {}, { Type }));
  await cluster.addNode(B);
  await cluster.pass(2);
  const [replacement] = cluster.live("j");
  await bringBack();
  await cluster.report(alloc, status);
  await cluster.pass(2);
  expect([rowOf(alloc).DesiredStatus, rowOf(replacement).DesiredStatus]).toEqual(["run", "stop"]);
  expect(cluster.allocations("j")).toHaveLength(2);
});

test("a node that dies again before its report loses the allocation again", async () => {
  const alloc = await lose(jobOf("j"));
  await bringBack();
  await cluster.addNode(B);
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  await cluster.pass(2);
  expect(rowOf(alloc)).toMatchObject({ DesiredStatus: "stop", ClientStatus: "lost" });
  expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
});

test.each([
  [
    "its replacement has started",
    async () => {
      await cluster.addNode(B);
      await cluster.pass(2);
      await cluster.report(cluster.live("j")[0], "running");
    },
  ],
  ["its job was stopped", () => cluster.server.ask("DELETE", "/v1/job/j")],
  ["its job has other tasks", () => cluster.register(jobOf("j", { Meta: { release: "2" } }))],
  ["its group was scaled down", () => cluster.register(jobOf("j", { Count: 0 }))],
  ["its job wants another node", () => cluster.register(jobOf("j", pinnedTo(B)))],
  ["the node was drained", () => cluster.server.ask("PUT", `/v1/node/${A}/drain`, { DrainSpec: { Deadline: 1e9 } })],
])("an allocation stays stopped if %s", async (_name, change) => {
  const alloc = await lose(jobOf("j"));
  await change();
  await cluster.pass(3);
  await bringBack();
  expect(rowOf(alloc)).toMatchObject({ DesiredStatus: "stop", ClientStatus: "lost" });
});

test("an allocation that the node has been told to stop is not kept at its next return", async () => {
  const alloc = await lose(jobOf("j"));
  await cluster.server.ask("DELETE", "/v1/job/j");
  await bringBack();
  await cluster.report(alloc, "running");
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  await cluster.register(jobOf("j"));
  await bringBack();
  expect(rowOf(alloc).DesiredStatus).toBe("stop");
});

test("an allocation that its node has stopped by itself does not displace its replacement", async () => {
  const alloc = await lose(jobOf("j", { Disconnect: { StopOnClientAfter: 5e9 } }));
  await cluster.addNode(B);
  await cluster.pass(5);
  await bringBack();
  expect(rowOf(alloc).DesiredStatus).toBe("stop");
});

test("nothing is kept while an older server may have told the node to stop it", async () => {
  const alloc = await lose(jobOf("j"), { logVersion: SILENT_NODES_LOG_VERSION - 1 });
  expect((await cluster.asNode(A, "GET", "assignments")).status).toBe(200);
  await bringBack();
  expect(rowOf(alloc).DesiredStatus).toBe("stop");
});

const ONCE = { ReschedulePolicy: { Attempts: 0, Unlimited: false } };
const endedWith = (...Events: object[]) => ({ TaskStates: { t: { State: "dead", Events } } });
const EXITED = { Type: "Terminated", ExitCode: 0 };

/** Loses a batch allocation on node A, and starts its replacement on node B. */
async function replaceBatch(group = {}) {
  const original = await lose(jobOf("j", { ...ONCE, ...group }, { Type: "batch" }));
  await cluster.addNode(B);
  await cluster.pass(2);
  const [replacement] = cluster.live("j");
  await cluster.report(replacement, "running");
  return { original, replacement };
}

test.each(["running", "complete"])("a replacement that has failed gives way to the %s original", async (status) => {
  const { original, replacement } = await replaceBatch();
  await cluster.report(replacement, "failed");
  await bringBack();
  await cluster.report(original, status);
  await cluster.pass(60);
  expect(rowOf(original)).toMatchObject({ DesiredStatus: "run", ClientStatus: status });
  expect(rowOf(replacement).DesiredStatus).toBe("stop");
  expect(cluster.allocations("j")).toHaveLength(2);
});

test.each([
  ["fails", (replacement) => cluster.report(replacement, "failed")],
  ["is lost", () => Promise.resolve(cluster.cutOff(B))],
  [
    "is stopped by a drain",
    async (replacement) => {
      await cluster.server.ask("PUT", `/v1/node/${B}/drain`, { DrainSpec: { Deadline: -1 } });
      await cluster.pass(2);
      await cluster.report(replacement, "complete", endedWith({ Type: "Killing" }, EXITED));
    },
  ],
])("a late success counts if the replacement, which is not interrupted, %s", async (_name, end) => {
  const { original, replacement } = await replaceBatch();
  await bringBack();
  await cluster.report(original, "complete", endedWith(EXITED));
  await cluster.pass(60);
  expect(liveIDs()).toEqual([replacement.ID]);
  await end(replacement);
  await cluster.pass(60);
  expect(rowOf(original)).toMatchObject({ DesiredStatus: "run", ClientStatus: "complete" });
  expect([cluster.allocations("j").length, liveIDs()]).toEqual([2, []]);
  expect((await cluster.server.get("/v1/job/j/runs")).json.Finished).toMatchObject([{ Status: "complete" }]);
});

test.each([
  ["Main Tasks Dead", [EXITED], "run"],
  ["Leader Task Dead", [EXITED], "run"],
  ["Main Tasks Dead", [{ Type: "Killing" }, EXITED, { Type: "Killed" }], "stop"],
])("a task that was killed for %s does not decide whether a late result counts (%#)", async (Type, main, wanted) => {
  const [task] = jobOf("j").TaskGroups[0].Tasks;
  const { original, replacement } = await replaceBatch({ Tasks: [task, { ...task, Name: "helper" }] });
  await bringBack();
  const [helper] = Object.values(endedWith({ Type }, { Type: "Killing" }, EXITED, { Type: "Killed" }).TaskStates);
  await cluster.report(original, "complete", { TaskStates: { ...endedWith(...main).TaskStates, helper } });
  await cluster.report(replacement, "failed");
  await cluster.pass(60);
  expect(rowOf(original).DesiredStatus).toBe(wanted);
});

test("work that its node has stopped is no late success, even if it exits with 0", async () => {
  const { original } = await replaceBatch();
  await bringBack();
  await cluster.report(original, "complete", endedWith({ Type: "Killing" }, EXITED));
  cluster.cutOff(B);
  await cluster.pass(60);
  expect(rowOf(original).DesiredStatus).toBe("stop");
  expect(cluster.live("j")).toMatchObject([{ NodeID: A }]);
});

test("if both copies were lost, only the first node that returns keeps its own", async () => {
  const { original } = await replaceBatch();
  cluster.cutOff(B);
  await cluster.pass(20);
  await bringBack();
  await cluster.report(original, "running");
  cluster.reconnect(B);
  await cluster.pass(2);
  expect(liveIDs()).toEqual([original.ID]);
});

test.each([
  ["silent", {}],
  ["disconnected", { Disconnect: { LostAfter: 3600e9, Replace: false } }],
  ["down", {}],
])("a lower count keeps the copy that serves, and not the one whose node is %s", async (status, fields) => {
  const group = { ...fields, Update: { MaxParallel: 0 }, Constraints: [{ Operand: "distinct_hosts" }] };
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const copies = await cluster.run(jobOf("j", { ...group, Count: 2 }));
  const [away, serving] = copies.toSorted((a, b) => a.Name.localeCompare(b.Name));
  cluster.cutOff(away.NodeID);
  await cluster.secondsUntil(away.NodeID, status);
  await cluster.pass(1);
  await cluster.register(jobOf("j", { ...group, Count: 1 }));
  await cluster.pass(2);
  cluster.reconnect(away.NodeID);
  await cluster.pass(2);
  expect(liveIDs()).toEqual([serving.ID]);
});

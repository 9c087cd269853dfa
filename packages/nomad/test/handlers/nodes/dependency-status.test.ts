import { afterEach, expect, test } from "@jest/globals";
import { NODE_INSTANCE_ATTRIBUTE, nodeInstance } from "@steppe/api";
import { DEPENDENCY_RECOVERY_EVENT, DEPENDENCY_WAIT_EVENT, FINISHED_MESSAGE } from "@steppe/structs";
import { runToCompletion } from "@steppe/shared";

import { JobProblems } from "../../../src/problems/job-problems.js";
import { A, B, BeatingCluster, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const nowNs = (): number => cluster.clock.nowMs() * 1e6;
const running = (Health: string) => ({ TaskStates: { t: { State: "running", Health } } });
const pending = (Type: string, DisplayMessage = "") => ({
  TaskStates: { t: { State: "pending", Events: [{ Type, DisplayMessage, Time: nowNs() }] } },
});

/** The job `web` on node B depends on `db` on node A. */
async function start(Condition = "healthy", Count = 1) {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const [db] = await cluster.run(jobOf("db", { ...pinnedTo(A), Count }));
  const [web] = await cluster.run(jobOf("web", pinnedTo(B), { DependsOn: [{ Job: "db", Condition }] }));
  const ask = (node = B, more = {}) => cluster.asNode(node, "PUT", "dependencies", { AllocID: web.ID, ...more });
  const status = async (): Promise<string> => {
    const { Unmet, Settled } = JSON.parse((await ask()).text);
    return Unmet.length > 0 ? "unmet" : Settled ? "settled" : "met";
  };
  return { db, web, ask, status };
}

test.each([
  ["healthy", "healthy", "settled"],
  ["healthy", "starting", "met"],
  ["healthy", "unknown", "unmet"],
  ["healthy", "unhealthy", "unmet"],
  ["started", "unhealthy", "met"],
])("the condition %s with a copy that is %s is %s", async (condition, health, expected) => {
  const { db, status } = await start(condition);
  await cluster.report(db, "running", running(health));
  expect(await status()).toBe(expected);
});

test("a copy that a shutdown has interrupted has not started", async () => {
  const { db, status } = await start("started");
  await cluster.report(db, "running", pending("Terminated"));
  expect(await status()).toBe("unmet");
});

test("a copy that the node knows to be down does not count, although its report has not arrived", async () => {
  const { db, ask } = await start();
  const { text } = await ask(B, { DownAllocIDs: [db.ID] });
  expect(JSON.parse(text).Unmet).toMatchObject([{ JobID: "db", Group: "g" }]);
});

test("one copy is enough", async () => {
  const { db, status } = await start("healthy", 2);
  await cluster.report(db, "pending", pending("Node Rebooted"));
  expect(await status()).toBe("settled");
});

test("nothing waits for a service that has finished, or a job that was stopped", async () => {
  const { db, status } = await start("started");
  await cluster.report(db, "pending", pending("Driver", FINISHED_MESSAGE));
  expect(await status()).toBe("settled");
  await cluster.report(db, "pending", pending("Node Rebooted"));
  await cluster.server.ask("DELETE", "/v1/job/db");
  expect(await status()).toBe("settled");
});

test("a copy on a silent node does not count", async () => {
  const { status } = await start("started");
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "silent");
  expect(await status()).toBe("unmet");
});

test.each([
  ["healthy", "met"],
  ["unhealthy", "unmet"],
])("a copy that was %s when its agent stopped is %s while its machine responds", async (health, expected) => {
  const { db, status } = await start();
  await cluster.report(db, "running", {
    TaskStates: { t: { State: "running", Health: health, StartedAt: "2026-01-01T00:00:00Z" } },
  });
  cluster.quiet.add(A);
  for (const stage of ["silent", "down"]) {
    await cluster.secondsUntil(A, stage);
    expect(await status()).toBe(expected);
  }
});

test("after a power cut of all machines, a copy counts only when its new agent has reported it", async () => {
  const { db, status } = await start();
  const { raft } = cluster.server.context;
  const term = raft.term() + 1;
  raft.term = () => term;
  expect(await status()).toBe("unmet");
  const instance = nodeInstance({ startedMs: cluster.clock.nowMs(), location: "boot", random: "r" });
  const node = cluster.server.state.get("nodes", A);
  const Node = { ...node, Attributes: { ...node.Attributes, [NODE_INSTANCE_ATTRIBUTE]: instance } };
  expect((await cluster.asNode(A, "PUT", "register", { Node })).status).toBe(200);
  expect(await status()).toBe("unmet");
  await cluster.report(db, "running", running("healthy"));
  expect(await status()).toBe("settled");
});

test("a node learns nothing about the allocation of another", async () => {
  const { ask } = await start();
  expect((await ask(A)).status).toBe(403);
});

function problems(): string[] {
  const { clock, server } = cluster;
  return runToCompletion(new JobProblems().find(server.state, clock.nowMs(), 0)).map(({ Summary }) => Summary);
}

test("the wait for a dependency is no problem of the waiting job", async () => {
  const { web } = await start();
  await cluster.pass(601);
  await cluster.report(web, "pending", pending(DEPENDENCY_WAIT_EVENT, "Waiting"));
  expect(problems()).toEqual([]);
});

test.each([
  ["crash crash", true],
  ["crash crash recovery", false],
  ["crash recovery crash", false],
  ["recovery crash crash", true],
])("after the events %s, whether the job is crashing is %s", async (history, isCrashing) => {
  const { web } = await start();
  const crash = [
    { Type: "Terminated", ExitCode: 1 },
    { Type: "Restarting", RestartReason: "policy" },
    { Type: "Started" },
  ];
  const Events = history
    .split(" ")
    .flatMap((word) => (word === "crash" ? crash : [{ Type: DEPENDENCY_RECOVERY_EVENT }]))
    .map((event) => ({ ...event, Time: nowNs() }));
  await cluster.report(web, "running", {
    TaskStates: { t: { State: "running", Health: "healthy", Restarts: 12, Events } },
  });
  expect(problems()).toEqual(isCrashing ? [expect.stringContaining("is crashing")] : []);
});

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import type { Allocation, EncryptedVariable, Job } from "@steppe/structs";
import { LeaderLoops } from "../src/leader-loops.js";
import { launchPeriodic } from "../src/jobs/periodic-launch.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { makeJob, TestLeader } from "./fixtures.js";
import { until } from "../../../test/support/until.js";

// The leader decides on one state, and its command is applied to a later one, or is refused.

let clock: ManualClock;
let leader: TestLeader;
let loops: LeaderLoops;

beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  loops = new LeaderLoops(leader);
  loops.start();
});
afterEach(() => loops.stop());

const DRAIN = { Deadline: 0, IgnoreSystemJobs: false, ForceDeadline: "0001-01-01T00:00:00Z", StartedAt: "" };
const drain = (nodeID: string, drainStrategy = DRAIN) =>
  leader.applyNow("nodeDrain", { nodeID, drainStrategy, markEligible: false, nowMs: clock.nowMs() });

describe("a variable's lock", () => {
  const acquire = () => {
    const Lock = { ID: "holder", TTL: "10s", LockDelay: "15s" };
    const variable = { Namespace: "default", Path: "p", KeyID: "k", Data: "", Lock } as EncryptedVariable;
    leader.applyNow("variableLockAcquire", { variable, withItems: false, nowMs: clock.nowMs() });
  };
  const holder = () => leader.state.get("variables", jobKey("default", "p"))?.Lock?.ID;

  test("is released although the log refuses the first attempts", async () => {
    acquire();
    leader.refusals = 2;
    await clock.pass(10_000);
    expect(holder()).toBe("holder");
    await clock.pass(2000);
    expect(holder()).toBeUndefined();
  });

  test("is not renewed once its release is on the way to the log", async () => {
    acquire();
    await clock.pass(9000);
    expect(loops.variableLocks.renew("default", "p")).toBe(true);
    clock.advance(10_000);
    expect([holder(), loops.variableLocks.renew("default", "p")]).toEqual(["holder", false]);
  });

  test("that its holder acquires again just ahead of the release holds for another TTL", async () => {
    acquire();
    leader.overtaking.set("variableLockRelease", acquire);
    await clock.pass(19_000);
    expect(holder()).toBe("holder");
    await clock.pass(1000);
    expect(holder()).toBeUndefined();
  });
});

test.each([
  ["goes down", "nodeStatusUpdate"],
  ["is purged", "nodeDelete"],
] as const)("an allocation whose node %s while its plan is in flight is replaced", async (_, command) => {
  const { ID: nodeID } = leader.addNode();
  let other = "";
  leader.overtaking.set("planApply", () => {
    leader.applyNow(command, { nodeID, nodeIDs: [nodeID], status: "down", nowMs: clock.nowMs(), evaluations: [] });
    other = leader.addNode().ID;
  });
  const evaluation = leader.register(makeJob());
  await until(() => leader.status(evaluation) === "complete", "placed");
  await clock.pass(2000);
  await until(() => leader.live(makeJob())[0]?.NodeID === other, "replaced");
});

test("an allocation that is placed on a purged node, and stopped at once, does not stay pending", async () => {
  const { ID: nodeID } = leader.addNode();
  leader.overtaking.set("planApply", () => {
    leader.applyNow("nodeDelete", { nodeIDs: [nodeID], nowMs: clock.nowMs(), evaluations: [] });
  });
  const evaluation = leader.register(makeJob());
  await until(() => leader.status(evaluation) === "complete", "placed");
  const [{ ID }] = leader.live(makeJob());
  const plan = { evalID: "", snapshotIndex: 0, allocsPlaced: [], deployment: null, deploymentUpdates: [] };
  leader.applyNow("planApply", {
    plans: [{ ...plan, allocsUpdated: [{ ID, DesiredStatus: "stop" }], evaluations: [] }],
  });
  await until(
    async () => (await clock.pass(1000), leader.state.get("allocations", ID)?.ClientStatus === "lost"),
    "lost",
  );
});

test.each([false, true])(
  "a system job runs on a node whose registration has missed it (new leader: %s)",
  async (isNew) => {
    const job = { ...makeJob({ type: "system" }), SubmitTime: clock.nowMs() * 1e6 };
    const evaluation = leader.register(job);
    await until(() => leader.status(evaluation) === "complete", "evaluated without a node");
    if (isNew) loops.stop();
    // This registration has no evaluations, as one that was proposed before the job was applied.
    const { ID } = leader.addNode();
    loops.start();
    await until(async () => (await clock.pass(1000), leader.live(job)[0]?.NodeID === ID), "placed");
    await clock.pass(3000);
    const triggers = [...leader.state.scan("evaluations")].map(({ TriggeredBy }) => TriggeredBy);
    expect(triggers.sort()).toEqual(["job-register", "node-update"]);
  },
);

describe("a drain", () => {
  test("is not complete while a plan for the node is in flight", async () => {
    const { ID } = leader.addNode();
    let land = (): void => undefined;
    leader.overtaking.set("planApply", () => new Promise<void>((resolve) => (land = resolve)));
    leader.register(makeJob());
    await until(() => !leader.overtaking.has("planApply"), "proposed");
    drain(ID);
    await clock.pass(2000);
    expect(leader.state.get("nodes", ID)?.Drain).toBe(true);
    land();
    await until(() => leader.live(makeJob()).length === 1, "placed");
    leader.report(leader.live(makeJob()), "running", true);
    await clock.pass(2000);
    expect(leader.state.byIndex("allocations", "byNode", ID)).toMatchObject([{ DesiredTransition: { Migrate: true } }]);
  });

  test("that an operator extends to system jobs is not ended by the completion of the earlier one", async () => {
    const { ID } = leader.addNode();
    const job = makeJob({ type: "system" });
    leader.register(job);
    await until(() => leader.live(job).length === 1, "placed");
    leader.overtaking.set("nodeDrain", () => drain(ID));
    drain(ID, { ...DRAIN, IgnoreSystemJobs: true });
    await clock.pass(2000);
    await until(() => leader.live(job).length === 0, "stopped");
  });
});

describe("a deployment", () => {
  const version = (n: number): Job =>
    makeJob({
      group: { Update: { MaxParallel: 1, AutoRevert: true, ProgressDeadline: 3e9 } },
      task: { Config: { command: `/bin/v${n}` } },
    });
  const running = (n: number): Allocation[] => leader.live(version(n)).filter(({ Job }) => Job.Version === n);
  const deployments = () => [...leader.state.scanIndex("deployments", "byCreate")];
  const roll = async (n: number, healthy: boolean): Promise<void> => {
    leader.register(version(n));
    await until(() => running(n).length === 1, "placed");
    leader.report(running(n), "running", healthy);
    await clock.pass(200);
  };

  test("that fails does not roll back over a version that was registered meanwhile", async () => {
    leader.addNode();
    await roll(0, true);
    await until(() => deployments()[0]?.Status === "successful", "stable");
    leader.overtaking.set("deploymentStatusUpdate", () => void leader.register(version(2)));
    await roll(1, false);
    await clock.pass(5000);
    const job = leader.state.get("jobs", jobKey("default", "web"));
    expect(job?.TaskGroups[0]?.Tasks[0]?.Config).toEqual({ command: "/bin/v2" });
  });

  test("that an operator fails is not made successful by a plan in flight", async () => {
    leader.addNode();
    leader.register(version(0));
    await until(() => running(0).length === 1, "placed");
    const update = { DeploymentID: deployments()[0]?.ID ?? "", Status: "failed", StatusDescription: "" };
    leader.overtaking.set("planApply", () => leader.applyNow("deploymentStatusUpdate", { update }));
    leader.report(running(0), "running", true);
    await clock.pass(200);
    await until(() => !leader.overtaking.has("planApply") && loops.broker.size === 0, "evaluated");
    expect(deployments()).toMatchObject([{ Status: "failed" }]);
  });
});

test("two forced launches of a periodic job in one second make two children", async () => {
  const job = makeJob({ type: "batch", job: { Periodic: { Spec: "@yearly", SpecType: "cron", Enabled: true } } });
  leader.applyNow("jobRegister", { job, evaluation: null });
  await Promise.all([1, 2].map(() => launchPeriodic(leader, job, clock.nowMs(), { forced: true })));
  expect(leader.state.byIndex("jobs", "byParent", jobKey("default", "web"))).toHaveLength(2);
});

test("a one-time token that replaces an expired one is not deleted in its place", async () => {
  const issue = (OneTimeSecretID: string, validMs: number) => {
    const ExpiresAt = new Date(clock.nowMs() + validMs).toISOString();
    leader.applyNow("oneTimeTokenUpsert", {
      token: { AccessorID: "a", OneTimeSecretID, ExpiresAt, CreateIndex: 0, ModifyIndex: 0 },
    });
  };
  issue("old", 1000);
  leader.overtaking.set("aclExpire", () => issue("new", 600_000));
  await clock.pass(60_000);
  expect(leader.state.get("oneTimeTokens", "a")?.OneTimeSecretID).toBe("new");
});

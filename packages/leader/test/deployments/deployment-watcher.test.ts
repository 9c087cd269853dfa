import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import type { Allocation, Deployment, Job } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeEvaluation } from "../../../scheduler/test/fixtures.js";
import { makeJob, TestLeader } from "../fixtures.js";
import { until } from "../../../../test/support/until.js";

let leader: TestLeader;
let loops: LeaderLoops;
beforeEach(() => {
  leader = new TestLeader();
  loops = new LeaderLoops(leader);
  loops.start();
  leader.addNode();
});
afterEach(() => loops.stop());

const update = { MaxParallel: 2, MinHealthyTime: 1e8, HealthyDeadline: 60e9, ProgressDeadline: 120e9 };
const version = (n: number, strategy = {}): Job =>
  makeJob({
    count: 2,
    group: { Update: { ...update, ...strategy } },
    task: { Config: { command: `/bin/v${n}` } },
  });

const deployments = (): Deployment[] => [...leader.state.scanIndex("deployments", "byCreate")];
const latest = (): Deployment | undefined => deployments().at(-1);
const fresh = (job: Job, n: number): Allocation[] => leader.live(job).filter(({ Job: { Version } }) => Version === n);

/** Registers version 0 and waits until it is stable. */
async function stable(strategy = {}): Promise<Job> {
  const job = version(0, strategy);
  leader.register(job);
  await until(() => fresh(job, 0).length === 2, "placed");
  leader.report(fresh(job, 0), "running", true);
  await until(() => latest()?.Status === "successful", "successful");
  return job;
}

test("a job that no node has room for is not late: its deadline begins when it is placed", async () => {
  const job = { ...version(0, { ProgressDeadline: 1e6, HealthyDeadline: 1e6, MinHealthyTime: 1e5 }), ID: "large" };
  leader.register({ ...job, Constraints: [{ LTarget: "${meta.room}", RTarget: "yes", Operand: "=" }] });
  const of = (): Deployment | undefined => deployments().find(({ JobID }) => JobID === "large");
  await until(() => of() !== undefined, "a deployment");
  // Whatever the watcher looks at next, it has had time to look at this one: its deadline would be over by now.
  await stable();
  expect(of()).toMatchObject({ Status: "running" });
  expect(Object.values(of()?.TaskGroups ?? {})).toMatchObject([{ RequireProgressBy: "0001-01-01T00:00:00Z" }]);
  expect(leader.live(job)).toEqual([]);
});

describe("a bad version", () => {
  test("ends with the first unhealthy allocation where there is no progress deadline, and is reverted", async () => {
    const strategy = { ProgressDeadline: 0, AutoRevert: true };
    const job = await stable(strategy);
    leader.register(version(1, strategy));
    await until(() => fresh(job, 1).length === 2, "replaced");
    leader.report(fresh(job, 1).slice(0, 1), "running", false);
    await until(() => leader.state.get("jobs", "default\0web")?.Version === 2, "reverted");
    expect(deployments()[1]).toMatchObject({
      Status: "failed",
      StatusDescription: "Failed due to unhealthy allocations - rolling back to job version 0",
    });
    expect(leader.state.get("jobs", "default\0web")?.TaskGroups[0]?.Tasks[0]?.Config).toEqual({ command: "/bin/v0" });
    await until(() => fresh(job, 2).length > 0, "old specification placed again");
  });

  test.each([
    ["is reverted to the version that it replaces", false, / - rolling back to job version 0$/],
    ["does not bring back a stopped version", true, / - not rolling back .* network mode "host" is not allowed/],
  ])("%s, which the namespace has forbidden since", async (_, isStopped, description) => {
    const strategy = { ProgressDeadline: 0, AutoRevert: true };
    const job = await stable(strategy);
    if (isStopped) {
      const old = leader.live(job);
      leader.register({ ...job, Stop: true });
      await until(() => leader.live(job).length === 0, "stopped");
      leader.report(old, "complete");
    }
    const Capabilities = { DisabledNetworkModes: ["host"] };
    leader.applyNow("namespaceUpsert", { namespaces: [{ Name: "default", Quota: "", Capabilities }] } as never);
    leader.register(version(1, strategy));
    const bad = () => fresh(job, isStopped ? 2 : 1);
    await until(() => bad().length === 2, "placed");
    leader.report(bad(), "running", false);
    await until(() => deployments()[1]?.Status === "failed", "failed");
    expect(deployments()[1]?.StatusDescription).toMatch(description);
  });

  test("of a Compose project is reverted once, also to services that the namespace has forbidden since", async () => {
    const job = await stable({ ProgressDeadline: 0 });
    const Capabilities = { DisabledNetworkModes: ["host"] };
    leader.applyNow("namespaceUpsert", { namespaces: [{ Name: "default", Quota: "", Capabilities }] } as never);
    const Released = job.TaskGroups.map(({ Name }) => Name);
    leader.register({ ...version(1, { ProgressDeadline: 0 }), ComposeRelease: { Released } });
    for (const number of [1, 2]) {
      await until(() => fresh(job, number).length >= 2, "placed");
      leader.report(fresh(job, number), "running", false);
      await until(() => deployments()[number]?.Status === "failed", "failed");
    }
    const reverts = deployments().map(({ StatusDescription }) => StatusDescription.includes(" - rolling back"));
    expect(reverts).toEqual([false, true, false]);
  });

  test("is reverted only once if the stable version fails too, also with a scaling block", async () => {
    const scalable = (number: number) => {
      const job = version(number, { ProgressDeadline: 0, AutoRevert: true });
      const Scaling = { ID: "policy", Type: "horizontal", Min: 0, Max: 9, Enabled: true, Target: null, Policy: null };
      return { ...job, TaskGroups: job.TaskGroups.map((group) => ({ ...group, Scaling })) } as typeof job;
    };
    const job = scalable(0);
    leader.register(job);
    await until(() => fresh(job, 0).length > 0, "placed");
    leader.report(fresh(job, 0), "running", true);
    await until(() => deployments()[0]?.Status === "successful", "stable");
    leader.register(scalable(1));
    for (const number of [1, 2]) {
      await until(() => fresh(job, number).length > 0, `version ${number} placed`);
      leader.report(fresh(job, number).slice(0, 1), "running", false);
      await until(() => deployments()[number]?.Status === "failed", `version ${number} failed`);
    }
    expect(deployments()[2]?.StatusDescription).toContain("not rolling back to stable job version 0");
    expect(leader.state.get("jobs", "default\0web")?.Version).toBe(2);
  });

  test("ends at once where nothing takes the place of what has failed", async () => {
    const job = await stable();
    const never = { Attempts: 0, Unlimited: false, Interval: 0, Delay: 5e9, DelayFunction: "constant", MaxDelay: 0 };
    const next = version(1);
    leader.register({ ...next, TaskGroups: next.TaskGroups.map((group) => ({ ...group, ReschedulePolicy: never })) });
    await until(() => fresh(job, 1).length === 2, "replaced");
    leader.report(fresh(job, 1).slice(0, 1), "failed", false);
    await until(() => latest()?.Status === "failed", "failed");
  });

  test("does not end by one unhealthy allocation while there is time", async () => {
    const job = await stable({ AutoRevert: true });
    leader.register(version(1, { AutoRevert: true }));
    await until(() => fresh(job, 1).length === 2, "replaced");
    leader.report(fresh(job, 1).slice(0, 1), "running", false);
    const evaluations = (): number => leader.state.byIndex("evaluations", "byJob", "default\0web").length;
    const before = evaluations();
    await until(() => evaluations() > before, "looked at");
    expect(latest()?.Status).toBe("running");
  });

  test.each([
    ["crashes", "failed"],
    ["fails its checks", "running"],
  ] as const)("that %s in every copy is reverted before its deadline", async (_, status) => {
    const job = await stable({ AutoRevert: true });
    leader.register(version(1, { AutoRevert: true }));
    await until(() => fresh(job, 1).length === 2, "replaced");
    leader.report(fresh(job, 1), status, false);
    await until(() => fresh(job, 2).length === 2, "reverted");
    expect(deployments()[1]?.StatusDescription).toBe(
      "Failed due to unhealthy allocations - rolling back to job version 0",
    );
  });

  test.each([
    ["renames the group", ["h"]],
    ["splits the group", ["h", "i"]],
  ])("that %s and crashes is reverted before its deadline", async (_, names) => {
    const single = (job: Job, groups: string[]): Job => ({
      ...job,
      TaskGroups: groups.map((Name) => ({ ...job.TaskGroups[0], Name, Count: 1 })),
    });
    const job = single(version(0), ["g"]);
    leader.register(job);
    await until(() => fresh(job, 0).length === 1, "placed");
    leader.report(fresh(job, 0), "running", true);
    await until(() => latest()?.Status === "successful", "successful");
    leader.register(single(version(1, { AutoRevert: true }), names));
    await until(() => fresh(job, 1).length === names.length && fresh(job, 0).length === 0, "replaced");
    leader.report(fresh(job, 1), "failed", false);
    await until(() => leader.state.get("jobs", "default\0web")?.Version === 2, "reverted");
    expect(leader.state.get("jobs", "default\0web")?.TaskGroups.map(({ Name }) => Name)).toEqual(["g"]);
  });

  /** Reports the copies as unhealthy, and returns the deployment's status once the watcher has acted on that. */
  async function statusAfterFailureOf(allocs: Allocation[]) {
    const { ID } = latest() as Deployment;
    const evaluations = () =>
      leader.state
        .byIndex("evaluations", "byJob", "default\0web")
        .filter(({ TriggeredBy }) => TriggeredBy === "deployment-watcher").length;
    const before = evaluations();
    leader.report(allocs, "running", false);
    await until(() => evaluations() > before, "looked at");
    return leader.state.get("deployments", ID)?.Status;
  }

  test.each([
    ["it has no auto_revert", { AutoRevert: false }, 2],
    ["an old copy still serves", { AutoRevert: true, MaxParallel: 1 }, 1],
    ["only its canary has failed", { AutoRevert: true, Canary: 1 }, 1],
  ])("keeps its time if %s", async (_, strategy, placed) => {
    const job = await stable();
    leader.register(version(1, strategy));
    await until(() => fresh(job, 1).length === placed, "placed");
    expect(await statusAfterFailureOf(fresh(job, 1))).toBe("running");
  });

  test("keeps its time if there is no stable version", async () => {
    const job = version(0, { AutoRevert: true });
    leader.register(job);
    await until(() => fresh(job, 0).length === 2, "placed");
    expect(await statusAfterFailureOf(fresh(job, 0))).toBe("running");
  });

  test("keeps its time if the copies of the stable version had crashed too", async () => {
    const job = await stable();
    leader.report(fresh(job, 0), "failed");
    leader.register(version(1, { AutoRevert: true }));
    await until(() => fresh(job, 1).length === 2, "placed");
    expect(await statusAfterFailureOf(fresh(job, 1))).toBe("running");
  });

  test("without a stable one before it stays, and says so", async () => {
    const job = version(0, { ProgressDeadline: 0, AutoRevert: true });
    leader.register(job);
    await until(() => fresh(job, 0).length === 2, "placed");
    leader.report(fresh(job, 0), "running", false);
    await until(() => latest()?.Status === "failed", "failed");
    expect(latest()?.StatusDescription).toBe(
      "Failed due to unhealthy allocations - no stable job version to auto revert to",
    );
    expect(leader.state.get("jobs", "default\0web")?.Version).toBe(0);
  });
});

describe("canaries", () => {
  test("that are healthy are promoted on their own, and the rest follows", async () => {
    const strategy = { Canary: 1, AutoPromote: true };
    const job = await stable(strategy);
    leader.register(version(1, strategy));
    await until(() => fresh(job, 1).length === 1, "canary");
    expect(latest()?.StatusDescription).toBe("Deployment is running pending automatic promotion");
    expect(fresh(job, 0)).toHaveLength(2);
    leader.report(fresh(job, 1), "running", true);
    await until(() => latest()?.TaskGroups["g"]?.Promoted === true, "promoted");
    await until(() => fresh(job, 1).length === 2 && fresh(job, 0).length === 0, "rolled out");
    leader.report(fresh(job, 1), "running", true);
    await until(() => latest()?.Status === "successful", "successful");
  });

  test("a healthy one waits for people beyond the progress deadline", async () => {
    const clock = new ManualClock();
    loops.stop();
    leader = new TestLeader(clock);
    loops = new LeaderLoops(leader);
    loops.start();
    leader.addNode();
    const passUntil = (check: () => boolean) => until(() => clock.pass(20).then(check));
    const strategy = { Canary: 1, ProgressDeadline: 5e9, HealthyDeadline: 4e9 };
    const job = version(0, strategy);
    leader.register(job);
    await passUntil(() => fresh(job, 0).length === 2);
    leader.report(fresh(job, 0), "running", true);
    await passUntil(() => latest()?.Status === "successful");
    leader.register(version(1, strategy));
    await passUntil(() => fresh(job, 1).length === 1);
    leader.report(fresh(job, 1), "running", true);
    await clock.pass(12_500);
    expect(latest()?.Status).toBe("running");
  });
});

test("a new leader acts on what the last one left", async () => {
  const strategy = { Canary: 2, AutoPromote: true };
  const job = await stable(strategy);
  leader.register(version(1, strategy));
  await until(() => fresh(job, 1).length === 2, "canaries");
  loops.stop();
  leader.report(fresh(job, 1), "running", true);
  loops.start();
  await until(() => latest()?.TaskGroups["g"]?.Promoted === true, "promoted");
});

describe("on a manual clock", () => {
  let clock: ManualClock;
  beforeEach(() => {
    loops.stop();
    clock = new ManualClock();
    leader = new TestLeader(clock);
    loops = new LeaderLoops(leader, { failoverHeartbeatTTLMs: 3600e3 });
    leader.addNode();
    leader.addNode();
    loops.start();
  });

  const settle = async (): Promise<void> => {
    for (let round = 0; round < 5; round++) await clock.pass(200);
  };
  const run = async (job: Job): Promise<void> => {
    leader.register(job);
    await settle();
  };
  const report = async (allocs: Allocation[], healthy: boolean): Promise<void> => {
    leader.report(allocs, healthy ? "running" : "failed", healthy);
    await settle();
  };

  test.each([
    { exits: true, status: "successful" },
    { exits: false, status: "failed" },
  ])("the progress deadline waits for an old copy's kill_timeout, and no longer: %j", async ({ exits, status }) => {
    const job = makeJob({ count: 2, group: { Update: update }, task: { KillTimeout: 110e9 } });
    await run(job);
    const old = fresh(job, 0);
    await report(old, true);
    await run(version(1));
    await clock.pass(105_000);
    if (exits) leader.report(old, "complete");
    await clock.pass(50_000);
    expect(latest()?.Status).toBe("running");
    if (exits) await report(fresh(job, 1), true);
    await clock.pass(80_000);
    expect(latest()?.Status).toBe(status);
  });

  describe("with a sticky disk on a node that goes down", () => {
    const sticky = (n: number): Job =>
      makeJob({
        count: 1,
        group: {
          Update: { ...update, HealthyDeadline: 10e9, ProgressDeadline: 15e9 },
          EphemeralDisk: { Sticky: true, SizeMB: 10 },
        },
        task: { Config: { command: `/bin/v${n}` } },
      });
    const job = sticky(0);
    const setStatus = async (nodeID: string, status: string): Promise<void> => {
      const evaluations = [makeEvaluation(leader.random, job)];
      leader.applyNow("nodeStatusUpdate", { nodeID, status, nowMs: clock.nowMs(), evaluations });
      await settle();
    };
    const startRelease = async (): Promise<string> => {
      await run(job);
      const old = fresh(job, 0);
      await report(old, true);
      await run(sticky(1));
      leader.report(old, "complete");
      leader.report(fresh(job, 1), "running");
      return fresh(job, 1)[0]?.NodeID ?? "";
    };

    test.each([
      { becomesHealthy: true, status: "successful" },
      { becomesHealthy: false, status: "failed" },
    ])("the progress deadline begins again after the wait for it: %j", async ({ becomesHealthy, status }) => {
      await setStatus(await startRelease(), "down");
      await clock.pass(25_000);
      expect([latest()?.Status, fresh(job, 1)]).toEqual(["running", []]);
      await clock.pass(10_000);
      expect([latest()?.Status, fresh(job, 1).length]).toEqual(["running", 1]);
      if (becomesHealthy) await report(fresh(job, 1), true);
      await clock.pass(15_000);
      expect(latest()?.Status).toBe(status);
    });

    test("a node that keeps going down does not keep the deployment from failing", async () => {
      const nodeID = await startRelease();
      for (let outage = 0; outage < 6; outage++) {
        await setStatus(nodeID, "down");
        await clock.pass(8000);
        await setStatus(nodeID, "ready");
      }
      expect(latest()?.StatusDescription).toContain("progress deadline");
    });
  });

  /** Group `g` has no `auto_revert`, and group `h` has. */
  const twoGroups = (n: number, reschedules: boolean): Job => {
    const job = version(n);
    const [group] = job.TaskGroups as [Job["TaskGroups"][number]];
    const ReschedulePolicy = { ...group.ReschedulePolicy, Unlimited: reschedules, Attempts: 0 };
    const named = (Name: string) => ({
      ...group,
      Name,
      ReschedulePolicy,
      Update: { ...group.Update, AutoRevert: Name === "h" },
    });
    return { ...job, TaskGroups: [named("g"), named("h")] } as Job;
  };

  test.each([
    { g: false, h: true, reschedules: false, endsAt: 1 },
    { g: false, h: true, reschedules: true, endsAt: 1 },
    { g: true, h: false, reschedules: false, endsAt: 2 },
    { g: true, h: false, reschedules: true, endsAt: 2 },
    { g: false, h: false, reschedules: false, endsAt: 2 },
  ])("only a failed group with auto_revert reverts the job: %j", async ({ g, h, reschedules, endsAt }) => {
    const job = twoGroups(0, reschedules);
    await run(job);
    await report(fresh(job, 0), true);
    await run(twoGroups(1, reschedules));
    for (const [name, healthy] of Object.entries({ g, h }))
      await report(
        fresh(job, 1).filter(({ TaskGroup }) => TaskGroup === name),
        healthy,
      );
    await clock.pass(reschedules ? 125_000 : 0);
    expect(deployments()[1]?.Status).toBe("failed");
    expect(leader.state.get("jobs", "default\0web")?.Version).toBe(endsAt);
  });

  test("a canary that is replaced after a long wait for promotion gets the whole progress deadline", async () => {
    const job = version(0, { Canary: 1 });
    await run(job);
    await report(fresh(job, 0), true);
    await run(version(1, { Canary: 1 }));
    await report(fresh(job, 1), true);
    await clock.pass(200_000);
    leader.applyNow("allocDesiredTransition", {
      allocs: { [fresh(job, 1)[0]?.ID ?? ""]: { Migrate: true } },
      evaluations: [],
    });
    await run(version(1, { Canary: 1 }));
    await clock.pass(100_000);
    expect(latest()?.Status).toBe("running");
    await clock.pass(25_000);
    expect(latest()?.Status).toBe("failed");
  });

  test("a copy that has moved counts once, so it does not stand in for one that never becomes healthy", async () => {
    const job = version(0);
    await run(job);
    await report(fresh(job, 0), true);
    await run(version(1));
    const [first] = fresh(job, 1) as [Allocation];
    leader.applyNow("allocDesiredTransition", { allocs: { [first.ID]: { Migrate: true } }, evaluations: [] });
    await report([first], true);
    await report(
      fresh(job, 1).filter(({ PreviousAllocation }) => PreviousAllocation === first.ID),
      true,
    );
    expect(latest()).toMatchObject({ Status: "running", TaskGroups: { g: { DesiredTotal: 2, HealthyAllocs: 2 } } });
    await clock.pass(125_000);
    expect(latest()?.StatusDescription).toContain("progress deadline");
  });

  test("a system job's deployment ends when the only node that it waits for becomes ineligible", async () => {
    const job = makeJob({ type: "system", group: { Update: update } });
    const { NodeResources } = leader.addNode();
    const full = leader.addNode({ NodeResources: { ...NodeResources, Memory: { MemoryMB: 1 } } });
    await run(job);
    await report(fresh(job, 0), true);
    expect(latest()?.Status).toBe("running");
    const cordon = { nodeID: full.ID, eligibility: "ineligible", nowMs: clock.nowMs(), evaluations: [] };
    leader.applyNow("nodeEligibility", cordon);
    await settle();
    expect(latest()?.Status).toBe("successful");
  });

  test("the health of a node that has left does not save a system job's deployment", async () => {
    const job = makeJob({ type: "system", group: { Update: update } });
    await run(job);
    const [first, second] = fresh(job, 0) as [Allocation, Allocation];
    await report([first], true);
    leader.applyNow("nodeStatusUpdate", {
      nodeID: first.NodeID,
      status: "down",
      nowMs: clock.nowMs(),
      evaluations: [],
    });
    await clock.pass(5000);
    expect(latest()).toMatchObject({ Status: "running", TaskGroups: { g: { DesiredTotal: 1, HealthyAllocs: 1 } } });
    await report([second], false);
    expect(latest()?.Status).toBe("failed");
  });
});

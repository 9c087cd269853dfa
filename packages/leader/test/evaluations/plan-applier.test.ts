import { describe, expect, test } from "@jest/globals";
import { type SchedulerResult, UsageCache } from "@steppe/scheduler";
import type { Allocation, Job } from "@steppe/structs";
import { PlanApplier } from "../../src/evaluations/plan-applier.js";
import { run } from "../../../scheduler/test/fixtures.js";
import { makeJob, TestLeader } from "../fixtures.js";

const PORT = { Networks: [{ ReservedPorts: [{ Label: "http", Value: 8080 }] }] };

function setUp(nodes: number) {
  const leader = new TestLeader();
  for (let i = 0; i < nodes; i++) leader.addNode();
  const applier = new PlanApplier(leader, new UsageCache());
  const plan = (job: Job): SchedulerResult => {
    const evaluation = leader.register(job);
    return run(leader.state.snapshotView(), evaluation, { nowMs: leader.clock.nowMs(), random: leader.random });
  };
  const sharedNodes = (): number => {
    const live = [...leader.state.scan("allocations")].filter(({ DesiredStatus }) => DesiredStatus === "run");
    return live.length - new Set(live.map(({ NodeID }) => NodeID)).size;
  };
  return { leader, applier, plan, sharedNodes };
}

describe("plans that were made on the same state", () => {
  test.each([
    ["processor", { cpu: 3000 }],
    ["memory", { memoryMB: 5000 }],
    ["static port", { group: PORT }],
  ])("do not get the same %s, however many nodes they cover", async (_, options) => {
    const { applier, plan, sharedNodes } = setUp(200);
    const results = ["a", "b", "c"].map((id) => plan(makeJob({ id, count: 200, ...options })));
    const outcomes = await Promise.all(results.map((result) => applier.apply(result)));
    expect(sharedNodes()).toBe(0);
    expect(outcomes).toEqual(["applied", "partial", "partial"]);
  });

  test.each([false, true])(
    "the loser is told only when the state has the winner (all_at_once %s)",
    async (AllAtOnce) => {
      const { leader, applier, plan } = setUp(1);
      const [winner, loser] = ["a", "b"].map((id) => plan(makeJob({ id, cpu: 3000, job: { AllAtOnce } })));
      const applied = applier.apply(winner!);
      expect([await applier.apply(loser!), leader.state.count("allocations")]).toEqual(["partial", 1]);
      expect(await applied).toBe("applied");
    },
  );

  test("an in-place update does not revive an allocation that another plan stops", async () => {
    const { leader, applier, plan } = setUp(1);
    await applier.apply(plan(makeJob()));
    const [alloc] = leader.live(makeJob()) as [Allocation];
    const update = plan(makeJob({ job: { Priority: 60 } }));
    expect(update.plan?.placed.get(alloc.NodeID)?.map(({ ID }) => ID)).toEqual([alloc.ID]);
    const stop = plan(makeJob({ count: 0 }));
    expect(await Promise.all([applier.apply(stop), applier.apply(update)])).toEqual(["applied", "partial"]);
    expect(await applier.apply(update)).toBe("partial");
    expect(leader.live(makeJob())).toEqual([]);
  });
});

test("an in-place update keeps an `alloc stop` that was acknowledged after the plan was made", async () => {
  const { leader, applier, plan } = setUp(1);
  await applier.apply(plan(makeJob()));
  const [{ ID }] = leader.live(makeJob()) as [Allocation];
  const update = plan(makeJob({ job: { Priority: 60 } }));
  leader.applyNow("allocDesiredTransition", { allocs: { [ID]: { Migrate: true } }, evaluations: [] });
  await applier.apply(update);
  expect(leader.live(makeJob())).toMatchObject([{ Job: { Version: 1 }, DesiredTransition: { Migrate: true } }]);
});

test("placements are dropped when the log refuses the stops that made room for them", async () => {
  const { leader, applier, plan, sharedNodes } = setUp(130);
  const job = (command: string): Job =>
    makeJob({ count: 130, cpu: 3000, group: { Update: { MaxParallel: 0 } }, task: { Config: { command } } });
  await applier.apply(plan(job("/bin/true")));
  const replacement = plan(job("/bin/false"));
  leader.refusals = 1;
  expect(await applier.apply(replacement)).toBe("failed");
  expect(sharedNodes()).toBe(0);
});

test("a plan that is being checked when leadership ends is not proposed", async () => {
  const { leader, applier, plan } = setUp(200);
  const outcomes = ["a", "b"].map((id) => applier.apply(plan(makeJob({ id, count: 200, group: PORT }))));
  applier.reset();
  expect(await Promise.all(outcomes)).toEqual(["failed", "failed"]);
  expect(leader.state.count("allocations")).toBe(0);
  expect(applier.depth).toBe(0);
});

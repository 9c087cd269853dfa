import { expect, test } from "@jest/globals";
import { UsageCache } from "@steppe/scheduler";
import { CSIVolumeSchema, decode, type Evaluation, type Job } from "@steppe/structs";

import { pluginReports } from "../../../test/support/csi/fake-controller.js";
import { run } from "../../scheduler/test/fixtures.js";
import { makeVolume, volumeJob } from "../../scheduler/test/volume-fixtures.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { BlockedEvaluations } from "../src/evaluations/blocked-evaluations.js";
import { DryRuns } from "../src/evaluations/dry-runs.js";
import { LoopRunner } from "../src/loops/loop-runner.js";
import type { EvaluationBroker } from "../src/evaluations/evaluation-broker.js";
import { PlanApplier } from "../src/evaluations/plan-applier.js";
import { TestLeader } from "./fixtures.js";

function setUp(nodes: number, leader = new TestLeader()) {
  const volumes = Array.from({ length: nodes }, () => {
    const ID = leader.random.uuid();
    const { volume, HostVolumes } = makeVolume(leader.random.uuid(), ID);
    leader.applyNow("hostVolumeUpsert", { volume });
    leader.addNode({ ID, HostVolumes });
    return volume;
  });
  const plan = (job: Job) => {
    const evaluation = leader.register(job);
    return run(leader.state.snapshotView(), evaluation, { nowMs: leader.clock.nowMs(), random: leader.random });
  };
  return { leader, volumes, plan, applier: new PlanApplier(leader, new UsageCache()) };
}

test("plans that were made on the same state do not share a single-writer volume", async () => {
  const { leader, applier, plan } = setUp(150);
  const jobs = ["single-writer", "single-writer", "writer"].map((mode, i) =>
    volumeJob(mode, {}, { id: `job-${i}`, count: 150, cpu: 1 }),
  );
  const outcomes = await Promise.all(jobs.map(plan).map((result) => applier.apply(result)));
  expect(outcomes).toEqual(["applied", "partial", "partial"]);
  expect(jobs.map((job) => leader.live(job).length)).toEqual([150, 0, 0]);
});

test("a plan is refused if the deletion of its volume began after it was made", async () => {
  const { leader, volumes, applier, plan } = setUp(1);
  const result = plan(volumeJob(""));
  leader.applyNow("hostVolumeUpsert", { volume: { ...volumes[0]!, State: "deleting" } });
  expect(await applier.apply(result)).toBe("partial");
  expect(leader.state.count("allocations")).toBe(0);
});

test("plans for different nodes do not share a CSI volume, whether the first is applied or in flight", async () => {
  const { leader, applier, plan } = setUp(0);
  const modes = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };
  const volume = { ID: "data", Namespace: "default", PluginID: "disks", RequestedCapabilities: [modes] };
  leader.applyNow("csiVolumeUpsert", { volume: decode(CSIVolumeSchema, volume) });
  const [first, second, third] = ["a", "b", "c"].map((Name) => {
    leader.addNode({ Name, Attributes: { "steppe.features": "csi" }, ...pluginReports(Name) });
    const Constraints = [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: Name }];
    return plan(volumeJob("writer", { Type: "csi", ...modes }, { id: Name, group: { Constraints } }));
  });
  expect(await Promise.all([applier.apply(first!), applier.apply(second!)])).toEqual(["applied", "partial"]);
  expect([await applier.apply(third!), leader.state.count("allocations")]).toEqual(["partial", 1]);
});

test("a blocked evaluation wakes when a claim is deleted, and when a volume changes", async () => {
  const clock = new ManualClock();
  const { leader, volumes, applier, plan } = setUp(1, new TestLeader(clock));
  const woken: Evaluation[] = [];
  const broker = {
    enqueue: (evaluation: Evaluation) => woken.push(evaluation),
    kinds: [],
  } as unknown as EvaluationBroker;
  const dryRuns = new DryRuns(leader, new UsageCache(), () => true);
  const blocked = new LoopRunner(leader, [
    new BlockedEvaluations(leader, broker, { cancel: () => undefined }, dryRuns, new UsageCache()),
  ]);
  blocked.start();
  await applier.apply(plan(volumeJob("single-writer", { Sticky: true }, { count: 2 })));
  const [claim] = leader.state.scan("volumeClaims");
  leader.applyNow("volumeClaimDelete", { id: claim!.ID });
  await clock.pass(100);
  expect(woken).toHaveLength(1);
  leader.applyNow("hostVolumeUpsert", { volume: { ...volumes[0]!, RequestedCapabilities: null } });
  await clock.pass(100);
  expect(woken).toHaveLength(2);
  blocked.stop();
});

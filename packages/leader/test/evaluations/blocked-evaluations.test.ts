import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { DEFAULT_SCHEDULER_CONFIG } from "@steppe/structs";
import { LeaderLoops } from "../../src/leader-loops.js";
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

const web = makeJob({ id: "web", job: { DependsOn: [{ Job: "db" }] } });
const db = makeJob({ id: "db" });

describe("what waits for another job", () => {
  test("is woken when that job comes to the condition, and not before", async () => {
    const waiting = leader.register(web);
    await until(() => leader.status(waiting) === "complete" && loops.blocked.size === 1, "web blocked");
    leader.register(db);
    await until(() => leader.live(db).length === 1, "db placed");
    leader.report(leader.live(db), "running");
    const blocked = [...leader.state.scan("evaluations")].find(({ Status }) => Status === "blocked");
    // Room alone does not wake it: its evaluation stays as it was written.
    const other = leader.addNode();
    await until(() => loops.broker.size === 0, "nothing at work");
    expect(leader.state.get("evaluations", blocked?.ID ?? "")?.ModifyIndex).toBe(blocked?.ModifyIndex);
    expect(leader.state.get("nodes", other.ID)).toBeDefined();
    leader.report(leader.live(db), "running", true);
    await until(() => leader.live(web).length === 1, "web placed");
    expect(loops.blocked.size).toBe(0);
  });

  test("is woken by a leader that was elected after the condition had come true", async () => {
    const waiting = leader.register(web);
    leader.register(db);
    await until(() => leader.status(waiting) === "complete" && leader.live(db).length === 1, "web blocked");
    loops.stop();
    leader.report(leader.live(db), "running", true);
    loops = new LeaderLoops(leader);
    loops.start();
    await until(() => leader.live(web).length === 1, "web placed");
  });

  test("in a circle is refused by the log itself", () => {
    leader.register(web);
    const closing = makeJob({ id: "db", job: { DependsOn: [{ Job: "web" }] } });
    expect(() => leader.register(closing)).toThrow("db/g -> web/g -> db/g");
    expect(leader.state.get("jobs", "default\0db")).toBeUndefined();
  });
});

describe("what waits for its quota", () => {
  const setQuota = (CPU: number): void => {
    const RegionLimit = { CPU, Cores: 0, MemoryMB: 0, MemoryMaxMB: 0, Devices: null, Storage: null };
    const Limits = [{ Region: "global", RegionLimit, Hash: "h" }];
    leader.applyNow("quotaUpsert", {
      quotas: [{ Name: "q", Description: "", Limits, CreateIndex: 0, ModifyIndex: 0 }],
    });
    const namespace = leader.state.get("namespaces", "default");
    if (namespace) leader.applyNow("namespaceUpsert", { namespaces: [{ ...namespace, Quota: "q" }] });
  };

  test("is woken when the quota grows, and when others give something back", async () => {
    setQuota(150);
    const [first, second] = [makeJob({ id: "first" }), makeJob({ id: "second" })];
    leader.register(first);
    await until(() => leader.live(first).length === 1, "first placed");
    leader.register(second);
    await until(() => loops.blocked.size === 1, "second blocked");
    setQuota(250);
    await until(() => leader.live(second).length === 1, "second placed");
    const third = makeJob({ id: "third" });
    leader.register(third);
    await until(() => loops.blocked.size === 1, "third blocked");
    leader.report(leader.live(first), "complete");
    await until(() => leader.live(third).length === 1, "third placed");
  });

  test("of many jobs at once never gets more than the quota: the plan applier counts what is on its way", async () => {
    setQuota(1000);
    const jobs = Array.from({ length: 30 }, (_, i) => makeJob({ id: `j${i}`, count: 3, type: "batch" }));
    const evaluations = jobs.map((job) => leader.register(job));
    await until(
      () => evaluations.every((each) => leader.status(each) === "complete") && loops.broker.size === 0,
      "all settled",
    );
    expect(jobs.flatMap((job) => leader.live(job))).toHaveLength(10);
    expect(leader.state.get("quotaUsages", "q")?.CPU).toBe(1000);
  });
});

describe("what waits for an operator's setting", () => {
  /** Applies a change, and returns whether that has woken the job. Waiting would let the full pass do it. */
  async function isWokenBy(id: string, change: () => void): Promise<boolean> {
    const key = `default\0${id}`;
    await until(
      () => loops.blocked.size === 1 && loops.broker.size === 0 && !loops.blocked.isAboutToWake(key),
      "blocked",
    );
    change();
    return loops.blocked.isAboutToWake(key);
  }

  test("is woken when a reserved node pool is opened", async () => {
    const pool = { ...leader.state.get("nodePools", "default")!, Name: "gpu" };
    leader.applyNow("nodePoolUpsert", { pools: [{ ...pool, Namespaces: ["other"] }] });
    leader.addNode({ NodePool: "gpu" });
    const job = makeJob({ id: "train", job: { NodePool: "gpu" } });
    leader.register(job);
    expect(await isWokenBy("train", () => leader.applyNow("nodePoolUpsert", { pools: [pool] }))).toBe(true);
    await until(() => leader.live(job).length === 1, "placed");
  });

  test("is woken when preemption is switched on", async () => {
    const [node] = leader.state.scan("nodes");
    const [low, high] = [10, 90].map((Priority) => {
      const job = makeJob({ id: `p${Priority}`, job: { Priority } });
      job.TaskGroups[0]!.Tasks[0]!.Resources!.MemoryMB = Math.floor(node!.NodeResources!.Memory.MemoryMB * 0.7);
      return job;
    });
    leader.register(low!);
    await until(() => leader.live(low!).length === 1, "the first job placed");
    leader.register(high!);
    const PreemptionConfig = { ...DEFAULT_SCHEDULER_CONFIG.PreemptionConfig, ServiceSchedulerEnabled: true };
    const config = { ...DEFAULT_SCHEDULER_CONFIG, PreemptionConfig };
    expect(await isWokenBy("p90", () => leader.applyNow("schedulerConfigSet", { config }))).toBe(true);
    await until(() => leader.live(high!).length === 1, "placed");
  });
});

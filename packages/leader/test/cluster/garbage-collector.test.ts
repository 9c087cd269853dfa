import { beforeEach, describe, expect, test } from "@jest/globals";
import { jobKey, type TableName } from "@steppe/state";
import type { Allocation, Job } from "@steppe/structs";
import { GarbageCollector } from "../../src/cluster/garbage-collector.js";
import { jobThresholds } from "../../src/cluster/garbage.js";
import { makeJob, type JobOptions, TestState } from "../../../scheduler/test/fixtures.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { TestLeader } from "../fixtures.js";

// One test for each line of "Objects that are still needed" in docs/reference/retention.md.

const HOUR_MS = 3600e3;
let cluster: TestState;
let clock: ManualClock;
let collector: GarbageCollector;
let collectorWith: (thresholds?: object) => GarbageCollector;
let nodeID: string;
/** Entries that reach the log between the collector's decision and its command of that name. */
let overtaking: Map<string, () => void>;

beforeEach(() => {
  cluster = new TestState();
  clock = new ManualClock();
  overtaking = new Map();
  nodeID = cluster.addNode().ID;
  const { random, logger, metrics, config } = new TestLeader(clock);
  const propose = (name: string, payload: unknown) => {
    overtaking.get(name)?.();
    overtaking.delete(name);
    return Promise.resolve({ index: 0, result: cluster.apply(name as never, payload as never) as never });
  };
  const context = { state: cluster.store, clock, random, logger, metrics, config, propose };
  collectorWith = (thresholds) => new GarbageCollector(context, thresholds);
  collector = collectorWith();
});

const gc = () => collector.collect(true);
const has = (table: TableName, key: string) => cluster.store.get(table, key) !== undefined;
const jobIDs = () => [...cluster.store.scan("jobs")].map(({ ID }) => ID);
const first = (job: Job) => cluster.allocs(job)[0] as Allocation;

function run(options: JobOptions = {}): Job {
  const job = makeJob({ ...options, group: { Update: { MaxParallel: 0 }, ...options.group } });
  cluster.settle(cluster.register(job));
  return job;
}

function stop(job: Job, { report = true, purge = false } = {}): void {
  const submitTimeNs = cluster.nowMs * 1e6;
  cluster.apply("jobDeregister", { namespace: "default", jobID: job.ID, purge, evaluation: null, submitTimeNs });
  const live = cluster.liveAllocs(job);
  cluster.settle(cluster.evaluation(job));
  if (report) for (const alloc of live) cluster.report(alloc, "complete");
}

function finishedBatch(options: JobOptions = {}): Job {
  const job = run({ id: "batch", type: "batch", ...options });
  cluster.report(first(job), "complete");
  return job;
}

const tag = (job: Job, version: number) =>
  cluster.apply("jobVersionTag", {
    namespace: "default",
    jobID: job.ID,
    name: "golden",
    tag: { version, description: "", taggedTimeNs: 0 },
  });
const setNode = (status: string) =>
  cluster.apply("nodeStatusUpdate", { nodeID, status, nowMs: cluster.nowMs, evaluations: [] });
const NO_RESCHEDULE = { ReschedulePolicy: { Attempts: 0, Unlimited: false } };

describe("jobs", () => {
  test("a stopped service or schedule stays for 90 days", async () => {
    stop(run());
    const schedule = makeJob({ id: "nightly", type: "batch", job: { Periodic: { Spec: "0 3 * * *" } } });
    cluster.settle(cluster.register(schedule));
    stop(schedule);
    clock.advance(89 * 24 * HOUR_MS);
    await collector.collect(false);
    expect(jobIDs()).toEqual(["nightly", "web"]);
    clock.advance(2 * 24 * HOUR_MS);
    await collector.collect(false);
    expect(jobIDs()).toEqual([]);
  });

  test("a stopped service and a finished batch job go after their threshold, with all that is theirs", async () => {
    collector = collectorWith(jobThresholds(4 * HOUR_MS));
    stop(run());
    finishedBatch();
    clock.advance(3.9 * HOUR_MS);
    await collector.collect(false);
    expect(jobIDs()).toEqual(["batch", "web"]);
    clock.advance(0.2 * HOUR_MS);
    await collector.collect(false);
    for (const table of ["jobs", "jobVersions", "allocJobs", "allocations", "evaluations"] as const)
      expect([table, cluster.store.count(table)]).toEqual([table, 0]);
  });

  test("a service that is scaled to 0 stays, with its versions", async () => {
    const job = run();
    run({ count: 0 });
    cluster.report(first(job), "complete");
    await gc();
    expect(cluster.store.get("jobs", jobKey("default", "web"))?.Status).toBe("dead");
    expect(cluster.store.count("jobVersions")).toBe(1);
  });

  test("a service that has failed for good stays", async () => {
    cluster.report(first(run({ group: NO_RESCHEDULE })), "failed");
    await gc();
    expect(jobIDs()).toEqual(["web"]);
  });

  test.each([
    ["system", { type: "system", job: { Datacenters: ["nowhere"] } }],
    ["periodic", { type: "batch", job: { Periodic: { Spec: "@daily", SpecType: "cron", Enabled: true } } }],
    ["parameterized", { type: "batch", job: { ParameterizedJob: {} } }],
  ])("a %s job stays until it is stopped", async (_, options) => {
    const job = makeJob(options);
    cluster.apply("jobRegister", { job, evaluation: null });
    await gc();
    expect(jobIDs()).toEqual(["web"]);
    stop(job);
    await gc();
    expect(jobIDs()).toEqual([]);
  });

  test.each([0, 1])("a stopped job stays while version %d of 0 and 1 has a tag", async (version) => {
    run();
    const job = run({ count: 2 });
    tag(job, version);
    stop(job);
    await gc();
    expect([jobIDs(), cluster.store.count("jobVersions")]).toEqual([["web"], 2]);
    cluster.apply("jobVersionTag", { namespace: "default", jobID: "web", name: "golden", tag: null });
    await gc();
    expect(jobIDs()).toEqual([]);
  });

  test("a stopped job stays while an allocation still runs or an evaluation is pending", async () => {
    stop(run({ id: "stopping" }), { report: false });
    const pending = run({ id: "pending" });
    stop(pending);
    cluster.evaluation(pending);
    await gc();
    expect(jobIDs()).toEqual(["pending", "stopping"]);
  });

  test("a stopped parent stays while a child exists", async () => {
    const parent = makeJob({ id: "parent", type: "batch", job: { ParameterizedJob: {} } });
    cluster.apply("jobRegister", { job: parent, evaluation: null });
    const child = { ...makeJob({ id: "child", type: "batch" }), ParentID: "parent" };
    cluster.settle(cluster.register(child));
    stop(parent);
    await gc();
    expect(jobIDs()).toEqual(["child", "parent"]);
    cluster.report(first(child), "complete");
    await gc();
    expect(jobIDs()).toEqual([]);
  });

  test.each([false, true])("a finished job (stopped: %s) stays while another depends on it", async (stopped) => {
    const migration = finishedBatch();
    const DependsOn = [{ Job: "batch", Condition: "complete" }];
    const dependent = run({ count: 0, job: { DependsOn } });
    if (stopped) stop(migration);
    await gc();
    run({ count: 1, job: { DependsOn } });
    expect(cluster.liveAllocs(dependent)).toHaveLength(1);
    stop(dependent);
    await gc();
    expect(jobIDs()).toEqual([]);
  });
});

describe("allocations and evaluations", () => {
  test("those of a purged job stay until the node has stopped them", async () => {
    const job = run();
    stop(job, { purge: true, report: false });
    await gc();
    expect(has("evaluations", first(job).EvalID)).toBe(true);
    cluster.report(first(job), "complete");
    await gc();
    expect([cluster.store.count("allocations"), cluster.store.count("evaluations")]).toEqual([0, 0]);
  });

  test("finished ones of a service go after an hour, also without their evaluation", async () => {
    const job = run();
    run({ count: 0 });
    cluster.report(first(job), "complete");
    cluster.apply("evalDelete", { evalIDs: [first(job).EvalID], allocIDs: [] });
    await collector.collect(false);
    expect(cluster.allocs(job)).toHaveLength(1);
    clock.advance(HOUR_MS);
    await collector.collect(false);
    expect([cluster.store.count("allocations"), cluster.store.count("evaluations")]).toEqual([0, 0]);
  });

  test("finished work of a batch job is not run again", async () => {
    const job = run({ type: "batch", count: 2 });
    cluster.report(first(job), "complete");
    await gc();
    expect(cluster.settle(cluster.evaluation(job)).plan).toBeNull();
  });

  test("a failed allocation stays until it is replaced", async () => {
    const job = run({ count: 2, group: NO_RESCHEDULE });
    cluster.report(first(job), "failed");
    await gc();
    cluster.settle(cluster.evaluation(job));
    expect(cluster.liveAllocs(job)).toHaveLength(1);
  });

  test("a lost allocation stays until its node must have stopped it", async () => {
    // A service's lost allocation would stay in any case, until it has a replacement.
    const job = run({ type: "system", group: { Disconnect: { StopOnClientAfter: 600e9 } } });
    cluster.report(first(job), "running");
    setNode("down");
    cluster.settle(cluster.evaluation(job));
    const { ID, ClientStatus } = first(job);
    expect(ClientStatus).toBe("lost");
    await gc();
    expect(has("allocations", ID)).toBe(true);
    clock.advance(601_000);
    await gc();
    expect(has("allocations", ID)).toBe(false);
  });

  test.each(["service", "batch"])(
    "the lost allocation of a stopped %s job stays while its node is away",
    async (type) => {
      const job = run({ type });
      const { ID } = first(job);
      cluster.report(first(job), "running");
      setNode("disconnected");
      cluster.settle(cluster.evaluation(job));
      stop(job);
      clock.advance(48 * HOUR_MS);
      await collector.collect(false);
      await gc();
      expect([cluster.store.get("allocations", ID)?.ClientStatus, jobIDs()]).toEqual(["lost", ["web"]]);
      setNode("ready");
      await collector.collect(false);
      expect(has("allocations", ID)).toBe(false);
    },
  );

  test("a lost allocation does not keep a node that was set up by hand, and goes with it", async () => {
    const job = run();
    const { ID } = first(job);
    setNode("down");
    cluster.settle(cluster.evaluation(job));
    stop(job);
    clock.advance(25 * HOUR_MS);
    await collector.collect(false);
    expect([has("nodes", nodeID), has("allocations", ID)]).toEqual([false, false]);
  });

  test("an allocation stays until its replacement, which may need its disk, has started", async () => {
    const group = { EphemeralDisk: { Migrate: true, Sticky: true, SizeMB: 10 } };
    const job = run({ group });
    const old = first(job);
    run({ group, task: { Config: { command: "/bin/false" } } });
    cluster.report(old, "complete");
    await gc();
    expect(has("allocations", old.ID)).toBe(true);
    cluster.report(cluster.liveAllocs(job)[0] as Allocation, "running");
    await gc();
    expect(has("allocations", old.ID)).toBe(false);
  });

  test("an allocation with a sticky disk goes before its job, so that its node does not see a purge", async () => {
    const job = run({ group: { EphemeralDisk: { Sticky: true, SizeMB: 10 } } });
    const { ID } = first(job);
    stop(job);
    const seen: boolean[] = [];
    overtaking.set("jobsGarbageCollect", () => seen.push(has("allocations", ID)));
    await gc();
    expect([seen, jobIDs()]).toEqual([[false], []]);
  });

  test("a blocked evaluation stays", async () => {
    run({ cpu: 100_000 });
    await gc();
    expect([...cluster.store.scan("evaluations")].map(({ Status }) => Status)).toEqual(["blocked"]);
  });
});

describe("deployments", () => {
  const group = { Update: { MaxParallel: 1 }, ...NO_RESCHEDULE };
  const newest = () => [...cluster.store.scanIndex("deployments", "byCreate")].at(-1)?.ID ?? "";
  const end = (Status: string) =>
    cluster.apply("deploymentStatusUpdate", { update: { DeploymentID: newest(), Status, StatusDescription: "" } });

  test("an active one stays, with its finished allocations", async () => {
    const job = run({ group });
    cluster.report(first(job), "complete");
    await gc();
    expect([cluster.store.count("deployments"), cluster.allocs(job).length]).toEqual([1, 1]);
  });

  test("a failed one goes on holding back its version", async () => {
    const job = run({ count: 3, group });
    const good = cluster.allocs(job);
    for (const alloc of good) cluster.report(alloc, "running", true);
    end("successful");
    run({ count: 3, group, task: { Config: { command: "/bin/false" } } });
    for (const alloc of cluster.allocs(job)) {
      if (alloc.DesiredStatus === "stop") cluster.report(alloc, "complete");
      else if (alloc.Job.Version === 1) cluster.report(alloc, "failed", false);
    }
    end("failed");
    await gc();
    cluster.settle(cluster.evaluation(job));
    expect(cluster.liveAllocs(job).map(({ Job }) => Job.Version)).toEqual([0, 0]);
    expect(cluster.store.count("deployments")).toBe(2);
    stop(job);
    await gc();
    expect(cluster.store.count("deployments")).toBe(0);
  });
});

describe("nodes", () => {
  test.each(["ready", "initializing", "disconnected"])("one that is %s stays", async (status) => {
    setNode(status);
    await gc();
    expect(has("nodes", nodeID)).toBe(true);
  });

  test("one that is down goes after a day, but not while an allocation on it has not ended", async () => {
    const job = run();
    setNode("down");
    await gc();
    cluster.report(first(job), "lost");
    await collector.collect(false);
    expect(has("nodes", nodeID)).toBe(true);
    clock.advance(24 * HOUR_MS);
    await collector.collect(false);
    expect(has("nodes", nodeID)).toBe(false);
  });

  test.each([
    ["stays while its lost copy may run", {}, true],
    ["goes if the machine is ephemeral", { Ephemeral: true }, false],
    ["goes if the machine is removed", { Removed: true }, false],
    ["goes if the machine has a new node", { hasNewNode: true }, false],
  ])("that of a machine %s", async (_name, traits, stays) => {
    const joined = { Attributes: { ...cluster.store.get("nodes", nodeID).Attributes, "unique.steppe.machine": "m" } };
    cluster.apply("machineSet", { machine: { ID: "m", Name: "m", ...traits } } as never);
    setNode("down");
    nodeID = cluster.addNode(joined).ID;
    const job = run();
    const { ID } = first(job);
    setNode("down");
    cluster.settle(cluster.evaluation(job));
    stop(job);
    if ("hasNewNode" in traits) cluster.addNode(joined);
    clock.advance(30 * 24 * HOUR_MS);
    await collector.collect(false);
    await gc();
    expect([has("nodes", nodeID), has("allocations", ID)]).toEqual([stays, stays]);
  });

  test("one with a dynamic host volume stays", async () => {
    const volume = { ID: cluster.random.uuid(), Namespace: "default", Name: "data", NodeID: nodeID };
    cluster.apply("hostVolumeUpsert", { volume } as never);
    setNode("down");
    await gc();
    expect(has("nodes", nodeID)).toBe(true);
  });

  test("that of a Controller host stays", async () => {
    const node = structuredClone(cluster.store.get("nodes", nodeID));
    const host = { ID: nodeID, TokenHash: "hash", Info: {} };
    cluster.apply("hostRegister", { host, node, nowMs: cluster.nowMs, evaluations: [] } as never);
    setNode("down");
    await gc();
    expect(has("nodes", nodeID)).toBe(true);
  });
});

describe("what changes while its deletion is on the way to the log stays", () => {
  test("a node that returns", async () => {
    setNode("down");
    overtaking.set("nodeDelete", () => setNode("ready"));
    await gc();
    expect(has("nodes", nodeID)).toBe(true);
  });

  test.each([0, 1])("a job whose version %d is tagged", async (version) => {
    run();
    const job = run({ count: 2 });
    stop(job);
    overtaking.set("jobsGarbageCollect", () => tag(job, version));
    await gc();
    expect(jobIDs()).toEqual(["web"]);
  });

  test("an allocation that its node reports as running", async () => {
    const job = run();
    run({ count: 0 });
    cluster.report(first(job), "lost");
    overtaking.set("evalDelete", () => cluster.report(first(job), "running"));
    await gc();
    expect(cluster.allocs(job)).toHaveLength(1);
  });
});

test("the index rows of catalog names go after their last instance, and no query's index goes backwards", async () => {
  const register = (Node: string, ServiceName: string) =>
    cluster.apply("catalogRegister", {
      registrations: [{ node: { Node }, service: { Node, ServiceID: "id", ServiceName } }],
      nowMs: 0,
    } as never);
  const deregister = (node: string) => cluster.apply("catalogDeregister", { deregistrations: [{ node }], nowMs: 0 });
  for (const name of ["Stays", "Goes", "Returns"]) register(name, name);
  for (const name of ["Goes", "Returns"]) deregister(name);
  const indexOf = (name: string) => cluster.store.rowIndex("catalogIndexes", `service\0${name}`);
  const before = { stays: indexOf("stays"), goes: indexOf("goes") };
  overtaking.set("catalogIndexCollect", () => register("Stays-2", "Returns"));
  await gc();
  expect([...cluster.store.scan("catalogIndexes")].map(({ Subject }) => Subject.replace("\0", " "))).toEqual([
    "node stays",
    "node stays-2",
    "service returns",
    "service stays",
  ]);
  expect(indexOf("stays")).toBe(before.stays);
  const collected = indexOf("goes");
  expect(collected).toBeGreaterThan(before.goes);
  register("Goes", "Goes");
  expect(indexOf("goes")).toBeGreaterThan(collected);
});

describe("the record of a copy", () => {
  const sticky = { EphemeralDisk: { Sticky: true, SizeMB: 10 } };

  test("the last allocation of a copy that has no node stays until the copy has started again", async () => {
    const job = run();
    const { ID } = first(job);
    setNode("down");
    cluster.settle(cluster.evaluation(job));
    await gc();
    expect(has("allocations", ID)).toBe(true);
    cluster.addNode();
    cluster.settle(cluster.evaluation(job));
    cluster.report(cluster.liveAllocs(job)[0], "running");
    await gc();
    expect(has("allocations", ID)).toBe(false);
  });

  test.each(["a stop", "a count of 0"])(
    "the allocation with a sticky disk stays for a week after %s",
    async (cause) => {
      const job = run({ group: sticky });
      const alloc = first(job);
      if (cause === "a stop") stop(job);
      else run({ group: sticky, count: 0 });
      cluster.report(alloc, "complete");
      clock.advance(6 * 86_400_000);
      await collector.collect(false);
      expect(has("allocations", alloc.ID)).toBe(true);
      clock.advance(2 * 86_400_000);
      await collector.collect(false);
      expect(has("allocations", alloc.ID)).toBe(false);
    },
  );

  test("the lost copy of a renamed group stays, and returns, while the new name is not promoted", async () => {
    const job = run();
    const { ID } = first(job);
    for (const RELEASE of ["b", "c"])
      run({ group: { Name: "h", Update: { MaxParallel: 1, Canary: 1 } }, task: { Env: { RELEASE } } });
    setNode("down");
    cluster.settle(cluster.evaluation(job));
    await gc();
    cluster.addNode();
    cluster.settle(cluster.evaluation(job));
    expect(cluster.liveAllocs(job).filter(({ TaskGroup }) => TaskGroup === "g")).toMatchObject([
      { PreviousAllocation: ID },
    ]);
  });

  test("the allocation with a sticky disk stays while replacements come and go without starting", async () => {
    const job = run({ group: sticky });
    const started = first(job);
    cluster.report(started, "running");
    for (const RELEASE of ["b", "c"]) {
      const [previous] = cluster.liveAllocs(job);
      run({ group: sticky, task: { Env: { RELEASE } } });
      cluster.report(previous, "complete");
    }
    await gc();
    expect(has("allocations", started.ID)).toBe(true);
    cluster.report(cluster.liveAllocs(job)[0], "running");
    await gc();
    expect(cluster.allocs(job)).toHaveLength(1);
  });
});

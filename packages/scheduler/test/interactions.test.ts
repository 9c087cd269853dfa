// Cases that need more than the two nodes, or other jobs than those, of the table in test/support/interactions.
import { describe, expect, test } from "@jest/globals";
import type { Allocation, Deployment, Job, Node } from "@steppe/structs";
import { unmetReason } from "../src/reconciliation/dependencies.js";
import { type JobOptions, makeJob, TestState } from "./fixtures.js";

const NEVER = { Attempts: 0, Unlimited: false };

class World extends TestState {
  readonly nodes: Node[];
  job!: Job;

  /** The nodes are n1, n2 and so on, each in its own datacenter. */
  constructor(count: number) {
    super();
    this.nodes = Array.from({ length: count }, (_, i) => this.addNode({ Name: `n${i + 1}`, Datacenter: `dc${i + 1}` }));
  }

  run(release: string, options: JobOptions): void {
    this.job = makeJob({ ...options, task: { Env: { RELEASE: release }, ...options.task } });
    this.settle(this.register(this.job));
  }

  again(trigger = "node-update"): void {
    this.settle(this.evaluation(this.job, trigger));
  }

  /** Reports all live allocations as healthy, and evaluates the job. */
  step(): void {
    for (const alloc of this.liveAllocs(this.job)) this.report(alloc, "running", true);
    this.again("deployment-watcher");
  }

  setNode(nodeID: string, status: string): void {
    this.apply("nodeStatusUpdate", { nodeID, status, nowMs: this.nowMs, evaluations: [] });
    this.again();
  }

  setEligibility(nodeID: string, eligibility: string): void {
    this.apply("nodeEligibility", { nodeID, eligibility, nowMs: this.nowMs, evaluations: [] });
  }

  move(alloc: Allocation, more = {}): void {
    this.apply("allocDesiredTransition", { allocs: { [alloc.ID]: { Migrate: true, ...more } }, evaluations: [] });
    this.again("alloc-stop");
  }

  promote(): void {
    this.apply("deploymentPromote", { deploymentID: this.deployment.ID, groups: null, nowNs: this.nowMs * 1e6 });
    this.again();
  }

  of(version: number): Allocation[] {
    return this.liveAllocs(this.job).filter((alloc) => alloc.Job.Version === version);
  }

  get running(): string[] {
    return this.liveAllocs(this.job)
      .map((alloc) => `${alloc.NodeName} v${alloc.Job.Version}`)
      .sort();
  }

  get deployment(): Deployment {
    return [...this.store.scanIndex("deployments", "byCreate")].at(-1) as Deployment;
  }

  get progress(): string {
    return `${this.deployment.Status}/${this.deployment.TaskGroups["g"]?.DesiredTotal}`;
  }
}

describe("a system job", () => {
  const system = (update = {}, job = {}, group = {}): JobOptions => ({
    type: "system",
    job,
    group: { Update: { MaxParallel: 1, ...update }, ...group },
  });
  const only = (RTarget: string) => ({ Constraints: [{ LTarget: "${node.unique.name}", Operand: "regexp", RTarget }] });

  function started(nodes: number, options = system()): World {
    const world = new World(nodes);
    world.run("a", options);
    world.step();
    return world;
  }

  test.each([0, 1, 2])("is updated beside ineligible node %d, whose allocation stops last", (index) => {
    const world = started(3);
    const { ID, Name } = world.nodes[index] as Node;
    world.setEligibility(ID, "ineligible");
    world.run("b", system());
    world.step();
    expect(world.of(0)).toMatchObject([{ NodeName: Name }]);
    world.step();
    expect([world.of(0).length, world.of(1).length, world.progress]).toEqual([0, 2, "successful/2"]);
  });

  test("stays on a draining node until the drain stops it", () => {
    const world = started(2);
    const drainStrategy = { Deadline: 0, IgnoreSystemJobs: false, ForceDeadline: "", StartedAt: "" };
    world.apply("nodeDrain", {
      nodeID: world.nodes[0]?.ID ?? "",
      drainStrategy,
      markEligible: false,
      nowMs: world.nowMs,
    });
    world.run("b", system());
    world.step();
    expect([world.running, world.progress]).toEqual([["n1 v0", "n2 v1"], "successful/1"]);
  });

  test.each([only("n2"), { Datacenters: ["dc2"] }])("ends its deployment when it is narrowed by %j", (job) => {
    for (const release of ["a", "b"]) {
      const world = started(3);
      world.run(release, system({}, job));
      world.step();
      expect([world.running, world.progress]).toEqual([["n2 v1"], "successful/1"]);
    }
  });

  test("leaves the nodes that no longer match only at the promotion", () => {
    const world = started(3);
    world.run("b", system({ Canary: 100 }, only("n2")));
    world.step();
    expect(world.running).toEqual(["n1 v0", "n2 v1", "n3 v0"]);
    world.promote();
    expect([world.running, world.progress]).toEqual([["n2 v1"], "successful/1"]);
  });

  test.each([
    [100, [1, 2, 3, 4, 4]],
    [50, [1, 2, 2, 2, 2]],
  ])("places %d%% of canaries one by one", (Canary, counts) => {
    const world = started(4);
    world.run("b", system({ Canary }));
    for (const count of counts) {
      world.again();
      expect(world.of(1)).toHaveLength(count);
      world.step();
    }
  });

  test("gives a joining node the old version while canaries wait, but not outside its datacenters", () => {
    const world = started(3, system({}, { Datacenters: ["dc*"] }));
    world.run("b", system({ Canary: 10 }));
    world.addNode({ Name: "n4", Datacenter: "dc4" });
    world.addNode({ Name: "n5", Datacenter: "other" });
    world.step();
    expect([world.running.slice(3), world.progress]).toEqual([["n4 v0"], "running/5"]);
  });

  test.each(["down", "disconnected"])("goes on when the node that is being updated is %s", (status) => {
    const options = system({}, {}, status === "down" ? {} : { Disconnect: { LostAfter: 3600e9 } });
    const world = started(3, options);
    world.run("b", options);
    const [first] = world.of(1) as [Allocation];
    world.report(first, "running");
    world.setNode(first.NodeID, status);
    world.step();
    world.step();
    expect([world.of(1).length, world.progress]).toEqual([2, "successful/2"]);
  });

  test("updates all nodes that were disconnected during its deployment", () => {
    const options = system({ Canary: 10 }, {}, { Disconnect: { LostAfter: 3600e9 } });
    const world = started(3, options);
    const away = world.of(0).slice(1);
    for (const { NodeID } of away) world.setNode(NodeID, "disconnected");
    world.run("b", options);
    world.step();
    world.promote();
    expect(world.progress).toBe("successful/1");
    for (const alloc of away) {
      world.setNode(alloc.NodeID, "ready");
      world.report(alloc, "running");
    }
    world.again();
    expect(world.running).toEqual(["n1 v1", "n2 v1", "n3 v1"]);
  });

  test("stops with count 0 in its file", () => {
    const world = started(2);
    world.run("a", { ...system(), count: 0 });
    expect(world.running).toEqual([]);
  });

  test("links a stopped allocation to its replacement", () => {
    const world = started(1);
    const [old] = world.of(0) as [Allocation];
    world.move(old);
    expect(world.store.get("allocations", old.ID)?.NextAllocation).toBe(world.of(0)[0]?.ID ?? "none");
  });
});

describe("a service", () => {
  const service = (Canary: number, job = {}, group = {}): JobOptions => ({
    job,
    group: { Update: { MaxParallel: 1, Canary }, ...group },
  });

  test.each(["running", "failed"])("keeps its old version in the old datacenter beside a %s deployment", (Status) => {
    const world = new World(2);
    world.run("a", service(1, { Datacenters: ["dc1"] }));
    world.step();
    world.run("b", service(1, { Datacenters: ["dc2"] }));
    world.apply("deploymentStatusUpdate", {
      update: { DeploymentID: world.deployment.ID, Status, StatusDescription: "" },
    });
    const [old] = world.of(0) as [Allocation];
    world.move(old);
    expect(world.of(0)).toMatchObject([{ NodeName: "n1", PreviousAllocation: old.ID }]);
  });

  test("ends an update in place without the allocation that has failed for good", () => {
    const world = new World(1);
    const options = { ...service(0, {}, { ReschedulePolicy: NEVER }), count: 2 };
    world.run("a", options);
    world.step();
    world.report(world.of(0)[0] as Allocation, "failed");
    world.run("a", { ...options, task: { KillTimeout: 9e9 } });
    world.step();
    expect([world.running, world.progress]).toEqual([["n1 v1"], "successful/1"]);
  });

  test("reschedules an old version by its own policy while canaries wait", () => {
    const world = new World(1);
    world.run("a", service(1, {}, { ReschedulePolicy: NEVER }));
    world.step();
    world.run("b", service(1));
    world.report(world.of(0)[0] as Allocation, "failed");
    world.nowMs += 3600e3;
    world.again();
    expect(world.running).toEqual(["n1 v1"]);
  });

  test("counts a disconnect as an attempt to reschedule", () => {
    const world = new World(3);
    const ReschedulePolicy = { Attempts: 1, Unlimited: false, Interval: 3600e9 };
    world.run("a", service(0, {}, { ReschedulePolicy, Disconnect: { LostAfter: 3600e9 } }));
    for (const replacements of [1, 0]) {
      world.step();
      world.setNode(world.of(0)[0]?.NodeID ?? "", "disconnected");
      world.nowMs += 600e3;
      world.again();
      expect(world.running).toHaveLength(replacements);
    }
  });
});

describe("interrupted batch work", () => {
  test("stays stopped while the rest of its group is evaluated, and meets no dependency", () => {
    const world = new World(2);
    world.run("a", { type: "batch", count: 2 });
    const [first, second] = world.of(0) as [Allocation, Allocation];
    world.move(first, { MigrateDisablePlacement: true });
    for (const alloc of [first, second]) world.report(alloc, "complete");
    world.again();
    expect(world.allocs(world.job)).toHaveLength(2);
    const dependency = { Namespace: "default", Job: "web", Group: "", Condition: "complete" };
    expect(unmetReason(world.store, dependency)).toBe("group g: 1 of 2 complete");
    world.again("job-register");
    world.again();
    expect(world.of(0)).toMatchObject([{ Name: first.Name }]);
  });

  test("of a sysbatch job does not displace the allocation that an earlier release started in its place", () => {
    const world = new World(1);
    world.run("a", { type: "sysbatch" });
    const [first] = world.of(0) as [Allocation];
    world.move(first);
    const plan = {
      evalID: "",
      snapshotIndex: 0,
      allocsUpdated: [],
      deployment: null,
      deploymentUpdates: [],
      evaluations: [],
    };
    world.apply("planApply", { plans: [{ ...plan, allocsPlaced: [{ ...first, ID: world.random.uuid() }] }] });
    world.again();
    expect(world.running).toEqual(["n1 v0"]);
  });

  test("of a sysbatch job that is lost is stopped with its job", () => {
    const world = new World(1);
    world.run("a", { type: "sysbatch" });
    world.setNode(world.nodes[0]?.ID ?? "", "down");
    expect(world.allocs(world.job)).toMatchObject([{ ClientStatus: "lost", DesiredStatus: "run" }]);
    world.run("a", { type: "sysbatch", job: { Stop: true } });
    expect(world.allocs(world.job)).toMatchObject([{ ClientStatus: "lost", DesiredStatus: "stop" }]);
  });
});

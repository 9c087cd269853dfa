import { describe, expect, test } from "@jest/globals";
import { type Allocation, deploymentActive, type Job } from "@steppe/structs";

import { type JobOptions, makeJob, TestState } from "./fixtures.js";
import { why } from "./why.js";

const DependsOn = [{ Job: "schema", Condition: "complete" }];

const site = (release: number, options: JobOptions = {}): Job =>
  makeJob({ count: 2, task: { Env: { RELEASE: String(release) } }, job: { DependsOn }, ...options });

const groupOf = (Name: string, release: number, fields: object = {}) => ({
  Name,
  Count: 1,
  Tasks: [{ Name: "t", Driver: "raw_exec", Env: { RELEASE: String(release) }, Resources: { CPU: 100, MemoryMB: 64 } }],
  ...fields,
});

/** A cluster in which release 1 of a job runs, and the migration for release 2 has not finished. */
class Release extends TestState {
  readonly job: Job;

  constructor(first: Job) {
    super();
    this.job = first;
    this.addNode();
    this.addNode();
    this.beginMigration(1);
    this.endMigration("complete");
    this.run(first);
    this.becomeHealthy();
    this.beginMigration(2);
  }

  run(job: Job) {
    return this.settle(this.register(job)).evaluation;
  }

  reevaluate() {
    return this.settle(this.evaluation(this.job, "node-update")).evaluation;
  }

  beginMigration(release: number): void {
    this.run(makeJob({ id: "schema", type: "batch", cpu: 100 + release }));
  }

  endMigration(status: string): void {
    for (const alloc of this.liveAllocs(makeJob({ id: "schema" }))) this.report(alloc, status);
  }

  becomeHealthy(): void {
    for (const alloc of this.liveAllocs(this.job)) this.report(alloc, "running", true);
    this.reevaluate();
  }

  setNodes(status: string, ids = [...this.store.scan("nodes")].map(({ ID }) => ID)): void {
    for (const nodeID of ids) this.apply("nodeStatusUpdate", { nodeID, status, nowMs: this.nowMs, evaluations: [] });
  }

  /** The group and release of each allocation that is intended to run. */
  get releases(): string[] {
    const releaseOf = ({ Job, TaskGroup }: Allocation) =>
      `${TaskGroup}${Job.TaskGroups.find(({ Name }) => Name === TaskGroup)?.Tasks[0]?.Env?.["RELEASE"]}`;
    return this.liveAllocs(this.job).map(releaseOf).sort();
  }

  get first(): Allocation {
    return this.liveAllocs(this.job)[0] as Allocation;
  }

  get isDeploying(): boolean {
    return [...this.store.scan("deployments")].some(deploymentActive);
  }
}

describe("a new version whose dependency is not met", () => {
  test.each([
    ["a rolling update", {}, ["g1", "g2"]],
    ["canaries", { group: { Update: { Canary: 1 } } }, ["g1", "g1", "g2"]],
    ["an update without a deployment", { group: { Update: { MaxParallel: 0 } } }, ["g2", "g2"]],
    ["a system job", { type: "system", count: 1, group: { Update: { MaxParallel: 1 } } }, ["g1", "g2"]],
  ])("holds back %s until it is met", (_name, options, started) => {
    const state = new Release(site(1, options));
    const before = state.liveAllocs(state.job);
    const { AwaitedJobs, BlockedEval } = state.run(site(2, options));
    expect(AwaitedJobs).toMatchObject([{ JobID: "schema", Reason: "group g: 0 of 1 complete" }]);
    expect(state.liveAllocs(state.job)).toEqual(before);
    expect(state.isDeploying).toBe(false);
    state.endMigration("complete");
    state.settle(state.store.get("evaluations", BlockedEval ?? "")!);
    expect(state.releases).toEqual(started);
  });

  test("says that the other job has ended without completing", () => {
    const state = new Release(site(1));
    const schema = makeJob({ id: "schema", type: "batch", group: { ReschedulePolicy: { Attempts: 0 } } });
    state.run(schema);
    state.run(site(2));
    const notes = () => why(state, state.job).Notes;
    expect(notes()).toEqual([]);
    state.endMigration("failed");
    expect(notes()).toEqual([expect.stringMatching(/^job schema has ended without meeting the condition/)]);
  });

  const ENDINGS: Record<string, (state: Release, alloc: Allocation) => unknown> = {
    lost: (state, { NodeID }) => state.setNodes("down", [NodeID]),
    exited: (state, alloc) => state.report(alloc, "complete"),
    drained: (state, { ID }) =>
      state.apply("allocDesiredTransition", { allocs: { [ID]: { Migrate: true } }, evaluations: [] }),
    failed: (state, alloc) => {
      state.report(alloc, "failed");
      state.nowMs += 3_600_000;
    },
  };

  test.each(Object.keys(ENDINGS))("replaces a copy that is %s with the old version", (ending) => {
    const state = new Release(site(1));
    state.run(site(2));
    const ended = state.first;
    ENDINGS[ending]?.(state, ended);
    expect(state.reevaluate().AwaitedJobs).toHaveLength(1);
    expect(state.releases).toEqual(["g1", "g1"]);
    expect(state.liveAllocs(state.job).map(({ ID }) => ID)).not.toContain(ended.ID);
  });

  test("brings the old version back after all copies were lost without room", () => {
    const state = new Release(site(1));
    state.run(site(2));
    state.setNodes("down");
    state.reevaluate();
    expect(state.releases).toEqual([]);
    state.addNode();
    state.reevaluate();
    expect(state.releases).toEqual(["g1", "g1"]);
  });

  test("gives a joining node the old version of a system job", () => {
    const options = { type: "system", count: 1 };
    const state = new Release(site(1, options));
    state.run(site(2, options));
    state.addNode();
    state.reevaluate();
    expect(state.releases).toEqual(["g1", "g1", "g1"]);
  });

  test("scales the old version", () => {
    const state = new Release(site(1));
    state.run(site(2, { count: 3 }));
    expect(state.releases).toEqual(["g1", "g1", "g1"]);
    state.run(site(2, { count: 1 }));
    expect(state.releases).toEqual(["g1"]);
    expect(state.isDeploying).toBe(false);
  });

  test.each(["service", "system"])("keeps a renamed group of a %s job whole until its successor starts", (type) => {
    const named = (name: string, release: number) =>
      makeJob({ type, job: { DependsOn, TaskGroups: [groupOf(name, release)] } });
    const state = new Release(named("old", 1));
    const before = state.releases;
    state.run(named("new", 2));
    state.report(state.first, "complete");
    state.reevaluate();
    expect(state.releases).toEqual(before);
    state.endMigration("complete");
    state.reevaluate();
    expect(state.releases).toEqual(["new2", ...before.slice(1)]);
    state.becomeHealthy();
    expect(state.releases).toEqual(before.map(() => "new2"));
  });

  test("stops a renamed group whose static port is needed by a group that others wait for", () => {
    const Networks = [{ ReservedPorts: [{ Label: "sql", Value: 5432 }] }];
    const named = (name: string, release: number) => {
      const app = groupOf("app", release, { DependsOn: [{ Group: name, Condition: "started" }] });
      return makeJob({ job: { TaskGroups: [app, groupOf(name, release, { Networks })] } });
    };
    const state = new Release(named("old", 1));
    state.becomeHealthy();
    state.run(named("new", 2));
    expect(state.releases).toEqual(["app1", "new2"]);
  });

  test("begins no deployment for an unchanged group, and later deploys both", () => {
    const both = (release: number) =>
      makeJob({ job: { TaskGroups: [groupOf("app", release, { DependsOn }), groupOf("cache", 1)] } });
    const state = new Release(both(1));
    state.run(both(2));
    expect([state.releases, state.isDeploying]).toEqual([["app1", "cache1"], false]);
    state.endMigration("complete");
    state.reevaluate();
    expect([state.releases, state.isDeploying]).toEqual([["app2", "cache1"], true]);
    state.becomeHealthy();
    expect(state.isDeploying).toBe(false);
  });

  test("starts nothing after the job was stopped", () => {
    const state = new Release(site(1));
    state.run({ ...site(1), Stop: true });
    expect(state.run(site(1)).AwaitedJobs).toHaveLength(1);
    expect(state.releases).toEqual([]);
  });

  test("of a batch job does not repeat the old work", () => {
    const state = new Release(site(1, { type: "batch" }));
    state.report(state.first, "complete");
    state.run(site(2, { type: "batch" }));
    expect(state.releases).toEqual(["g1"]);
  });
});

describe("a version that changes a group and one that depends on it", () => {
  const stack = (release: number, api: object = {}, web: object = {}, apiRelease = release) => {
    const dependent = groupOf("web", release, { DependsOn: [{ Group: "api", Condition: "healthy" }], ...web });
    return makeJob({ job: { TaskGroups: [groupOf("api", apiRelease, api), dependent] } });
  };
  function running(first: Job): Release {
    const state = new Release(first);
    state.becomeHealthy();
    return state;
  }

  test("replaces the dependent group only when all new copies of the other are healthy", () => {
    const state = running(stack(1, { Count: 2 }));
    expect(state.run(stack(2, { Count: 2 })).AwaitedJobs).toMatchObject([{ Reason: "group api: 0 of 2 healthy" }]);
    expect(state.releases).toEqual(["api1", "api2", "web1"]);
    state.becomeHealthy();
    expect(state.releases).toEqual(["api2", "api2", "web1"]);
    state.becomeHealthy();
    expect([state.releases, state.isDeploying]).toEqual([["api2", "api2", "web2"], true]);
    state.becomeHealthy();
    expect(state.isDeploying).toBe(false);
  });

  test.each(["serve", "have crashed"])("needs only the canary, also if the old copies %s", (old) => {
    const canaries = { Count: 2, Update: { Canary: 1 } };
    const state = running(stack(1, canaries, canaries));
    const apis = () => state.liveAllocs(state.job).filter(({ TaskGroup }) => TaskGroup === "api");
    if (old === "have crashed") for (const alloc of apis()) state.report(alloc, "pending");
    state.run(stack(2, canaries, canaries));
    expect(state.releases).toEqual(["api1", "api1", "api2", "web1", "web1"]);
    for (const alloc of apis().filter(({ Job }) => Job.Version === 1)) state.report(alloc, "running", true);
    state.reevaluate();
    expect(state.releases).toEqual(["api1", "api1", "api2", "web1", "web1", "web2"]);
  });

  test.each([
    ["a Compose release", { Released: [] }, ["api2", "web1"]],
    ["a Compose rollback", { Released: [], IsRollback: true }, ["api2", "web1"]],
    ["any other job", null, ["api2", "web2"]],
  ])("as %s with the tasks of a version that was given up", (_name, ComposeRelease, started) => {
    const state = running(stack(1));
    state.run(stack(2));
    state.becomeHealthy();
    state.run(stack(1));
    state.becomeHealthy();
    expect(state.releases).toEqual(["api1", "web1"]);
    state.run({ ...stack(2), ComposeRelease, Meta: ComposeRelease && { compose_project: "web" } });
    expect(state.releases).toEqual(started);
  });

  describe.each([
    ["rollback", { ComposeRelease: { Released: [], IsRollback: true } }],
    ["revert", {}],
  ])("as a Compose %s", (_name, fields) => {
    const project = (job: Job, more = {}): Job => ({ ...job, Meta: { compose_project: job.ID }, ...more });
    const apis = (state: Release) => state.liveAllocs(state.job).filter(({ TaskGroup }) => TaskGroup === "api");
    function released(api = {}, apiRelease = 2): Release {
      const state = running(project(stack(1, api)));
      state.run(project(stack(2, api, {}, apiRelease)));
      state.becomeHealthy();
      const deployment = [...state.store.scan("deployments")].find(deploymentActive);
      if (deployment) state.apply("deploymentPromote", { deploymentID: deployment.ID, groups: null, nowNs: 1 });
      state.becomeHealthy();
      expect(state.releases).toEqual([`api${apiRelease}`, "web2"]);
      return state;
    }

    test("waits for a dependency that stops first", () => {
      const state = released();
      state.run(project(stack(1), fields));
      state.reevaluate();
      expect(state.releases).toEqual(["api1", "web2"]);
      state.becomeHealthy();
      expect(state.releases).toEqual(["api1", "web1"]);
    });

    test("stops waiting when that dependency has failed", () => {
      const state = released();
      state.run(project(stack(1), fields));
      state.report(apis(state)[0], "running", false);
      state.reevaluate();
      expect(state.releases).toEqual(["api1", "web1"]);
    });

    test("does not wait for one that finds no node", () => {
      const state = released();
      const nodeID = apis(state)[0].NodeID;
      const pinned = { Constraints: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget: nodeID }] };
      state.apply("nodeEligibility", { nodeID, eligibility: "ineligible", nowMs: state.nowMs, evaluations: [] });
      state.run(project(stack(1, pinned), fields));
      state.reevaluate();
      expect(state.releases).toContain("web1");
    });

    test.each([
      ["serves", "running", ["api1", "api2", "web1"]],
      ["has crashed", "pending", ["api1", "api2", "web2"]],
    ])("waits for one that starts first only if it is down: it %s", (_, status, started) => {
      const canary = { Update: { Canary: 1 } };
      const state = released(canary);
      if (status !== "running") state.report(apis(state)[0], status);
      state.run(project(stack(1, canary), fields));
      expect(state.releases).toEqual(started);
    });

    test("does not wait for an unchanged one that is down", () => {
      const state = released({}, 1);
      state.report(apis(state)[0], "pending");
      state.run(project(stack(1), fields));
      expect(state.releases).toEqual(["api1", "web1"]);
    });
  });

  test("does not wait for a group that is only updated in place", () => {
    const state = running(stack(1));
    state.run(stack(2, {}, {}, 1));
    expect(state.releases).toEqual(["api1", "web2"]);
  });
});

describe("a dependency does not hold back", () => {
  test("a revert while the new version waits", () => {
    const state = new Release(site(1));
    state.run(site(2));
    expect(state.run(site(1)).AwaitedJobs).toBeUndefined();
    expect(state.liveAllocs(state.job).map(({ Job }) => Job.Version)).toEqual([2, 2]);
  });

  test("a revert to a stable version whose allocations have been collected", () => {
    const state = new Release(site(1, { count: 1 }));
    const old = state.first;
    state.endMigration("complete");
    state.run(site(2, { count: 1 }));
    state.apply("evalDelete", { evalIDs: [], allocIDs: [old.ID] });
    state.beginMigration(3);
    state.run(site(1, { count: 1 }));
    expect(state.releases).toEqual(["g1"]);
  });

  test("a version whose migration was stopped after it had completed, unless its tasks have changed", () => {
    const state = new Release(site(1));
    state.endMigration("complete");
    state.run({ ...makeJob({ id: "schema", type: "batch", cpu: 102 }), Stop: true });
    expect(state.evaluate(state.register(site(2))).evaluation.AwaitedJobs).toBeUndefined();
    state.run({ ...makeJob({ id: "schema", type: "batch", cpu: 103 }), Stop: true });
    expect(state.reevaluate().AwaitedJobs).toHaveLength(1);
  });

  test("the rest of a version that has started", () => {
    const state = new Release(site(1));
    state.endMigration("complete");
    state.run(site(2));
    state.beginMigration(3);
    state.becomeHealthy();
    expect(state.releases).toEqual(["g2", "g2"]);
  });
});

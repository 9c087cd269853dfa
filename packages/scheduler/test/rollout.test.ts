import { describe, expect, test } from "@jest/globals";
import type { Allocation, Deployment, Job } from "@steppe/structs";
import { type JobOptions, makeJob, TestState } from "./fixtures.js";

const CHANGED = { Config: { command: "/bin/false" } };

/** A job that runs as version 0 on plenty of nodes, and its next version. */
function prepared(options: JobOptions, nodes = 3): { state: TestState; next: Job } {
  const state = new TestState();
  for (let i = 0; i < nodes; i++) state.addNode();
  const first = makeJob(options);
  state.settle(state.register(first));
  for (const alloc of state.liveAllocs(first)) state.report(alloc, "running", true);
  state.settle(state.evaluation(first, "deployment-watcher"));
  return { state, next: makeJob({ ...options, task: { ...options.task, ...CHANGED } }) };
}

const ofVersion = (state: TestState, job: Job, version: number): Allocation[] =>
  state.liveAllocs(job).filter((alloc) => alloc.Job.Version === version);

function latest(state: TestState): Deployment {
  return [...state.store.scanIndex("deployments", "byCreate")].at(-1) as Deployment;
}

function promote(state: TestState): void {
  state.apply("deploymentPromote", { deploymentID: latest(state).ID, groups: null, nowNs: state.nowMs * 1e6 });
}

function healthy(state: TestState, job: Job, version: number): void {
  for (const alloc of ofVersion(state, job, version)) state.report(alloc, "running", true);
}

describe("canaries", () => {
  const options = { count: 3, group: { Update: { MaxParallel: 1, Canary: 1 } } };

  test("stay if a version with their tasks follows the promotion before the scheduler has run", () => {
    const { state, next } = prepared({ ...options, count: 1 });
    state.settle(state.register(next));
    healthy(state, next, 1);
    const [canary] = ofVersion(state, next, 1);
    promote(state);
    state.settle(state.register({ ...next, Priority: 60 }));
    expect(state.liveAllocs(next).map(({ ID }) => ID)).toEqual([canary.ID]);
  });

  test("run beside the old version, under the name of the one that they would replace, until promoted", () => {
    const { state, next } = prepared(options);
    const { evaluation } = state.settle(state.register(next));
    expect(evaluation.PlanAnnotations?.DesiredTGUpdates?.["g"]).toMatchObject({ Canary: 1, Ignore: 3, Place: 0 });
    const [canary] = ofVersion(state, next, 1);
    expect(canary).toMatchObject({ Name: "web.g[0]", DeploymentStatus: { Canary: true, Healthy: null } });
    expect(ofVersion(state, next, 0)).toHaveLength(3);
    expect(latest(state)).toMatchObject({
      StatusDescription: "Deployment is running but requires manual promotion",
      TaskGroups: { g: { DesiredCanaries: 1, PlacedCanaries: [canary?.ID], DesiredTotal: 3, Promoted: false } },
    });
    healthy(state, next, 1);
    expect(state.evaluate(state.evaluation(next, "deployment-watcher")).plan).toBeNull();

    promote(state);
    state.settle(state.evaluation(next, "deployment-watcher"));
    // The canary has taken the place of its namesake, and the next one rolls.
    expect(ofVersion(state, next, 0).map(({ Name }) => Name)).toEqual(["web.g[2]"]);
    expect(ofVersion(state, next, 1)).toHaveLength(2);
    healthy(state, next, 1);
    state.settle(state.evaluation(next, "deployment-watcher"));
    healthy(state, next, 1);
    state.settle(state.evaluation(next, "deployment-watcher"));
    expect(
      ofVersion(state, next, 1)
        .map(({ Name }) => Name)
        .sort(),
    ).toEqual(["web.g[0]", "web.g[1]", "web.g[2]"]);
    expect(latest(state).Status).toBe("successful");
  });

  test("as many as the count are blue and green: promotion swaps them at once", () => {
    const { state, next } = prepared({ count: 3, group: { Update: { MaxParallel: 3, Canary: 3, AutoPromote: true } } });
    state.settle(state.register(next));
    expect(state.liveAllocs(next)).toHaveLength(6);
    expect(latest(state).StatusDescription).toBe("Deployment is running pending automatic promotion");
    healthy(state, next, 1);
    promote(state);
    state.settle(state.evaluation(next, "deployment-watcher"));
    expect(ofVersion(state, next, 0)).toEqual([]);
    expect(ofVersion(state, next, 1)).toHaveLength(3);
    state.settle(state.evaluation(next, "deployment-watcher"));
    expect(latest(state).Status).toBe("successful");
  });

  test("go when their deployment fails, and the old version stays as it is", () => {
    const { state, next } = prepared(options);
    state.settle(state.register(next));
    state.apply("deploymentStatusUpdate", {
      update: { DeploymentID: latest(state).ID, Status: "failed", StatusDescription: "Deployment marked as failed" },
    });
    state.settle(state.evaluation(next, "deployment-watcher"));
    expect(ofVersion(state, next, 1)).toEqual([]);
    expect(ofVersion(state, next, 0)).toHaveLength(3);
    expect(state.evaluate(state.evaluation(next)).plan).toBeNull();
  });

  test("of a version that is overtaken go with it; the newest version gets its own", () => {
    const { state, next } = prepared(options);
    state.settle(state.register(next));
    const newer = makeJob({ ...options, task: { Config: { command: "/bin/third" } } });
    state.settle(state.register(newer));
    expect(ofVersion(state, newer, 1)).toEqual([]);
    expect(ofVersion(state, newer, 2)).toHaveLength(1);
    expect(ofVersion(state, newer, 0)).toHaveLength(3);
  });

  test("an old allocation that is lost beside them is replaced by its own version", () => {
    const { state, next } = prepared({ ...options, job: { Constraints: [{ Operand: "distinct_hosts" }] } }, 6);
    state.settle(state.register(next));
    const [canary] = ofVersion(state, next, 1);
    const victim = ofVersion(state, next, 0)[2] as Allocation;
    state.apply("nodeStatusUpdate", { nodeID: victim.NodeID, status: "down", nowMs: state.nowMs, evaluations: [] });
    state.settle(state.evaluation(next, "node-update"));
    const old = ofVersion(state, next, 0);
    expect(old).toHaveLength(3);
    expect(old.find(({ Name }) => Name === victim.Name)?.PreviousAllocation).toBe(victim.ID);
    expect(ofVersion(state, next, 1).map(({ ID }) => ID)).toEqual([canary?.ID]);
  });

  test("one that is lost is replaced by another canary", () => {
    const { state, next } = prepared({ ...options, job: { Constraints: [{ Operand: "distinct_hosts" }] } }, 6);
    state.settle(state.register(next));
    const [canary] = ofVersion(state, next, 1);
    state.apply("nodeStatusUpdate", {
      nodeID: canary?.NodeID as string,
      status: "down",
      nowMs: state.nowMs,
      evaluations: [],
    });
    state.settle(state.evaluation(next, "node-update"));
    const [second] = ofVersion(state, next, 1);
    expect(second).toMatchObject({ PreviousAllocation: canary?.ID, DeploymentStatus: { Canary: true } });
    expect(state.store.get("allocations", canary?.ID as string)?.ClientStatus).toBe("lost");
    expect(ofVersion(state, next, 0)).toHaveLength(3);
    expect(state.evaluate(state.evaluation(next)).plan).toBeNull();
  });
});

describe("deployments", () => {
  test("a failed one replaces nothing more, not even what failed in it", () => {
    const { state, next } = prepared({ count: 3, group: { Update: { MaxParallel: 1 } } });
    state.settle(state.register(next));
    const [fresh] = ofVersion(state, next, 1);
    state.report(fresh as Allocation, "failed", false);
    state.apply("deploymentStatusUpdate", {
      update: { DeploymentID: latest(state).ID, Status: "failed", StatusDescription: "Deployment marked as failed" },
    });
    state.nowMs += 600_000;
    expect(state.evaluate(state.evaluation(next, "deployment-watcher")).plan).toBeNull();
    expect(ofVersion(state, next, 0)).toHaveLength(2);
  });

  test("one covers all groups of the job, and is over when all are healthy", () => {
    const state = new TestState();
    state.addNode();
    const group = (Name: string, Count: number) => ({
      Name,
      Count,
      EphemeralDisk: { SizeMB: 10 },
      Tasks: [{ Name: "t", Driver: "raw_exec", Resources: { CPU: 20, MemoryMB: 16 } }],
    });
    const job = makeJob({ job: { TaskGroups: [group("a", 1), group("b", 2), group("none", 0)] } });
    state.settle(state.register(job));
    expect(Object.keys(latest(state).TaskGroups)).toEqual(["a", "b"]);
    for (const alloc of state.liveAllocs(job)) {
      expect(latest(state).Status).toBe("running");
      state.report(alloc, "running", true);
      state.settle(state.evaluation(job, "deployment-watcher"));
    }
    expect(latest(state).Status).toBe("successful");
  });
});

describe("system jobs", () => {
  test("roll out node by node under a deployment", () => {
    const { state, next } = prepared({ id: "sys", type: "system", group: { Update: { MaxParallel: 1 } } });
    expect(latest(state)).toMatchObject({
      Status: "successful",
      TaskGroups: { g: { DesiredTotal: 3, PlacedAllocs: 3 } },
    });
    state.settle(state.register(next));
    for (let replaced = 1; replaced <= 3; replaced++) {
      expect(ofVersion(state, next, 1)).toHaveLength(replaced);
      expect(ofVersion(state, next, 0)).toHaveLength(3 - replaced);
      expect(state.evaluate(state.evaluation(next)).plan).toBeNull();
      healthy(state, next, 1);
      state.settle(state.evaluation(next, "deployment-watcher"));
    }
    expect(latest(state).Status).toBe("successful");
  });

  test("try a new version on a percentage of their nodes", () => {
    const { state, next } = prepared({ id: "sys", type: "system", group: { Update: { MaxParallel: 3, Canary: 34 } } });
    state.settle(state.register(next));
    expect(ofVersion(state, next, 1).map((alloc) => alloc.DeploymentStatus?.Canary)).toEqual([true, true]);
    healthy(state, next, 1);
    expect(state.evaluate(state.evaluation(next)).plan).toBeNull();
    promote(state);
    state.settle(state.evaluation(next, "deployment-watcher"));
    expect(ofVersion(state, next, 1)).toHaveLength(3);
  });

  test("of type sysbatch run once per node and version, whatever came of it", () => {
    const state = new TestState();
    state.addNode();
    state.addNode();
    const job = makeJob({ id: "once", type: "sysbatch" });
    state.settle(state.register(job));
    const [first, second] = state.liveAllocs(job);
    state.report(first as Allocation, "complete");
    state.report(second as Allocation, "failed");
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
    state.addNode();
    state.settle(state.evaluation(job, "node-update"));
    expect(state.liveAllocs(job)).toHaveLength(1);
    state.settle(state.register(makeJob({ id: "once", type: "sysbatch", task: CHANGED })));
    expect(ofVersion(state, job, 1)).toHaveLength(3);
  });
});

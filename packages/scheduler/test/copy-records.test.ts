// What outlasts a gap between two allocations of a copy: its predecessor, and its group's approved version.
import { describe, expect, test } from "@jest/globals";
import { approvedCount, jobKey } from "@steppe/state";
import { predecessorsOf } from "@steppe/structs";
import { DisruptionBudget } from "../src/availability.js";
import { StopReason } from "../src/reconciliation/stop-reasons.js";
import { type JobOptions, makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";
import { why } from "./why.js";

const STICKY = { EphemeralDisk: { Sticky: true, SizeMB: 10 }, Update: { MaxParallel: 0 } };

describe("a replacement", () => {
  test("names all its predecessors back to the last that started, and no earlier one", () => {
    const cluster = new Cluster({ group: STICKY }, 1);
    const chain = ["b", "c", "d"].reduce(
      (ids, name) => {
        cluster.release(name);
        return [cluster.live()[0].ID, ...ids];
      },
      [cluster.live()[0].ID],
    );
    expect(predecessorsOf(cluster.live()[0])).toEqual(chain.slice(1));
    cluster.becomeHealthy();
    cluster.release("e");
    expect(predecessorsOf(cluster.live()[0])).toEqual([chain[0]]);
  });

  test("names a limited number of predecessors, and always the one that started", () => {
    const cluster = new Cluster({ group: STICKY }, 1);
    const [started] = cluster.live();
    for (let i = 0; i < 30; i++) cluster.release(`r${i}`);
    const predecessors = predecessorsOf(cluster.live()[0]);
    expect([predecessors.length, predecessors.at(-1)]).toEqual([9, started.ID]);
  });

  test("keeps the predecessor whose start is reported late", () => {
    const cluster = new Cluster({ group: STICKY }, 1);
    cluster.release("b");
    const [late] = cluster.live();
    cluster.release("c");
    cluster.report(late, "running");
    for (let i = 0; i < 30; i++) cluster.release(`r${i}`);
    expect(predecessorsOf(cluster.live()[0]).at(-1)).toBe(late.ID);
  });

  test("returns to the node that has the disk, and not to that of a predecessor that never started", () => {
    const cluster = new Cluster({ group: STICKY }, 8);
    const [first] = cluster.live();
    const TaskStates = { t: { State: "running", StartedAt: "2027-01-15T08:00:00Z" } };
    cluster.apply("allocClientUpdate", { allocs: [{ ID: first.ID, TaskStates }], evaluations: [], nowNs: 1 });
    cluster.setNodes("down", [first.NodeID]);
    expect(why(cluster, cluster.job).Notes).toContain(
      `group g: a copy waits for node ${first.NodeName} with its sticky disk, until that has been down for 30 seconds`,
    );
    cluster.nowMs += 30_000;
    cluster.evaluateJob();
    cluster.setNodes("ready", [first.NodeID]);
    expect(cluster.live()[0].NodeID).not.toBe(first.NodeID);
    cluster.release("b");
    expect(cluster.live()[0].NodeID).toBe(first.NodeID);
  });

  test.each(["service", "batch", "system"])(
    "of a %s job follows a copy that was lost while no node had room",
    (type) => {
      const cluster = new Cluster({ type, group: { EphemeralDisk: STICKY.EphemeralDisk } }, 1);
      const [first] = cluster.live();
      cluster.setNodes("down");
      expect(cluster.live()).toEqual([]);
      cluster.setNodes("ready");
      expect(cluster.live()).toMatchObject([{ PreviousAllocation: first.ID, Name: first.Name }]);
    },
  );

  test("follows a lost copy whose node has returned and reported its end", () => {
    const cluster = new Cluster({ group: STICKY }, 1);
    const [first] = cluster.live();
    cluster.setNodes("down");
    cluster.report(first, "complete");
    cluster.setNodes("ready");
    expect(cluster.live()).toMatchObject([{ PreviousAllocation: first.ID }]);
  });

  test.each([StopReason.updating, StopReason.rescheduled])("follows a copy whose plan did only this: %s", (reason) => {
    const cluster = new Cluster({ group: STICKY }, 1);
    const [{ ID }] = cluster.live();
    const allocsUpdated = [{ ID, DesiredStatus: "stop", DesiredDescription: reason }];
    const plan = { evalID: "", snapshotIndex: 0, allocsPlaced: [], deployment: null, deploymentUpdates: [] };
    cluster.apply("planApply", { plans: [{ ...plan, allocsUpdated, evaluations: [] }] });
    cluster.evaluateJob();
    expect(cluster.live()).toMatchObject([{ PreviousAllocation: ID }]);
  });

  test("follows a copy that has outlived the replacement of a cancelled move", () => {
    const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 0 } } }, 3);
    const { ID, Name, NodeID } = cluster.live()[1];
    const copies = () => cluster.live().filter((alloc) => alloc.Name === Name);
    const mark = (Migrate: boolean) => {
      const drainStrategy = Migrate ? { Deadline: 0, IgnoreSystemJobs: false } : null;
      cluster.apply("nodeDrain", { nodeID: NodeID, drainStrategy, markEligible: !Migrate, nowMs: 1, evaluations: [] });
      cluster.apply("allocDesiredTransition", { allocs: { [ID]: { Migrate, StartFirst: Migrate } }, evaluations: [] });
      cluster.evaluateJob();
    };
    mark(true);
    const [replacement] = copies().filter((alloc) => alloc.ID !== ID);
    cluster.report(replacement, "failed");
    mark(false);
    expect(copies()).toMatchObject([{ ID }]);
    cluster.setNodes("down");
    cluster.setNodes("ready");
    expect(copies()).toMatchObject([{ PreviousAllocation: ID }]);
  });

  test("follows a copy that was preempted, and keeps its reschedule attempts", () => {
    const cluster = new Cluster({ group: STICKY }, 1);
    const [{ ID }] = cluster.live();
    const RescheduleTracker = { Events: [{ RescheduleTime: 1, PrevAllocID: "a", PrevNodeID: "n", Delay: 5 }] };
    const allocsUpdated = [{ ID, DesiredStatus: "evict", RescheduleTracker }];
    const plan = { evalID: "", snapshotIndex: 0, deployment: null, deploymentUpdates: [], evaluations: [] };
    cluster.apply("planApply", { plans: [{ ...plan, allocsPlaced: [], allocsUpdated }] });
    cluster.evaluateJob();
    expect(cluster.live()).toMatchObject([{ PreviousAllocation: ID, RescheduleTracker }]);
  });

  test("follows its own copy through an outage, a lower count and a stop of the job", () => {
    const cluster = new Cluster({ count: 3, group: STICKY }, 1);
    const [first] = cluster.live();
    cluster.setNodes("down");
    cluster.scale(1);
    cluster.setNodes("ready");
    expect(cluster.live()).toMatchObject([{ PreviousAllocation: first.ID }]);
    cluster.scale(2);
    expect(cluster.live().map(({ Name }) => Name)).toEqual(["web.g[0]", "web.g[1]"]);
    const last = cluster.live().map(({ ID }) => ({ PreviousAllocation: ID }));
    cluster.setNodes("down");
    cluster.stopAndStart();
    cluster.setNodes("ready");
    expect(cluster.live()).toMatchObject(last);
  });
});

describe("a version that awaits its promotion", () => {
  const system = { type: "system", group: { Update: { MaxParallel: 3, Canary: 30 } } };

  test("of a system job stays on its canaries after all nodes were away", () => {
    const cluster = new Cluster(system, 3);
    cluster.release("b");
    cluster.becomeHealthy();
    cluster.setNodes("down");
    cluster.forgetEndedAllocations();
    cluster.evaluateJob();
    cluster.setNodes("ready");
    cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["aab", "running"]);
  });

  test("of a system job does not reach the nodes that return with no old copy left", () => {
    const cluster = new Cluster(system, 3);
    cluster.release("b");
    const away = cluster.live().flatMap(({ DeploymentStatus, NodeID }) => (DeploymentStatus?.Canary ? [] : NodeID));
    cluster.setNodes("down", away);
    cluster.forgetEndedAllocations();
    cluster.setNodes("ready", away);
    expect(cluster.releases()).toBe("aab");
  });

  test.each([
    ["system", system, "aab"],
    ["service", { count: 2, group: { Update: { MaxParallel: 1, Canary: 1 } } }, "aab"],
  ])("of a %s job gets its canaries if it is submitted while all copies are lost", (_, options, expected) => {
    const cluster = new Cluster(options, 3);
    cluster.setNodes("down");
    cluster.release("b");
    cluster.setNodes("ready");
    expect(cluster.releases()).toBe(expected);
  });

  test("gets its canaries if it is submitted while all copies are being moved", () => {
    const cluster = new Cluster({ count: 2, group: { Update: { MaxParallel: 1, Canary: 1 } } }, 3);
    const allocs = Object.fromEntries(cluster.live().map(({ ID }) => [ID, { Migrate: true }]));
    cluster.apply("allocDesiredTransition", { allocs, evaluations: [] });
    cluster.release("b");
    expect(cluster.releases()).toBe("aab");
  });

  test("lets an old copy return that its node had stopped before a restore", () => {
    const cluster = new Cluster({ count: 2, group: { Update: { MaxParallel: 1, Canary: 1 } } }, 3);
    cluster.release("b");
    cluster.report(cluster.live()[0], "complete");
    cluster.evaluateJob();
    expect(cluster.releases()).toBe("aab");
  });

  test("of a system job does not bring an old copy back again and again that fails at its start", () => {
    const cluster = new Cluster(system, 3);
    cluster.release("b");
    const { NodeID } = cluster.live().find(({ Job }) => Job.Version === 0);
    for (const expected of ["aab", "ab"]) {
      const copy = cluster.live().find((one) => one.NodeID === NodeID);
      cluster.report(copy, "failed");
      cluster.settle(cluster.evaluation(cluster.job, "deployment-watcher"));
      expect(cluster.releases()).toBe(expected);
    }
    cluster.evaluateJob();
    expect(cluster.releases()).toBe("aab");
  });

  test("of a system job takes the nodes of earlier canaries for its own", () => {
    const cluster = new Cluster(system, 3);
    for (const name of "bcdefg") {
      cluster.release(name);
      cluster.becomeHealthy();
      expect(cluster.releases()).toBe(`aa${name}`);
    }
  });

  test("of a system job takes no further copy down while a node that has returned lacks its own", () => {
    const cluster = new Cluster({ type: "system", group: { Update: { MaxParallel: 1, Canary: 30 } } }, 4);
    cluster.release("b");
    const away = [cluster.live().find(({ Job }) => Job.Version === 0).NodeID];
    cluster.setNodes("down", away);
    cluster.becomeHealthy();
    cluster.setNodes("ready", away);
    expect(cluster.releases()).toBe("aaab");
    cluster.becomeHealthy();
    expect(cluster.releases()).toBe("aabb");
  });

  test("of a system job reaches no further node through a change that needs no new allocation", () => {
    const cluster = new Cluster(system, 3);
    cluster.release("b");
    cluster.becomeHealthy();
    cluster.release("b", { ...system, task: { KillSignal: "SIGHUP" } });
    cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["aab", "running"]);
  });

  test("finds the approved version after more releases than the history keeps", () => {
    const cluster = new Cluster(system, 3);
    cluster.apply("jobStability", { namespace: "default", jobID: "web", version: 0, stable: false });
    cluster.setNodes("down");
    cluster.forgetEndedAllocations();
    for (const name of "bcdefghijk") cluster.release(name);
    cluster.setNodes("ready");
    expect(cluster.releases()).toBe("aak");
  });
});

test("a system job's release goes on when a node that has returned has no room for its copy", () => {
  const cluster = new Cluster({ type: "system", group: { Update: { MaxParallel: 1 } } }, 3);
  const [away] = cluster.nodeIDs;
  cluster.setNodes("down", [away]);
  const node = cluster.store.get("nodes", away);
  const ReservedResources = { ...node.ReservedResources, Memory: node.NodeResources.Memory };
  const full = { ...node, ReservedResources, Status: "ready" };
  cluster.apply("nodeRegister", { node: full, nowMs: cluster.nowMs, evaluations: [] });
  cluster.release("b");
  expect(cluster.releases()).toBe("ab");
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("bb");
});

test("a system job's release counts a copy that a cancelled drain still replaces", () => {
  const cluster = new Cluster({ type: "system", group: { Update: { MaxParallel: 1 } } }, 3);
  const allocs = { [cluster.live()[0].ID]: { Migrate: true } };
  cluster.apply("allocDesiredTransition", { allocs, evaluations: [] });
  cluster.release("b");
  expect(cluster.releases()).toBe("aab");
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("abb");
});

test.each([
  ["without storage returns to the approved version", [], "a"],
  ["with storage keeps the version that has opened its data", ["/srv/db:/data"], "b"],
])("while a release waits, the replacement of an unhealthy Compose service %s", (_, volumes, release) => {
  const job = { Meta: { compose_project: "web" } };
  const options = { job, group: { Update: { MaxParallel: 1 } }, task: { Config: { volumes } } };
  const cluster = new Cluster(options, 2);
  cluster.release("b");
  cluster.report(cluster.live()[0], "running", false);
  cluster.setDeployment("failed");
  cluster.release("c", { ...options, job: { ...job, DependsOn: [{ Job: "db", Condition: "healthy" }] } });
  cluster.setNodes("down", [cluster.live()[0].NodeID]);
  expect(cluster.releases()).toBe(release);
});

describe("the approved count", () => {
  const canary = (count: number) => ({ count, group: { Update: { MaxParallel: 1, Canary: 1 } } });
  const waiting = (count: number) => ({ ...canary(count), job: { DependsOn: [{ Job: "db", Condition: "healthy" }] } });

  test.each([
    ["stays while a higher one awaits a promotion", [canary(5), canary(6)], 3],
    ["stays while a lower one awaits a promotion", [canary(2), canary(1)], 3],
    ["falls during a wait, and does not rise again without a promotion", [waiting(2), canary(3)], 2],
    ["rises when the old version fills the group during a wait", [waiting(5)], 5],
    ["outlasts the version that has waited", [waiting(5), canary(7)], 5],
  ])("%s", (_, releases, count) => {
    const cluster = new Cluster(canary(3), 3);
    for (const [i, options] of releases.entries()) cluster.release(`b${i}`, options);
    expect(cluster.live().filter(({ Job }) => Job.Version === 0)).toHaveLength(count);
    cluster.report(cluster.live()[0], "failed");
    const job = cluster.store.get("jobs", jobKey("default", "web"));
    const wanted = { approvedCount: approvedCount(cluster.store, job, "g") };
    for (const alloc of cluster.live()) cluster.report(alloc, "running", true);
    expect([wanted.approvedCount, new DisruptionBudget(job, "g", cluster.live(), wanted).unavailable]).toEqual([
      count,
      1,
    ]);
  });
});

describe("a version whose deployment has failed", () => {
  const rolling = { count: 3, group: { Update: { MaxParallel: 1 } } };

  function failedAtFirstCopy(options: JobOptions = rolling): Cluster {
    const cluster = new Cluster(options, 3);
    cluster.release("b");
    const broken = cluster.live().find(({ Job }) => Job.Version === 1);
    cluster.report(broken, "running", false);
    cluster.setDeployment("failed");
    return cluster;
  }

  test("is what a lower count stops, and is not rolled out further", () => {
    const cluster = failedAtFirstCopy();
    const serving = cluster.live()[1];
    expect(cluster.scale(1)).toMatchObject({ earlierVersion: 0 });
    cluster.becomeHealthy();
    expect(cluster.live().map(({ ID }) => ID)).toEqual([serving.ID]);
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["a", "successful"]);
  });

  test("does not lend its scaling limits to the approved version", () => {
    const limited = (Max: number) => ({ ...rolling, group: { ...rolling.group, Scaling: { Min: 1, Max } } });
    const cluster = new Cluster(limited(4), 3);
    cluster.release("b", limited(9));
    cluster.setDeployment("failed");
    expect(() => cluster.scale(5)).toThrow("version 0 is scaled, which allows a count from 1 to 4");
    expect(cluster.scale(4)).toMatchObject({ earlierVersion: 0 });
  });

  test("is not what a count runs when the old copies were preempted", () => {
    const cluster = failedAtFirstCopy();
    const old = cluster.live().filter(({ Job }) => Job.Version === 0);
    const allocsUpdated = old.map(({ ID }) => ({ ID, DesiredStatus: "evict" }));
    const plan = { evalID: "", snapshotIndex: 0, allocsPlaced: [], deployment: null, deploymentUpdates: [] };
    cluster.apply("planApply", { plans: [{ ...plan, allocsUpdated, evaluations: [] }] });
    expect(cluster.scale(4)).toMatchObject({ earlierVersion: 0 });
  });

  test("is not what a count runs while the old copies wait to be rescheduled", () => {
    const cluster = failedAtFirstCopy();
    for (const old of cluster.live().filter(({ Job }) => Job.Version === 0)) cluster.report(old, "failed");
    expect(cluster.scale(4)).toMatchObject({ earlierVersion: 0 });
  });

  test("is not what a higher count adds", () => {
    const cluster = failedAtFirstCopy({ count: 2, group: { Update: { MaxParallel: 1, Canary: 1 } } });
    cluster.scale(4);
    expect(cluster.releases()).toBe("aaaa");
  });

  test("is not what a count runs after the old copies were updated in place by an unfinished deployment", () => {
    const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 1, Canary: 1 } } }, 3);
    cluster.scale(4);
    cluster.release("b");
    cluster.setDeployment("failed");
    expect(cluster.scale(5)).toMatchObject({ earlierVersion: 0 });
    expect(cluster.releases()).toBe("aaaaa");
  });

  test("is not what a start runs after a superseded deployment has changed the old copies' tasks in place", () => {
    const options = { count: 3, group: { Update: { MaxParallel: 1, Canary: 1 } } };
    const cluster = new Cluster(options, 3);
    cluster.release("a", { ...options, task: { KillSignal: "SIGHUP" } });
    cluster.release("b");
    cluster.setDeployment("failed");
    cluster.stopAndStart();
    expect(cluster.releases()).toBe("aaa");
  });

  test("is not what a start after a stop runs, but can be run again on request", () => {
    const cluster = failedAtFirstCopy();
    expect(cluster.stopAndStart().StatusDescription).toBe(
      "version 1 did not pass its deployment, so a start runs version 0",
    );
    expect(cluster.releases()).toBe("aaa");
    cluster.becomeHealthy();
    cluster.release("b");
    expect(cluster.releases()).toBe("aab");
  });

  test("stays after a stop if it has replaced the only copy, whose data the old version may not read", () => {
    const cluster = failedAtFirstCopy({ group: { ...STICKY, ...rolling.group }, count: 1 });
    cluster.stopAndStart();
    expect(cluster.releases()).toBe("b");
  });

  test("is not multiplied by a higher count if its only copy has no storage", () => {
    const cluster = failedAtFirstCopy({ ...rolling, count: 1 });
    cluster.scale(3);
    cluster.becomeHealthy();
    expect(cluster.releases()).toBe("aaa");
  });

  test("stays in a group that has passed its part", () => {
    const withDatabase = (release: string): JobOptions => {
      const [group] = makeJob({ ...rolling, count: 2, task: { Env: { RELEASE: release } } }).TaskGroups;
      return { job: { TaskGroups: [group, { ...group, Name: "db", Count: 1 }] } };
    };
    const cluster = new Cluster(withDatabase("a"), 3);
    cluster.release("b", withDatabase("b"));
    for (const alloc of cluster.live().filter(({ Job }) => Job.Version === 1))
      cluster.report(alloc, "running", alloc.TaskGroup === "db");
    cluster.setDeployment("failed");
    cluster.stopAndStart();
    expect(cluster.releases()).toBe("aab");
  });

  test("of a system job does not reach a node that joins", () => {
    const cluster = failedAtFirstCopy({ type: "system", group: { Update: { MaxParallel: 1 } } });
    cluster.addNode();
    cluster.evaluateJob();
    expect(cluster.releases()).toBe("aaab");
  });

  test("does not return in the place of its lost copy while a later version has canaries", () => {
    const cluster = failedAtFirstCopy();
    const [broken] = cluster.live();
    cluster.release("c", { count: 3, group: { Update: { MaxParallel: 1, Canary: 1 } } });
    cluster.setNodes("down", [broken.NodeID]);
    expect(cluster.releases()).toBe("aaac");
  });

  test("is copied by a stop while a server of an older release is a member", () => {
    const cluster = failedAtFirstCopy();
    cluster.logVersion = 7;
    cluster.stopAndStart();
    expect(cluster.releases()).toBe("bbb");
  });
});

test("an old copy that is lost while a deployment is paused returns in its own version", () => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 1 } } }, 3);
  cluster.release("b");
  cluster.setDeployment("paused");
  cluster.setNodes("down", [cluster.live()[2].NodeID]);
  expect(cluster.releases()).toBe("aab");
});

test.each([
  ["stops first a copy that is down", {}, "web.g[1]"],
  ["keeps the lowest index of copies with their own disks", STICKY, "web.g[0]"],
])("a lower count %s", (_, group, kept) => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 0 }, ...group } }, 3);
  cluster.report(cluster.live()[0], "running", false);
  cluster.scale(1);
  expect(cluster.live().map(({ Name }) => Name)).toEqual([kept]);
  cluster.setNodes("down");
  cluster.setNodes("ready");
  expect(cluster.live()).toMatchObject([{ Name: kept, PreviousAllocation: expect.any(String) }]);
});

test.each([
  ["keeps both allocations of a copy whose old one serves", true, ["web.g[0]", "web.g[1]", "web.g[1]"]],
  ["stops both allocations of a copy that is down", false, ["web.g[0]", "web.g[2]"]],
])("a lower count during a move with start_first %s", (_, isHealthy, names) => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 0 } } }, 3);
  const old = cluster.live()[1];
  const allocs = { [old.ID]: { Migrate: true, StartFirst: true } };
  cluster.apply("allocDesiredTransition", { allocs, evaluations: [] });
  cluster.evaluateJob();
  const TaskStates = { t: { State: "running", Health: isHealthy ? "healthy" : "unhealthy" } };
  cluster.apply("allocClientUpdate", {
    allocs: [{ ID: old.ID, ClientStatus: "running", TaskStates }],
    evaluations: [],
    nowNs: 0,
  });
  cluster.scale(2);
  expect(cluster.live().map(({ Name }) => Name)).toEqual(names);
});

test("a system job gives up the failed copy of a node that was deleted", () => {
  const cluster = new Cluster({ count: 1, job: { Type: "system" } }, 2);
  const [failed] = cluster.live();
  cluster.report(failed, "failed");
  cluster.apply("nodeDelete", { nodeIDs: [failed.NodeID], evaluations: [] });
  cluster.evaluateJob();
  expect(cluster.store.get("allocations", failed.ID)).toMatchObject({ DesiredStatus: "stop", ClientStatus: "failed" });
});

// A version that has not proven itself must not reach all copies by a way around its deployment.
import { describe, expect, test } from "@jest/globals";
import { makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";

test.each([
  ["no new copy is healthy", false, "aaa"],
  ["its new copies become healthy", true, "bbb"],
])("a stop and a start during a rolling update in which %s", (_, isHealthy, releases) => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 1 } } }, 3);
  cluster.release("b");
  if (isHealthy) cluster.becomeHealthy();
  cluster.stopAndStart();
  expect(cluster.releases()).toBe(releases);
});

test("a group that returns to its old version gets that version's meta of the job", () => {
  const [group] = makeJob({ group: { Update: { MaxParallel: 1, Canary: 1 } } }).TaskGroups;
  const TaskGroups = [group, { ...group, Name: "w", Update: { ...group.Update, Canary: 0 } }];
  const [old, next] = [
    { v: "1", removed: "x" },
    { v: "2", added: "y" },
  ];
  const cluster = new Cluster({ job: { TaskGroups, Meta: old } }, 3);
  cluster.release("b", { job: { TaskGroups, Meta: next } });
  cluster.becomeHealthy();
  cluster.setDeployment("failed");
  const job = cluster.stopAndStart();
  expect(job.TaskGroups.map(({ Meta }) => ({ ...job.Meta, ...Meta }))).toEqual([old, next]);
});

test.each([
  ["gets a canary", 1, { Command: "wrong" }, [0, 0, 1]],
  ["is updated in place if only its interval differs", 1, { Interval: 5e9 }, [1, 1]],
  ["is updated in place without canaries", 0, { Command: "wrong" }, [1, 1]],
])("a changed check %s", (_, Canary, change, versions) => {
  const withCheck = (fields: object) => {
    const check = { Name: "c", Type: "script", Command: "right", Interval: 1e9, Timeout: 1e9, ...fields };
    return {
      count: 2,
      group: { Update: { MaxParallel: 1, Canary } },
      task: { Services: [{ Name: "s", Checks: [check] }] },
    };
  };
  const cluster = new Cluster(withCheck({}), 0);
  cluster.addNode({
    Attributes: { "kernel.name": "linux", "consul.version": "1.20.0", "nomad.service_discovery": "true" },
  });
  cluster.evaluateJob();
  cluster.becomeHealthy();
  cluster.release("a", withCheck(change));
  expect(
    cluster
      .live()
      .map(({ Job }) => Job.Version)
      .sort(),
  ).toEqual(versions);
});

const CANARY = { Update: { MaxParallel: 1, Canary: 1 } };

describe("a release with canaries and a lower count", () => {
  function released() {
    const cluster = new Cluster({ count: 3, group: CANARY }, 3);
    cluster.release("b", { count: 1, group: CANARY });
    cluster.becomeHealthy();
    return cluster;
  }

  test("lowers it at the promotion", () => {
    const cluster = released();
    expect(cluster.releases()).toBe("aaab");
    cluster.promote();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["b", "successful"]);
  });

  test.each([
    ["stops a surplus copy whose room its canary needs, until it is rejected", {}, "aab"],
    ["stops none for a canary that fits nowhere", { cpu: 100_000 }, "aaa"],
  ])("%s", (_, size, releases) => {
    const group = { ...CANARY, Constraints: [{ Operand: "distinct_hosts" }] };
    const cluster = new Cluster({ count: 3, group }, 3);
    cluster.release("b", { count: 1, group, ...size });
    cluster.becomeHealthy();
    expect(cluster.releases()).toBe(releases);
    cluster.setDeployment("failed");
    expect(cluster.releases()).toBe("aaa");
  });

  test("stops none for a lost canary while it is paused", () => {
    const group = { ...CANARY, Constraints: [{ Operand: "distinct_hosts" }] };
    const cluster = new Cluster({ count: 3, group }, 4);
    cluster.release("b", { count: 1, group });
    cluster.becomeHealthy();
    cluster.setDeployment("paused");
    cluster.setNodes("down", [cluster.live().find(({ Job }) => Job.Version === 1).NodeID]);
    expect(cluster.releases()).toBe("aaa");
    cluster.setDeployment("running");
    expect(cluster.releases()).toBe("aab");
  });

  test("leaves all old copies when it is rejected, also through an outage", () => {
    const cluster = released();
    cluster.setDeployment("failed");
    cluster.setNodes("down");
    cluster.setNodes("ready");
    expect(cluster.releases()).toBe("aaa");
  });
});

test("a lower count after a rejection keeps the copy that needs no replacement", () => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 1 } } }, 3);
  cluster.release("b");
  const [rejected, old] = cluster.live();
  cluster.report(rejected, "running", true);
  cluster.setDeployment("failed");
  cluster.scale(1);
  expect(cluster.live()).toMatchObject([{ ID: old.ID }]);
});

// A second added group with the same tasks leaves open which of the two has the new name.
describe.each([
  ["renamed", undefined],
  ["split", "i"],
])("a %s group with canaries", (_, idleGroup) => {
  const options = { count: 2, group: { ...CANARY, Name: "h" }, idleGroup };
  function renamed() {
    const cluster = new Cluster({ count: 2, group: CANARY }, 3);
    cluster.release("b", options);
    cluster.becomeHealthy();
    return cluster;
  }

  test("needs its promotion, and then replaces the old copies", () => {
    const cluster = renamed();
    expect(cluster.releases()).toBe("aab");
    cluster.promote();
    // The copy of a renamed group stops before its replacement starts, as in any update.
    expect(cluster.releases()).toBe(idleGroup ? "abb" : "bb");
    cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["bb", "successful"]);
  });

  test("stops no old copy for room that its new copies cannot use", () => {
    const cluster = new Cluster({ count: 3, group: CANARY }, 3);
    const Constraints = [
      { Operand: "distinct_hosts" },
      { LTarget: "${node.unique.id}", Operand: "=", RTarget: cluster.addNode().ID },
    ];
    cluster.release("b", { ...options, count: 3, group: { ...options.group, Constraints } });
    cluster.becomeHealthy();
    cluster.promote();
    expect(cluster.releases()).toBe("aab");
  });

  test("stops max_parallel old copies at a time for their room", () => {
    const job = { Constraints: [{ Operand: "distinct_hosts" }] };
    const cluster = new Cluster({ count: 2, group: CANARY, job }, 3);
    cluster.release("b", { ...options, count: 3, job });
    cluster.becomeHealthy();
    cluster.promote();
    cluster.evaluateJob();
    expect(cluster.releases()).toBe("abb");
    cluster.becomeHealthy();
    expect(cluster.releases()).toBe("bbb");
  });

  test("needs it in a further release too", () => {
    const cluster = renamed();
    cluster.release("c", options);
    cluster.becomeHealthy();
    expect(cluster.releases()).toBe("aac");
  });

  test("keeps its old name and copies after a rejection, through an outage and a stop", () => {
    const cluster = renamed();
    cluster.setDeployment("failed");
    cluster.setNodes("down");
    cluster.setNodes("ready");
    expect(cluster.releases()).toBe("aa");
    expect(() => cluster.scale(3, "h")).toThrow("revert the job");
    expect(cluster.stopAndStart().TaskGroups.map(({ Name }) => Name)).toEqual(idleGroup ? [idleGroup, "g"] : ["g"]);
    expect(cluster.releases()).toBe("aa");
  });
});

describe("a group that is split without canaries", () => {
  const Update = { MaxParallel: 1 };
  const split = (count: number) => ({ count, group: { Update, Name: "h" }, idleGroup: "i" });

  test("serves through a failed release and the next one, until the new copies do", () => {
    const cluster = new Cluster({ count: 2, group: { Update } }, 3);
    cluster.release("b", split(2));
    expect(cluster.releases()).toBe("aabb");
    cluster.setDeployment("failed");
    cluster.release("c", split(2));
    expect(cluster.releases()).toMatch(/^aa/);
    for (let round = 0; round < 3; round++) cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["cc", "successful"]);
  });

  test("stops first if it is a singleton", () => {
    const cluster = new Cluster({ count: 1, group: { Update } }, 3);
    cluster.release("b", split(1));
    expect(cluster.releases()).toBe("b");
  });
});

test("the rejected canaries of a system job give way to the old version, max_parallel at a time", () => {
  const cluster = new Cluster({ type: "system", group: { Update: { MaxParallel: 1, Canary: 60 } } }, 3);
  cluster.release("b");
  cluster.becomeHealthy();
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("abb");
  cluster.setDeployment("failed");
  cluster.evaluateJob();
  expect(cluster.releases()).toBe("aab");
  expect(
    [...cluster.store.scan("evaluations")].filter(({ WaitUntil }) => Date.parse(WaitUntil) > cluster.nowMs),
  ).toHaveLength(1);
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("aaa");
});

describe.each(["service", "system"])("a revert of a %s job with canaries", (type) => {
  const options = { type, count: type === "system" ? 1 : 3, group: CANARY };
  const finish = (cluster: Cluster) => {
    for (let step = 0; step < 3; step++) cluster.becomeHealthy();
    return cluster.deployment().Status;
  };
  function promoted() {
    const cluster = new Cluster(options, 3);
    cluster.release("b");
    cluster.becomeHealthy();
    cluster.promote();
    return cluster;
  }

  test("needs no promotion after a release that has failed", () => {
    const cluster = promoted();
    cluster.setDeployment("failed");
    cluster.release("a");
    expect(cluster.releases()).toBe("aab");
    expect([finish(cluster), cluster.releases()]).toEqual(["successful", "aaa"]);
  });

  test("needs none after a stopped job has been started with a release that fails", () => {
    const cluster = new Cluster(options, 3);
    cluster.settle(cluster.register({ ...cluster.job, Stop: true }));
    for (const alloc of cluster.allocs(cluster.job)) cluster.report(alloc, "complete");
    cluster.release("b");
    cluster.setDeployment("failed");
    cluster.release("a");
    expect([finish(cluster), cluster.releases()]).toEqual(["successful", "aaa"]);
  });

  test("needs none after a promoted release was superseded by one that fails", () => {
    const cluster = promoted();
    cluster.release("c", { ...options, group: { Update: { MaxParallel: 3 } } });
    cluster.setDeployment("failed");
    cluster.release("a");
    expect([finish(cluster), cluster.releases()]).toEqual(["successful", "aaa"]);
  });

  test("needs one after a release without a deployment", () => {
    const cluster = new Cluster(options, 3);
    cluster.release("b", { ...options, group: { Update: { MaxParallel: 0 } } });
    cluster.becomeHealthy();
    cluster.release("a");
    expect(finish(cluster)).toBe("running");
  });

  test("needs one after a release that has succeeded", () => {
    const cluster = promoted();
    finish(cluster);
    cluster.release("a");
    expect(finish(cluster)).toBe("running");
  });

  test.each([
    ["with other constraints", { ...CANARY, Constraints: [{ Operand: "distinct_hosts" }] }],
    ["that promote themselves", { Update: { ...CANARY.Update, AutoPromote: true } }],
  ])("has canaries %s", (_, group) => {
    const cluster = promoted();
    cluster.setDeployment("failed");
    cluster.release("a", { ...options, group });
    expect(cluster.deployment().TaskGroups.g.DesiredCanaries).toBe(1);
  });
});

test.each(["failed", "paused"])("a rejected copy's replacement needs no update after a revert that is %s", (status) => {
  const ReschedulePolicy = { Unlimited: true, Attempts: 0, Delay: 5e9, DelayFunction: "constant" };
  const cluster = new Cluster({ count: 2, group: { Update: { MaxParallel: 2 }, ReschedulePolicy } }, 3);
  cluster.release("b");
  cluster.setDeployment("failed");
  cluster.release("a", { count: 2, group: { Update: { MaxParallel: 1 }, ReschedulePolicy } });
  cluster.setDeployment(status);
  cluster.report(
    cluster.live().find(({ Job }) => Job.Version === 1),
    "failed",
    false,
  );
  cluster.nowMs += 10_000;
  cluster.evaluateJob();
  expect(cluster.live().map(({ Job }) => Job.Version)).toEqual([2, 2]);
});

test("a lower count without canaries outlasts its failed release, until a revert", () => {
  const group = { Update: { MaxParallel: 1 } };
  const cluster = new Cluster({ count: 4, group }, 3);
  cluster.release("b", { count: 2, group });
  cluster.setDeployment("failed");
  expect(cluster.releases()).toBe("ab");
  cluster.release("a");
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("aaaa");
});

describe("a system job whose nodes are all away", () => {
  const job = { Type: "system" };

  test("does not complete a deployment that had no healthy copy", () => {
    const cluster = new Cluster({ count: 1, job, group: { Update: { MaxParallel: 2 } } }, 2);
    cluster.release("b");
    cluster.setNodes("down");
    expect(cluster.deployment().Status).toBe("running");
    cluster.setNodes("ready");
    cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["bb", "successful"]);
  });

  test("does not skip its canaries by a stop and a start", () => {
    const cluster = new Cluster({ count: 1, job, group: CANARY }, 2);
    cluster.setNodes("down");
    cluster.release("b");
    cluster.stopAndStart();
    cluster.setNodes("ready");
    expect(cluster.releases()).toBe("aa");
  });
});

test("a release that begins while the only copy is disconnected needs its promotion, and then succeeds", () => {
  const cluster = new Cluster({ count: 1, group: { ...CANARY, Disconnect: { LostAfter: 3600e9, Replace: false } } }, 1);
  const [old] = cluster.live();
  cluster.setNodes("disconnected");
  cluster.release("b");
  expect(cluster.deployment().TaskGroups.g.DesiredCanaries).toBe(1);
  cluster.setNodes("ready");
  cluster.report(old, "running");
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("ab");
  cluster.promote();
  expect([cluster.releases(), cluster.deployment().Status]).toEqual(["b", "successful"]);
});

test("a new count does not spread a rejected release whose only copy has become healthy afterwards", () => {
  const group = { Update: { MaxParallel: 1 }, EphemeralDisk: { Sticky: true, SizeMB: 10 } };
  const cluster = new Cluster({ count: 2, group }, 2);
  cluster.release("b", { count: 1, group });
  cluster.setDeployment("failed");
  cluster.report(cluster.live()[0], "running", true);
  cluster.scale(2);
  cluster.becomeHealthy();
  expect(cluster.releases()).toBe("aa");
});

test("a stop and a start do not promote a system job's canary that has replaced the last old copy", () => {
  const cluster = new Cluster({ type: "system", count: 1, group: CANARY }, 1);
  cluster.release("b");
  cluster.forgetEndedAllocations();
  expect(cluster.releases()).toBe("b");
  cluster.stopAndStart();
  expect(cluster.releases()).toBe("a");
});

describe("a group whose task moves into another group with canaries", () => {
  function merged() {
    const cluster = new Cluster({ count: 1, group: CANARY }, 3);
    const run = (RELEASE, groups) => {
      const job = makeJob({ count: 1, group: CANARY, task: { Env: { RELEASE } } });
      const [group] = job.TaskGroups;
      const tasks = (names) => names.map((Name) => ({ ...group.Tasks[0], Name }));
      const TaskGroups = Object.entries(groups).map(([Name, names]) => ({ ...group, Name, Tasks: tasks(names) }));
      cluster.settle(cluster.register({ ...job, TaskGroups }));
      cluster.becomeHealthy();
    };
    const own = cluster.job.TaskGroups[0].Tasks[0].Name;
    run("a", { g: [own], h: ["db"] });
    run("b", { g: [own, "db"] });
    expect(cluster.releases()).toBe("aab");
    return cluster;
  }

  test("runs until the promotion", () => {
    const cluster = merged();
    cluster.promote();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["b", "successful"]);
  });

  test("stays if the release is rejected, also through a stop and a start", () => {
    const cluster = merged();
    cluster.setDeployment("failed");
    expect(cluster.releases()).toBe("aa");
    expect(cluster.stopAndStart().TaskGroups).toMatchObject([{ Name: "g" }, { Name: "h" }]);
  });
});

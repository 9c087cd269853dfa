// A copy keeps its sticky disk through stops, counts and canaries, and its group keeps serving meanwhile.
import { describe, expect, test } from "@jest/globals";
import { Cluster } from "./released-job.js";

const EphemeralDisk = { Sticky: true, SizeMB: 10 };
const successorsOf = (cluster: Cluster) =>
  cluster.live().map(({ ID, NodeID }) => expect.objectContaining({ PreviousAllocation: ID, NodeID }));

describe.each(["service", "system"])("each copy of a %s job gets its disk again", (type) => {
  const count = type === "system" ? 1 : 2;
  const options = { type, count, group: { EphemeralDisk, Update: { MaxParallel: 1 } } };

  test("after a stop and a start", () => {
    const cluster = new Cluster(options, 5);
    const successors = successorsOf(cluster);
    cluster.stopAndStart();
    expect(cluster.live()).toEqual(expect.arrayContaining(successors));
  });

  test("after a count of 0", () => {
    const cluster = new Cluster(options, 5);
    const successors = successorsOf(cluster);
    cluster.scale(0);
    cluster.scale(count);
    expect(cluster.live()).toEqual(expect.arrayContaining(successors));
  });
});

describe("after a promotion", () => {
  const group = { EphemeralDisk, Update: { MaxParallel: 1, Canary: 1 } };

  test("each copy is replaced with its own disk, and the canary serves until then", () => {
    const cluster = new Cluster({ count: 2, group }, 3);
    const successors = successorsOf(cluster);
    cluster.release("b");
    cluster.becomeHealthy();
    cluster.promote();
    expect(cluster.releases()).toBe("abb");
    cluster.becomeHealthy();
    expect([cluster.releases(), cluster.deployment().Status]).toEqual(["bbb", "running"]);
    cluster.becomeHealthy();
    expect(cluster.live()).toEqual(successors);
    expect(cluster.deployment()).toMatchObject({ Status: "successful", TaskGroups: { g: { HealthyAllocs: 2 } } });
  });

  test("the canary stops when a copy fails with its disk, and the revert needs no canary", () => {
    const cluster = new Cluster({ group }, 3);
    cluster.release("b");
    cluster.becomeHealthy();
    cluster.promote();
    const [, copy] = cluster.live();
    cluster.report(copy, "running", false);
    cluster.evaluateJob();
    expect(cluster.live()).toMatchObject([{ ID: copy.ID }]);
    cluster.setDeployment("failed");
    cluster.release("a");
    expect(cluster.live()).toMatchObject([{ PreviousAllocation: copy.ID }]);
  });

  test("the canary makes room for a copy that has no other", () => {
    const apart = { ...group, Constraints: [{ Operand: "distinct_hosts" }] };
    const cluster = new Cluster({ count: 1, group: apart }, 2);
    cluster.release("b", { count: 2, group: apart });
    cluster.becomeHealthy();
    cluster.promote();
    expect(cluster.live().map(({ Name }) => Name)).toEqual(["web.g[0]", "web.g[1]"]);
  });
});

test("a lower count keeps a copy that serves until the lowest index does", () => {
  const cluster = new Cluster({ count: 3, group: { EphemeralDisk, Update: { MaxParallel: 1 } } }, 3);
  cluster.release("b");
  const [broken, serving] = cluster.live();
  cluster.report(broken, "running", false);
  cluster.setDeployment("failed");
  cluster.scale(1);
  cluster.evaluateJob();
  expect(cluster.live()).toMatchObject([{ PreviousAllocation: broken.ID }, { ID: serving.ID }]);
  cluster.becomeHealthy();
  expect(cluster.live()).toMatchObject([{ PreviousAllocation: broken.ID }]);
  expect(cluster.deployment().Status).toBe("successful");
});

test("a copy that stands in does not take the place of a lower index that is rescheduled", () => {
  const ReschedulePolicy = { Unlimited: true, Delay: 5e9, DelayFunction: "constant" };
  const group = { EphemeralDisk, ReschedulePolicy, Update: { MaxParallel: 1 } };
  const cluster = new Cluster({ count: 2, group }, 3);
  cluster.release("b", { count: 1, group });
  const [broken, serving] = cluster.live();
  cluster.report(broken, "failed");
  cluster.nowMs += 60_000;
  cluster.evaluateJob();
  expect(cluster.live()).toMatchObject([{ PreviousAllocation: broken.ID }, { ID: serving.ID }]);
});

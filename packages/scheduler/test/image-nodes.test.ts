// Where the copies of a job go whose image only some nodes have.
import { expect, jest, test } from "@jest/globals";
import { runToCompletion } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import { errors } from "../../drivers/src/contract/errors.js";
import { planRebalance } from "../src/index.js";
import { makeJob, TestState } from "./fixtures.js";

const ReschedulePolicy = { Unlimited: true, Attempts: 0, Delay: 5e9, DelayFunction: "constant" };

class Cluster extends TestState {
  readonly nodeIDs = Array.from({ length: 6 }, () => this.addNode().ID);
  job = makeJob();

  /** Returns the copies of the new version. With `nodeID`, they prefer that node. */
  release(image: string, count: number, nodeID?: string): Allocation[] {
    const Affinities = nodeID ? [{ LTarget: "${node.unique.id}", Operand: "=", RTarget: nodeID, Weight: 100 }] : [];
    const group = { Affinities, ReschedulePolicy, Update: { MaxParallel: 0 } };
    this.job = makeJob({ count, group, task: { Config: { command: "/bin/true", image } } });
    this.settle(this.register(this.job));
    return this.liveAllocs(this.job);
  }

  /** Without an error, the task has started. */
  reportStart({ ID }: Allocation, error?: Error): void {
    const Events = error ? [{ Type: "Driver Failure", DriverError: error.message }] : [];
    const t = { State: error ? "dead" : "running", Events, StartedAt: error ? null : "2027-01-15T08:00:00Z" };
    const allocs = [{ ID, ClientStatus: error ? "failed" : "running", TaskStates: { t } }];
    this.apply("allocClientUpdate", { allocs, evaluations: [], nowNs: this.nowMs * 1e6 });
  }

  reschedule(): Allocation[] {
    this.nowMs += 10_000;
    this.settle(this.evaluation(this.job, "alloc-failure"));
    return this.liveAllocs(this.job);
  }
}

const nodesOf = (allocs: Allocation[]) => allocs.map(({ NodeID }) => NodeID).sort();

/** Runs the image on the first node, and then another one on the second. */
function afterTwoReleases(image: string): Cluster {
  const cluster = new Cluster();
  for (const [at, name] of [image, "app:2"].entries())
    cluster.reportStart(cluster.release(name, 1, cluster.nodeIDs[at])[0]);
  return cluster;
}

test("a job that returns to an earlier image returns to that image's node, and spreads its additional copies", () => {
  const cluster = afterTwoReleases("app:1");
  const [first, , third] = cluster.nodeIDs;
  expect(nodesOf(cluster.release("app:1", 2, third))).toEqual([first, third].sort());
});

test("it takes another node if that one is down", () => {
  const cluster = afterTwoReleases("app:1");
  const [nodeID, , third] = cluster.nodeIDs;
  cluster.apply("nodeStatusUpdate", { nodeID, status: "down", nowMs: cluster.nowMs, evaluations: [] });
  expect(nodesOf(cluster.release("app:1", 1, third))).toEqual([third]);
});

test.each([
  errors.imageFailed({ image: "app:1", reason: "denied" }),
  errors.noRoomForImage({ image: "app:1", reason: "the disk is full" }),
])("a copy is rescheduled to a node that has the image after: $message", (error) => {
  const cluster = new Cluster();
  const [first, , third] = cluster.nodeIDs;
  cluster.reportStart(cluster.release("app:1", 1, first)[0]);
  cluster.reportStart(
    cluster.release("app:1", 2, third).find(({ NodeID }) => NodeID === third),
    error,
  );
  expect(nodesOf(cluster.reschedule())).toEqual([first, first]);
  // The pull may work by now.
  const view = cluster.store.snapshotView();
  const { Moves } = runToCompletion(planRebalance(view, view.scan("jobs"), cluster.random));
  expect(Moves.map(({ NodeID }) => NodeID)).toContain(third);
});

test("the groups of a job share one look at the images of its allocations", () => {
  const cluster = new Cluster();
  const release = (image: string) => {
    const [group] = makeJob({ count: 5, cpu: 10, group: { Update: { MaxParallel: 0 } } }).TaskGroups;
    const Tasks = [{ ...group.Tasks[0], Config: { command: "/bin/true", image } }];
    const TaskGroups = [..."abcdefgh"].map((Name) => ({ ...group, Name, Tasks }));
    return cluster.register(makeJob({ job: { TaskGroups } }));
  };
  for (const image of ["app:1", "app:2"]) {
    cluster.settle(release(image));
    for (const alloc of cluster.liveAllocs(cluster.job)) cluster.reportStart(alloc);
  }
  const evaluation = release("app:1");
  const stringify = jest.spyOn(JSON, "stringify");
  try {
    expect([...cluster.evaluate(evaluation).plan.placed.values()].flat()).toHaveLength(40);
    const images = stringify.mock.calls.filter(([value]) => /^app:/.test(value?.[0]));
    // At most once for each task of the three versions.
    expect(images.length).toBeLessThanOrEqual(3 * 8);
  } finally {
    stringify.mockRestore();
  }
});

test("an image that no node has is tried on each node once, and then again", () => {
  const cluster = new Cluster();
  const tried = cluster.release("app:1", 1, cluster.nodeIDs[0]);
  while (tried.length <= cluster.nodeIDs.length) {
    cluster.reportStart(tried.at(-1), errors.imageFailed({ image: "app:1", reason: "denied" }));
    tried.push(cluster.reschedule()[0]);
  }
  expect(nodesOf(tried.slice(0, -1))).toEqual(cluster.nodeIDs.toSorted());
  expect(tried.at(-1).ClientStatus).toBe("pending");
});

/** Only the first node has the image. It is the emptiest, so bin packing prefers every other one. */
function withoutServingCopy(group = {}, count = 1) {
  const cluster = new Cluster();
  const [first, second] = cluster.nodeIDs;
  const pinnedTo = (RTarget: string) => [{ LTarget: "${node.unique.id}", Operand: "=", RTarget }];
  for (const id of cluster.nodeIDs.slice(1))
    cluster.settle(cluster.register(makeJob({ id, count: 1, cpu: 1000, group: { Constraints: pinnedTo(id) } })));
  const [copy] = cluster.release("app:1", 1, first);
  cluster.reportStart(copy);
  const update = (fields: object, count: number) => {
    const task = { Config: { command: "/bin/true", image: "app:1" } };
    cluster.job = makeJob({ count, group: { ReschedulePolicy, Update: { MaxParallel: 0 }, ...fields }, task });
    cluster.settle(cluster.register(cluster.job));
  };
  update({}, 0);
  cluster.report(copy, "complete");
  update(typeof group === "function" ? group(second) : group, count);
  return { cluster, first, second, update, nodes: () => nodesOf(cluster.liveAllocs(cluster.job)) };
}

test("the first copy of a group goes to a node that has run the image, and the others are placed as usual", () => {
  const { first, nodes } = withoutServingCopy({}, 3);
  expect(nodes().filter((id) => id === first)).toHaveLength(1);
  expect(new Set(nodes()).size).toBe(3);
});

test("so does the replacement after `alloc stop`, but not that of a copy which has failed there", () => {
  const { cluster, first, nodes } = withoutServingCopy();
  const [stopped] = cluster.liveAllocs(cluster.job);
  cluster.reportStart(stopped);
  cluster.apply("allocDesiredTransition", { allocs: { [stopped.ID]: { Migrate: true } }, evaluations: [] });
  const [replacement] = cluster.reschedule();
  expect([replacement.PreviousAllocation, replacement.NodeID]).toEqual([stopped.ID, first]);
  cluster.reportStart(replacement, new Error("the program has crashed"));
  cluster.reschedule();
  expect(nodes()).toEqual([expect.not.stringMatching(first)]);
});

test.each(["fails", "is lost", "serves on"])(
  "that node is preferred only if no copy serves: one elsewhere %s",
  (fate) => {
    const { cluster, first, second, update, nodes } = withoutServingCopy((RTarget: string) => ({
      Affinities: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget, Weight: 100 }],
    }));
    expect(nodes()).toEqual([second]);
    const [copy] = cluster.liveAllocs(cluster.job);
    cluster.reportStart(copy);
    update({}, 1);
    if (fate === "serves on") {
      update({}, 2);
      return expect(nodes()).not.toContain(first);
    }
    if (fate === "fails") cluster.reportStart(copy, new Error("the program has crashed"));
    else cluster.apply("nodeStatusUpdate", { nodeID: second, status: "down", nowMs: cluster.nowMs, evaluations: [] });
    expect(nodesOf(cluster.reschedule())).toEqual([first]);
  },
);

test.each(
  Object.entries({
    constraint: (RTarget: string) => ({ Constraints: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget }] }),
    spread: (Value: string) => ({
      Spreads: [{ Attribute: "${node.unique.id}", Weight: 100, SpreadTarget: [{ Value, Percent: 100 }] }],
    }),
  }),
)("a %s comes before the image", (_, group) => {
  const { second, nodes } = withoutServingCopy(group);
  expect(nodes()).toEqual([second]);
});

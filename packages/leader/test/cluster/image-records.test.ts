import { beforeEach, expect, test } from "@jest/globals";
import { type Allocation, IMAGE_RECORDS_LOG_VERSION } from "@steppe/structs";

import { makeJob, TestState } from "../../../scheduler/test/fixtures.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { GarbageCollector } from "../../src/cluster/garbage-collector.js";
import { TestLeader } from "../fixtures.js";

let cluster: TestState;
let nodeIDs: string[];
let collect: () => Promise<void>;

beforeEach(() => {
  cluster = new TestState();
  nodeIDs = Array.from({ length: 12 }, () => cluster.addNode().ID);
  const clock = new ManualClock();
  const { random, logger, metrics, config } = new TestLeader(clock);
  const propose = (name, payload) => Promise.resolve({ index: 0, result: cluster.apply(name, payload) });
  const collector = new GarbageCollector({ state: cluster.store, clock, random, logger, metrics, config, propose });
  collect = () => collector.collect(true);
});

const records = () => [...cluster.store.scan("imageRecords")];

/** Replaces all copies by ones that start, or that get this error. With `nodeID`, they must run on that node. */
function release(image: string, nodeID?: string, DriverError?: string): Allocation {
  const Constraints = nodeID ? [{ LTarget: "${node.unique.id}", Operand: "=", RTarget: nodeID }] : [];
  const job = makeJob({
    count: 1,
    group: { Constraints, Update: { MaxParallel: 0 } },
    task: { Config: { command: "/bin/true", image } },
  });
  const old = cluster.liveAllocs(job);
  cluster.settle(cluster.register(job));
  const [copy] = cluster.liveAllocs(job);
  const t = DriverError
    ? { State: "pending", Events: [{ Type: "Driver Failure", DriverError }], StartedAt: null }
    : { State: "running", Events: [], StartedAt: "2027-01-15T08:00:00Z" };
  const ended = old.map(({ ID, TaskStates }) => ({ ID, ClientStatus: "complete", TaskStates }));
  const allocs = [...ended, { ID: copy.ID, ClientStatus: t.State, TaskStates: { t } }];
  cluster.apply("allocClientUpdate", { allocs, evaluations: [], nowNs: cluster.nowMs * 1e6 });
  return copy;
}

test.each([0, 5, 11])("a revert finds node %d, which has run the image, after a collection", async (at) => {
  const { ID } = release("app:1", nodeIDs[at]);
  release("app:2", nodeIDs[1]);
  await collect();
  expect(cluster.store.get("allocations", ID)).toBeUndefined();
  expect(release("app:1").NodeID).toBe(nodeIDs[at]);
});

test("a record has the last eight nodes, without those that have since failed to get the image", async () => {
  for (const id of nodeIDs) release("app:1", id);
  release("app:2", nodeIDs[0]);
  await collect();
  expect(records().map(({ NodeIDs }) => Object.values(NodeIDs))).toEqual([[nodeIDs.slice(4).reverse()]]);
  release("app:1", nodeIDs[11], "Failed to pull `app:1`: denied");
  release("app:2", nodeIDs[0]);
  await collect();
  expect(Object.values(records()[0].NodeIDs).flat()).toEqual([nodeIDs[0], ...nodeIDs.slice(4, 11).reverse()]);
});

test("it has only the images of kept versions, costs an idle cluster no write, and goes with its job", async () => {
  for (let version = 0; version < 20; version++) {
    release(`app:${version}`, nodeIDs[0]);
    await collect();
  }
  expect(Object.keys(records()[0].NodeIDs)).toHaveLength(cluster.store.count("jobVersions"));
  const { index } = cluster.store;
  await collect();
  expect(cluster.store.index).toBe(index);
  const { Namespace: namespace, JobID: jobID } = records()[0];
  cluster.apply("jobDeregister", { namespace, jobID, purge: true, evaluation: null, submitTimeNs: 0 });
  expect(records()).toEqual([]);
});

test("with an older server in the region, the allocations are collected without a record", async () => {
  cluster.logVersion = IMAGE_RECORDS_LOG_VERSION - 1;
  const { ID } = release("app:1", nodeIDs[0]);
  release("app:2", nodeIDs[1]);
  await collect();
  expect([cluster.store.get("allocations", ID), records()]).toEqual([undefined, []]);
});

import { beforeEach, expect, test } from "@jest/globals";
import { DISK_ATTRIBUTES, EVICTION_EVENT, type Job, type Node } from "@steppe/structs";

import { type JobOptions, makeJob, TestState } from "./fixtures.js";
import { why } from "./why.js";

const WITH_VOLUME = { Volumes: { data: { Name: "data", Type: "host", Source: "data" } } };
let state: TestState;
let node: Node;

beforeEach(() => {
  state = new TestState();
  node = state.addNode({ HostVolumes: { data: { Name: "data", Path: "/data", ReadOnly: false } } });
});

function setLow(isLow: boolean): void {
  const Attributes = { ...node.Attributes, ...(isLow && { [DISK_ATTRIBUTES.low]: "/var/lib/steppe" }) };
  state.apply("nodeRegister", { node: { ...node, Attributes }, nowMs: state.nowMs, evaluations: [] });
}

function run(options: JobOptions = {}): Job {
  const job = makeJob({ ...options, group: { Update: { MaxParallel: 0 }, ...options.group } });
  state.settle(state.register(job));
  return job;
}

function failAndWait(job: Job, Type: string): void {
  const TaskStates = { t: { State: "dead", Failed: true, Events: [{ Type, Time: 1 }] } };
  const allocs = [{ ID: state.liveAllocs(job)[0].ID, ClientStatus: "failed", TaskStates }];
  state.apply("allocClientUpdate", { allocs, evaluations: [], nowNs: state.nowMs * 1e6 });
  state.nowMs += 600_000;
  state.settle(state.evaluation(job));
}

test.each(["service", "system", "batch"])("a nearly full node takes no new %s job, and `job why` says so", (type) => {
  setLow(true);
  const job = run({ type, job: { Priority: 90 } });
  expect(state.liveAllocs(job)).toEqual([]);
  const [{ Summary, SmallestChange }] = why(state, job).Groups;
  expect(Summary).toContain("disk is nearly full");
  expect(SmallestChange).toMatchObject({ Description: `free space in /var/lib/steppe on node ${node.Name}` });
  setLow(false);
  state.settle(state.evaluation(job));
  expect(state.liveAllocs(job)).toHaveLength(1);
});

test.each([
  ["service", 3],
  ["system", 1],
])("it takes a new version of its %s job, but no further copy", (type, count) => {
  run({ type });
  setLow(true);
  const job = run({ type, count, task: { Env: { RELEASE: "2" } } });
  expect(state.liveAllocs(job).map(({ Job }) => Job.Version)).toEqual([1]);
});

test("it takes back a copy that has failed for another reason", () => {
  const job = run();
  setLow(true);
  failAndWait(job, "Not Restarting");
  expect(state.liveAllocs(job)).toHaveLength(1);
});

test("it takes a job that writes to its volume, unless that version has filled the disk", () => {
  setLow(true);
  const job = run({ group: WITH_VOLUME });
  expect(state.liveAllocs(job)).toHaveLength(1);
  failAndWait(job, EVICTION_EVENT);
  expect(state.liveAllocs(job)).toEqual([]);
  run({ group: WITH_VOLUME, task: { Env: { RELEASE: "2" } } });
  expect(state.liveAllocs(job)).toHaveLength(1);
});

test("a copy that takes the place of one that has ended makes no room for a further one", () => {
  const second = addSecondNode();
  const apart = { Constraints: [{ LTarget: "", Operand: "distinct_hosts", RTarget: "true" }] };
  const first = state.liveAllocs(run({ count: 2, group: apart })).find(({ Name }) => Name.endsWith("[0]"));
  if (first?.NodeID === node.ID) node = second;
  run({ count: 1, group: apart });
  setLow(true);
  state.apply("nodeStatusUpdate", { nodeID: first?.NodeID, status: "down", nowMs: state.nowMs, evaluations: [] });
  state.settle(state.evaluation(run({ count: 1 })));
  const job = run({ count: 3 });
  for (let again = 0; again < 3; again++) state.settle(state.evaluation(job));
  expect(state.liveAllocs(job).map(({ NodeID }) => NodeID)).toEqual([node.ID]);
});

const addSecondNode = (): Node => state.addNode({ HostVolumes: node.HostVolumes });

test.each([
  ["volume", WITH_VOLUME],
  ["sticky disk", { EphemeralDisk: { Sticky: true, SizeMB: 10 } }],
])("a job whose %s keeps its node full goes to no other node, until there is room", (_, group) => {
  const job = run({ group });
  addSecondNode();
  setLow(true);
  failAndWait(job, EVICTION_EVENT);
  expect(state.liveAllocs(job)).toEqual([]);
  const [{ Summary, SmallestChange }] = why(state, job).Groups;
  expect(Summary).toContain("its files have filled the disk of another node");
  expect(SmallestChange?.Description).toContain(`on node ${node.Name}`);
  setLow(false);
  state.settle(state.evaluation(job));
  expect(state.liveAllocs(job)).toHaveLength(1);
});

test("a forced reschedule ends that wait, and a job whose files were deleted does not wait", () => {
  const [job, plain] = [run({ group: WITH_VOLUME }), run({ id: "plain" })];
  const second = addSecondNode();
  setLow(true);
  for (const each of [job, plain]) failAndWait(each, EVICTION_EVENT);
  expect(state.liveAllocs(plain)).toMatchObject([{ NodeID: second.ID }]);
  const allocs = { [state.allocs(job)[0].ID]: { ForceReschedule: true } };
  state.apply("allocDesiredTransition", { allocs, evaluations: [] });
  state.settle(state.evaluation(job));
  expect(state.liveAllocs(job)).toHaveLength(1);
});

test("the other copies of a group get nodes while one waits for the node that it has filled", () => {
  const job = run({ count: 2, group: { EphemeralDisk: { Sticky: true, SizeMB: 10 } } });
  const second = addSecondNode();
  setLow(true);
  const [evicted] = state.liveAllocs(job);
  failAndWait(job, EVICTION_EVENT);
  const [other] = state.liveAllocs(job);
  failAndWait(job, "Not Restarting");
  expect(other.Name).not.toBe(evicted.Name);
  expect(state.liveAllocs(job)).toMatchObject([{ Name: other.Name, NodeID: second.ID }]);
});

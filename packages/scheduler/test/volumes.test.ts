import { describe, expect, test } from "@jest/globals";
import { claimConflict, LOG_VERSION } from "@steppe/state";
import type { Job, Node } from "@steppe/structs";

import { type JobOptions, TestState } from "./fixtures.js";
import { why } from "./why.js";
import { addVolumeNode, volumeJob } from "./volume-fixtures.js";

/** Registers the job, and returns where its allocations run, as `INDEX NODE`. */
function deploy(state: TestState, job: Job): string[] {
  state.settle(state.register(job));
  return where(state, job);
}

const where = (state: TestState, job: Job): string[] =>
  state
    .liveAllocs(job)
    .map(({ Name, NodeName }) => `${Name.slice(-2, -1)} ${NodeName}`)
    .sort();

const prefer = (node: string) => ({
  Affinities: [{ LTarget: "${node.unique.name}", RTarget: node, Operand: "=", Weight: 100 }],
});
const changed = { task: { Env: { release: "2" } } };

function setStatus(state: TestState, node: Node, status: string): void {
  state.apply("nodeStatusUpdate", { nodeID: node.ID, status, nowMs: state.nowMs, evaluations: [] });
}

describe("access modes", () => {
  test.each([
    // What the volume offers, what the job asks for, read_only, and how many of two allocations run.
    [["single-writer"], "single-writer", false, 1],
    [["single-writer"], "single-writer", true, 2],
    [["single-writer"], "writer", false, 0],
    [["single-writer"], "multi-writer", false, 0],
    [["single-writer"], "", false, 0],
    [["reader-only"], "reader-only", true, 2],
    [["reader-only"], "reader-only", false, 0],
    [["reader-only"], "writer", false, 0],
    [["reader-only"], "single-writer", false, 0],
    [["reader-only"], "", false, 0],
    [["reader-only"], "", true, 2],
    [["writer"], "writer", false, 2],
    [["writer"], "", false, 2],
    [["writer"], "single-writer", false, 0],
    [["multi-writer"], "multi-writer", false, 2],
    // Nomad places none of these. They are harmless, and ran before access modes had an effect.
    [["writer"], "", true, 2],
    [["multi-writer"], "", false, 2],
    [null, "multi-writer", false, 2],
    [null, "single-writer", false, 1],
  ])("a volume for %j, a job with mode %j and read_only %j: %i of 2 run", (modes, mode, ReadOnly, running) => {
    const state = new TestState();
    addVolumeNode(state, "n1", modes);
    expect(deploy(state, volumeJob(mode, { ReadOnly }, { count: 2 }))).toHaveLength(running);
  });

  test.each([
    ["single-writer", false, "single-writer", false, 0],
    ["single-writer", false, "writer", false, 0],
    ["single-writer", false, "", false, 0],
    ["writer", false, "single-writer", false, 0],
    ["multi-writer", false, "single-writer", false, 0],
    ["single-writer", false, "reader-only", true, 1],
    ["reader-only", true, "single-writer", false, 1],
    ["writer", false, "multi-writer", false, 1],
  ])("beside a job with %j (read_only %j), another with %j (%j) runs %i", (first, reads, second, ReadOnly, running) => {
    const state = new TestState();
    addVolumeNode(state, "n1");
    expect(deploy(state, volumeJob(first, { ReadOnly: reads }, { id: "first" }))).toHaveLength(1);
    expect(deploy(state, volumeJob(second, { ReadOnly }))).toHaveLength(running);
  });

  test("a volume from a node's configuration has none, as in Nomad", () => {
    const state = new TestState();
    state.addNode({ HostVolumes: { data: { Name: "data", Path: "/srv", ReadOnly: false, ID: "" } } });
    expect(deploy(state, volumeJob("single-writer", {}, { count: 3 }))).toHaveLength(3);
  });

  test("single writers spread over the volumes of one name", () => {
    const state = new TestState();
    for (const name of ["n1", "n2"]) addVolumeNode(state, name);
    const places = deploy(state, volumeJob("single-writer", {}, { count: 3, job: prefer("n1") }));
    expect(places).toEqual(["0 n1", "1 n2"]);
  });

  test("an update takes over its predecessor's volume, and a canary does not", () => {
    const state = new TestState();
    addVolumeNode(state, "n1");
    const versions = (job: Job) => (deploy(state, job), state.liveAllocs(job).map(({ Job }) => Job.Version));
    expect(versions(volumeJob("single-writer"))).toEqual([0]);
    expect(versions(volumeJob("single-writer", {}, changed))).toEqual([1]);
    expect(versions(volumeJob("single-writer", {}, { group: { Update: { Canary: 1 } } }))).toEqual([1]);
  });

  test.each(["service", "system"])("a %s job waits for the writer, evicts nobody, and follows it", (type) => {
    const state = new TestState();
    addVolumeNode(state, "n1");
    const first = volumeJob("single-writer", {}, { id: "first", cpu: 3000, job: { Priority: 10 } });
    deploy(state, first);
    const second = volumeJob("single-writer", {}, { type, cpu: 3000 });
    const { evaluation, createdEvaluations } = state.settle(state.register(second));
    expect(evaluation.FailedTGAllocs?.["g"]?.DimensionExhausted).toEqual({ "host volume data allows one writer": 1 });
    expect(createdEvaluations.map(({ Status }) => Status)).toEqual(["blocked"]);
    expect(where(state, first)).toEqual(["0 n1"]);
    expect(why(state, second).Groups[0]?.Summary).toContain(
      "host volume data allows one writer (in use by first.g[0])",
    );
    state.report(state.liveAllocs(first)[0]!, "complete");
    expect(deploy(state, second)).toEqual(["0 n1"]);
  });

  test("job why names the modes that a volume offers", () => {
    const state = new TestState();
    addVolumeNode(state, "n1", ["reader-only"]);
    const job = volumeJob("writer");
    deploy(state, job);
    expect(why(state, job).Groups[0]?.Summary).toContain("data (allows only single-node-reader-only as file-system)");
  });

  test("nothing is placed on a volume that is being deleted", () => {
    const state = new TestState();
    addVolumeNode(state, "n1");
    const [volume] = state.store.scan("hostVolumes");
    state.apply("hostVolumeUpsert", { volume: { ...volume!, State: "deleting" } });
    expect(deploy(state, volumeJob(""))).toEqual([]);
  });
});

describe("sticky volumes", () => {
  const sticky = (node: string, options: JobOptions = {}, mode = "") =>
    volumeJob(mode, { Sticky: true }, { ...options, job: { ...prefer(node), ...options.job } });
  const claims = (state: TestState) => [...state.store.scan("volumeClaims")].filter(({ Released }) => !Released);

  function started(options: JobOptions = {}, mode = "", logVersion = LOG_VERSION) {
    const state = new TestState();
    state.logVersion = logVersion;
    const [n1] = ["n1", "n2"].map((name) => addVolumeNode(state, name)) as [Node];
    expect(deploy(state, sticky("n1", options, mode))[0]).toBe("0 n1");
    for (const alloc of state.liveAllocs(sticky("n1"))) state.report(alloc, "running");
    return { state, n1 };
  }

  function collectAllocations(state: TestState): void {
    const allocs = state.allocs(sticky("n1"));
    for (const alloc of allocs) state.report(alloc, "complete");
    const evalIDs = [...state.store.scan("evaluations")].map(({ ID }) => ID);
    state.apply("evalDelete", { evalIDs, allocIDs: allocs.map(({ ID }) => ID) });
    expect(state.store.count("allocations")).toBe(0);
  }

  test("are claimed by the allocation that is placed on them", () => {
    const { state, n1 } = started();
    const [alloc] = state.liveAllocs(sticky("n1"));
    const VolumeID = n1.HostVolumes?.["data"]?.ID;
    expect(claims(state)).toMatchObject([{ JobID: "web", TaskGroupName: "g", AllocID: alloc?.ID, VolumeID }]);
    expect(claims(state)[0]?.ID).toMatch(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
  });

  test("stay with the job through an update, and when it is scaled to 0 and its allocations are collected", () => {
    const { state } = started();
    const [{ ID }] = claims(state) as [{ ID: string }];
    expect(deploy(state, sticky("n2", changed))).toEqual(["0 n1"]);
    deploy(state, sticky("n2", { count: 0 }));
    collectAllocations(state);
    expect(deploy(state, sticky("n2"))).toEqual(["0 n1"]);
    expect(claims(state)).toMatchObject([{ ID, AllocID: state.liveAllocs(sticky("n2"))[0]?.ID }]);
  });

  const renamed = (Name: string) => sticky("n2", { group: { ...sticky("n2").TaskGroups[0], Name } });

  test("are found again by a renamed group", () => {
    const { state } = started();
    expect(deploy(state, renamed("h"))).toEqual(["0 n1"]);
    expect(claims(state)).toMatchObject([{ TaskGroupName: "h" }]);
  });

  test("keep a group that is renamed twice waiting while their node is down", () => {
    const { state, n1 } = started();
    state.apply("nodeStatusUpdate", { nodeID: n1.ID, status: "down", nowMs: state.nowMs, evaluations: [] });
    expect(deploy(state, renamed("h"))).toEqual([]);
    collectAllocations(state);
    expect(deploy(state, renamed("i"))).toEqual([]);
    expect(claims(state)).toMatchObject([{ TaskGroupName: "i", NodeID: n1.ID }]);
  });

  test("stay with the part of a split group that mounts them", () => {
    const { state, n1 } = started();
    const [group] = renamed("h").TaskGroups;
    deploy(state, { ...renamed("h"), TaskGroups: [{ ...group, Name: "other", Volumes: null }, group] });
    expect(claims(state)).toMatchObject([{ TaskGroupName: "h", NodeID: n1.ID }]);
  });

  /** Each word is a group with its tasks. A star gives it the volume. */
  function regrouped(words: string, node: string) {
    const [group] = sticky(node).TaskGroups;
    const TaskGroups = words.split(" ").map((word) => {
      const [Name, ...tasks] = word.match(/\w+/g);
      const Tasks = tasks.map((task) => ({ ...group.Tasks[0], Name: task }));
      return { ...group, Name, Tasks, Volumes: word.endsWith("*") ? group.Volumes : null };
    });
    return { ...sticky(node), TaskGroups };
  }

  test.each([
    ["a:db,web*", "a:web b:db*", "n1"],
    ["a:db,web*", "a:web b:other*", "n1"],
    ["a:db,web*", "a:web* b:db*", "n1"],
    ["a:db,web*", "w:web* b:db*", "n1"],
    ["a:db* b:web", "b:db,web*", "n1"],
    ["a:db*", "a:db* b:db*", "n2"],
  ])("from %s to %s, group b runs on %s", (before, after, node) => {
    const state = new TestState();
    for (const name of ["n1", "n2"]) addVolumeNode(state, name);
    const nodeOf = (group) => state.liveAllocs(sticky("n1")).find((one) => one.TaskGroup === group)?.NodeName;
    deploy(state, regrouped(before, "n1"));
    deploy(state, regrouped(after, "n2"));
    expect(nodeOf("b")).toBe(node);
    deploy(state, regrouped(before, "n2"));
    expect(nodeOf("a")).toBe("n1");
  });

  test.each(["b", "z"])("on two nodes keep their groups from a merge into %s, until one is given up", (name) => {
    const state = new TestState();
    for (const node of ["n1", "n2"]) addVolumeNode(state, node);
    deploy(state, regrouped("a:db*", "n1"));
    deploy(state, regrouped("a:db* b:web*", "n2"));
    const merged = regrouped(`${name}:db,web*`, "n2");
    expect(claimConflict(state.store, merged)).toMatchObject({ group: name });
    expect(claimConflict(state.store, regrouped("b:web*", "n2"))).toBeUndefined();
    state.apply("volumeClaimDelete", { id: claims(state).find((one) => one.TaskGroupName === "b").ID });
    expect(claimConflict(state.store, merged)).toBeUndefined();
    expect(deploy(state, merged)).toEqual(["0 n1"]);
  });

  test("are found by a group whose only copy has a high index", () => {
    const state = new TestState();
    for (const node of ["n1", "n2"]) addVolumeNode(state, node);
    const two = regrouped("a:db* b:web", "n1");
    two.TaskGroups[1].Count = 2;
    deploy(state, two);
    for (const alloc of state.liveAllocs(two)) if (alloc.Name !== "web.b[0]") state.report(alloc, "running", true);
    expect(deploy(state, regrouped("a:db* b:web", "n1"))[1]).toMatch(/^1/);
    expect(deploy(state, regrouped("b:db,web*", "n2"))).toEqual(["0 n1"]);
  });

  test("are found by the canary of such a group, while its old copy is lost", () => {
    const state = new TestState();
    const [, n2] = ["n1", "n2", "n3"].map((node) => addVolumeNode(state, node));
    deploy(state, regrouped("a:db*", "n1"));
    const two = regrouped("a:db* b:web", "n2");
    two.TaskGroups[1].Count = 2;
    two.TaskGroups[1].Constraints = [{ LTarget: "${node.unique.name}", RTarget: "n2", Operand: "=" }];
    deploy(state, two);
    for (const alloc of state.liveAllocs(two)) if (alloc.Name !== "web.b[0]") state.report(alloc, "running", true);
    expect(deploy(state, regrouped("a:db* b:web", "n2"))).toEqual(["0 n1", "1 n2"]);
    setStatus(state, n2, "down");
    const merged = regrouped("b:db,web*", "n3");
    Object.assign(merged.TaskGroups[0].Update, { MaxParallel: 1, Canary: 1 });
    deploy(state, merged);
    const canaries = state.liveAllocs(merged).filter((one) => one.DeploymentStatus?.Canary);
    expect(canaries).toMatchObject([{ Name: "web.b[0]", NodeName: "n1" }]);
  });

  test("keep a canary waiting while their node is down", () => {
    const { state, n1 } = started();
    const next = sticky("n2", changed);
    Object.assign(next.TaskGroups[0].Update, { MaxParallel: 1, Canary: 1 });
    setStatus(state, n1, "down");
    expect(deploy(state, sticky("n1"))).toEqual([]);
    expect(deploy(state, next)).toEqual([]);
    setStatus(state, n1, "ready");
    expect(deploy(state, next)).toEqual(["0 n1", "0 n1"]);
  });

  test("an allocation waits for its node, job why says so, and it returns", () => {
    const { state, n1 } = started();
    setStatus(state, n1, "down");
    expect(deploy(state, sticky("n1"))).toEqual([]);
    expect(why(state, sticky("n1")).Notes).toEqual([
      "web.g[0] waits for its sticky volume data on node n1. " +
        `To start it without that data: steppe volume claim delete ${claims(state)[0]?.ID}`,
    ]);
    setStatus(state, n1, "ready");
    expect(deploy(state, sticky("n2"))).toEqual(["0 n1"]);
  });

  test("a deleted claim stays deleted, and the next allocation claims another volume", () => {
    const { state, n1 } = started();
    state.apply("volumeClaimDelete", { id: claims(state)[0]!.ID });
    deploy(state, sticky("n1", { job: { Priority: 60 } }));
    expect(claims(state)).toEqual([]);
    setStatus(state, n1, "down");
    expect(deploy(state, sticky("n1"))).toEqual(["0 n2"]);
    setStatus(state, n1, "ready");
    expect(deploy(state, sticky("n1", changed))).toEqual(["0 n2"]);
  });

  test("each index returns to its own volume, and one that waits does not hold up the others", () => {
    const { state, n1 } = started({ count: 2 }, "single-writer");
    deploy(state, sticky("n2", { count: 0 }, "single-writer"));
    setStatus(state, n1, "down");
    expect(deploy(state, sticky("n2", { count: 3 }, "single-writer"))).toEqual(["1 n2"]);
    setStatus(state, n1, "ready");
    expect(deploy(state, sticky("n2", { count: 2 }, "single-writer"))).toEqual(["0 n1", "1 n2"]);
  });

  test("an index without a claim does not take the single-writer volume of another index", () => {
    const { state, n1 } = started({ count: 2 }, "single-writer");
    deploy(state, sticky("n2", { count: 0 }, "single-writer"));
    setStatus(state, n1, "down");
    state.apply("volumeClaimDelete", { id: claims(state).find(({ AllocIndex }) => AllocIndex === 0)!.ID });
    expect(deploy(state, sticky("n2", { count: 2 }, "single-writer"))).toEqual(["1 n2"]);
  });

  test("an allocation from before claims were stored keeps its volume, and gets its claim after the upgrade", () => {
    const { state, n1 } = started({}, "", 2);
    setStatus(state, n1, "down");
    expect(deploy(state, sticky("n1"))).toEqual([]);
    expect(claims(state)).toEqual([]);
    state.logVersion = LOG_VERSION;
    expect(deploy(state, sticky("n1"))).toEqual([]);
    expect(claims(state)).toMatchObject([{ NodeID: n1.ID }]);
  });

  test.each([
    ["garbage collection keeps", false, "0 n1"],
    ["a purge deletes", true, "0 n2"],
  ])("%s the claims of a stopped job", (_, purge, place) => {
    const { state } = started();
    state.apply("jobDeregister", { namespace: "default", jobID: "web", purge, evaluation: null, submitTimeNs: 1 });
    collectAllocations(state);
    state.apply("jobsGarbageCollect", { jobs: [{ namespace: "default", jobID: "web" }] });
    expect(state.store.count("jobs")).toBe(0);
    expect(deploy(state, sticky("n2"))).toEqual([place]);
  });

  test("the claims of a dispatched job are collected with it", () => {
    const { state } = started({ type: "batch", job: { ParentID: "parent" }, group: { Update: null } });
    expect(claims(state)).toHaveLength(1);
    collectAllocations(state);
    state.apply("jobsGarbageCollect", { jobs: [{ namespace: "default", jobID: "web" }] });
    expect(state.store.count("volumeClaims")).toBe(0);
  });

  test("deleting a volume releases its claims", () => {
    const { state } = started();
    state.apply("hostVolumeDelete", { id: claims(state)[0]!.VolumeID });
    expect(claims(state)).toEqual([]);
  });

  test("work with volumes from a node's configuration", () => {
    const state = new TestState();
    const HostVolumes = { data: { Name: "data", Path: "/srv", ReadOnly: false, ID: "" } };
    for (const Name of ["n1", "n2"]) state.addNode({ Name, HostVolumes });
    deploy(state, sticky("n1"));
    deploy(state, sticky("n2", { count: 0 }));
    expect(deploy(state, sticky("n2"))).toEqual(["0 n1"]);
  });
});

describe("per_alloc volumes", () => {
  function setUp() {
    const state = new TestState();
    for (const Name of ["data[0]", "data[1]"])
      state.addNode({ Name, HostVolumes: { [Name]: { Name, Path: "/srv", ReadOnly: false, ID: "" } } });
    return state;
  }

  test("do not turn an in-place update into a restart", () => {
    const state = setUp();
    const ids = (Priority: number) => {
      const job = volumeJob("", { PerAlloc: true }, { count: 2, job: { Priority } });
      deploy(state, job);
      return state.liveAllocs(job).map(({ ID }) => ID);
    };
    expect(ids(50)).toEqual(ids(60));
  });

  test("job why names the one that is missing", () => {
    const state = setUp();
    const job = volumeJob("", { PerAlloc: true }, { count: 3 });
    deploy(state, job);
    expect(why(state, job).Groups[0]?.Summary).toContain("missing compatible host volumes data[2]");
  });
});

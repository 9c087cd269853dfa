import { describe, expect, test } from "@jest/globals";
import type { Allocation, Evaluation, Job } from "@steppe/structs";
import { makeJob, TestState } from "./fixtures.js";

/** One allocation on the first of two nodes. */
function prepared(group: Record<string, unknown>): { state: TestState; job: Job; alloc: Allocation } {
  const state = new TestState();
  const node = state.addNode();
  const job = makeJob({ group });
  state.settle(state.register(job));
  state.addNode();
  const [alloc] = state.liveAllocs(job) as [Allocation];
  expect(alloc.NodeID).toBe(node.ID);
  state.report(alloc, "running");
  return { state, job, alloc };
}

function setNode(state: TestState, nodeID: string, status: string): void {
  state.apply("nodeStatusUpdate", { nodeID, status, nowMs: state.nowMs, evaluations: [] });
}

const row = (state: TestState, alloc: Allocation): Allocation => state.store.get("allocations", alloc.ID) as Allocation;

/** Disconnects the node, and lets the delay of `reschedule` pass. Returns the other evaluations that were created. */
function cutOff(state: TestState, job: Job, alloc: Allocation): Evaluation[] {
  setNode(state, alloc.NodeID, "disconnected");
  const created = state.settle(state.evaluation(job, "node-update")).createdEvaluations;
  const delayed = created.find(({ TriggeredBy }) => TriggeredBy === "alloc-reschedule");
  if (delayed) {
    expect(state.liveAllocs(job)).toEqual([]);
    state.nowMs = Date.parse(delayed.WaitUntil as string);
    state.settle(state.store.get("evaluations", delayed.ID) as Evaluation);
  }
  return created.filter((evaluation) => evaluation !== delayed);
}

describe("a client that is cut off", () => {
  const disconnect = { LostAfter: 3600e9 };

  test("leaves its allocation unknown, with another in its place", () => {
    const { state, job, alloc } = prepared({ Disconnect: disconnect });
    const [followUp] = cutOff(state, job, alloc);
    expect(row(state, alloc)).toMatchObject({
      ClientStatus: "unknown",
      DesiredStatus: "run",
      FollowupEvalID: followUp?.ID,
      AllocStates: [{ Field: "ClientStatus", Value: "unknown" }],
    });
    expect(followUp).toMatchObject({ TriggeredBy: "max-disconnect-timeout", WaitUntil: "2027-01-15T09:00:00Z" });
    expect(state.liveAllocs(job)).toMatchObject([{ Name: alloc.Name, PreviousAllocation: alloc.ID }]);
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
  });

  test("loses it when it stays away for too long", () => {
    const { state, job, alloc } = prepared({ Disconnect: disconnect });
    const [followUp] = cutOff(state, job, alloc);
    state.nowMs += 3_600_000;
    state.settle(state.store.get("evaluations", followUp?.ID as string) as Evaluation);
    expect(row(state, alloc)).toMatchObject({ ClientStatus: "lost", DesiredStatus: "stop" });
    expect(state.liveAllocs(job)).toHaveLength(1);
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
  });

  test.each([
    ["keep_original", "original"],
    ["keep_replacement", "replacement"],
    ["best_score", "original"],
    ["longest_running", "original"],
  ])("that comes back under %s goes on with the %s", (Reconcile, winner) => {
    const { state, job, alloc } = prepared({ Disconnect: { ...disconnect, Reconcile } });
    cutOff(state, job, alloc);
    const [replacement] = state.liveAllocs(job) as [Allocation];
    state.report(replacement, "running");
    setNode(state, alloc.NodeID, "ready");
    state.report(alloc, "running");
    state.settle(state.evaluation(job, "reconnect"));
    const kept = winner === "original" ? alloc : replacement;
    const gone = winner === "original" ? replacement : alloc;
    expect(state.liveAllocs(job).map(({ ID }) => ID)).toEqual([kept.ID]);
    expect(row(state, gone)).toMatchObject({
      DesiredStatus: "stop",
      DesiredDescription: "alloc not needed due to disconnected client reconnect",
    });
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
  });

  test("may be cut off again, and again another takes the place of what came back", () => {
    const { state, job, alloc } = prepared({ Disconnect: { ...disconnect, Reconcile: "keep_original" } });
    for (const round of [1, 2, 3]) {
      cutOff(state, job, alloc);
      expect(row(state, alloc)).toMatchObject({ ClientStatus: "unknown", DesiredStatus: "run" });
      const live = state.liveAllocs(job) as [Allocation];
      expect(live).toMatchObject([{ Name: alloc.Name, PreviousAllocation: alloc.ID }]);
      expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
      // The last one never gets to run: it is no reason to end the original.
      if (round < 3) state.report(live[0], "running");
      setNode(state, alloc.NodeID, "ready");
      state.report(alloc, "running");
      state.settle(state.evaluation(job, "reconnect"));
      expect(state.liveAllocs(job).map(({ ID }) => ID)).toEqual([alloc.ID]);
    }
  });

  test("is waited for when its allocations are not to be replaced", () => {
    const { state, job, alloc } = prepared({ Disconnect: { Replace: false } });
    setNode(state, alloc.NodeID, "down");
    expect(state.settle(state.evaluation(job, "node-update")).createdEvaluations).toEqual([]);
    expect(row(state, alloc).ClientStatus).toBe("unknown");
    expect(state.liveAllocs(job)).toEqual([]);
    state.nowMs += 1e9;
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
    setNode(state, alloc.NodeID, "ready");
    state.report(alloc, "running");
    state.settle(state.evaluation(job, "reconnect"));
    expect(state.liveAllocs(job).map(({ ID }) => ID)).toEqual([alloc.ID]);
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
  });

  test("has time to stop them itself before others take their place", () => {
    const { state, job, alloc } = prepared({ StopAfterClientDisconnect: 60e9 });
    setNode(state, alloc.NodeID, "down");
    const { createdEvaluations } = state.settle(state.evaluation(job, "node-update"));
    expect(createdEvaluations[0]?.WaitUntil).toBe("2027-01-15T08:01:00Z");
    expect(row(state, alloc)).toMatchObject({ ClientStatus: "lost", DesiredStatus: "stop" });
    expect(state.liveAllocs(job)).toEqual([]);
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
    state.nowMs += 60_000;
    state.settle(state.store.get("evaluations", createdEvaluations[0]?.ID as string) as Evaluation);
    expect(state.liveAllocs(job)).toHaveLength(1);
  });

  test("has more time if they take long to exit", () => {
    // With the 5 seconds of `kill_timeout`, that is 27 seconds more than the node's head start.
    const { state, job, alloc } = prepared({ StopAfterClientDisconnect: 60e9, ShutdownDelay: 30e9 });
    setNode(state, alloc.NodeID, "down");
    const { createdEvaluations } = state.settle(state.evaluation(job, "node-update"));
    expect(createdEvaluations[0]?.WaitUntil).toBe("2027-01-15T08:01:27Z");
    state.nowMs += 86_000;
    expect(state.evaluate(state.evaluation(job)).plan).toBeNull();
  });

  test("without a disconnect block is as good as down", () => {
    const { state, job, alloc } = prepared({});
    cutOff(state, job, alloc);
    expect(row(state, alloc).ClientStatus).toBe("lost");
    expect(state.liveAllocs(job)).toHaveLength(1);
  });
});

describe("a copy with stop_on_client_after, whose node goes down as its job changes", () => {
  const group = { Disconnect: { StopOnClientAfter: 60e9 }, Update: { MaxParallel: 2 } };

  test.each([
    ["a release", [{ task: { Env: { RELEASE: "2" } } }]],
    ["a lower count, and then a higher one", [{ count: 1 }, { count: 2 }]],
  ])("is replaced only after that time, also with %s", (_, changes) => {
    const state = new TestState();
    const [first, second] = [state.addNode(), state.addNode()];
    const job = makeJob({ group, count: 2 });
    state.settle(state.register(job));
    const old = state.liveAllocs(job).find(({ Name }) => Name === "web.g[1]");
    // A release takes an unhealthy copy first.
    for (const alloc of state.liveAllocs(job)) state.report(alloc, "running", alloc !== old);
    setNode(state, old.NodeID, "down");
    for (const change of changes) state.settle(state.register(makeJob({ group, count: 2, ...change })));
    const copies = () => state.liveAllocs(job).filter(({ Name }) => Name === old.Name);
    expect(copies()).toEqual([]);
    state.nowMs += 61_000;
    state.settle(state.evaluation(job));
    expect(copies()).toMatchObject([{ NodeID: old.NodeID === first.ID ? second.ID : first.ID }]);
  });
});

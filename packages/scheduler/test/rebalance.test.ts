import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { planRebalance } from "../src/rebalance.js";
import { makeJob, TestState } from "./fixtures.js";

/** A cluster in which node k was the only one when `counts[k]` allocations of the job were placed. */
function crowded(counts: number[], options = {}) {
  const state = new TestState();
  const nodes = counts.map((_, at) => state.addNode({ Name: `n${at}`, SchedulingEligibility: "ineligible" }));
  const allow = (nodeID: string, eligibility: string) =>
    state.apply("nodeEligibility", { nodeID, eligibility, nowMs: state.nowMs, evaluations: [] });
  let job = makeJob();
  let count = 0;
  for (const [at, { ID }] of nodes.entries()) {
    for (const other of nodes) allow(other.ID, other.ID === ID ? "eligible" : "ineligible");
    count += counts[at];
    job = makeJob({ count, ...options, group: { Update: { MaxParallel: 0 }, ...options.group } });
    state.settle(state.register(job));
  }
  for (const { ID } of nodes) allow(ID, "eligible");
  return { state, nodes };
}

function plan(state: TestState) {
  const view = state.store.snapshotView();
  const steps = planRebalance(view, view.scan("jobs"), state.random);
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

test("a plan evens a group out with the fewest moves", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(7), { minLength: 2, maxLength: 5 }), (counts) => {
      const { Moves } = plan(crowded(counts).state);
      const after = counts.map((count, at) => {
        const [left, came] = ["FromNodeName", "NodeName"].map((key) => Moves.filter((move) => move[key] === `n${at}`));
        return count - left.length + came.length;
      });
      expect(Math.max(...after) - Math.min(...after)).toBeLessThanOrEqual(1);
      const total = counts.reduce((sum, count) => sum + count, 0);
      const even = (rank: number) => Math.floor(total / counts.length) + Number(rank < total % counts.length);
      const surplus = [...counts].sort((a, b) => b - a).map((count, rank) => Math.max(0, count - even(rank)));
      expect(Moves).toHaveLength(surplus.reduce((sum, count) => sum + count, 0));
    }),
    { numRuns: 40 },
  );
});

test("an allocation moves to the node that its affinity prefers", () => {
  const Affinities = [{ LTarget: "${node.unique.name}", RTarget: "n1", Operand: "=", Weight: 100 }];
  expect(plan(crowded([1, 0], { job: { Affinities } }).state).Moves).toMatchObject([
    { NodeName: "n1", Reason: "its spread or affinity prefers that node" },
  ]);
});

test("with the algorithm spread, the jobs of a pool do not all move to the one empty node", () => {
  const state = new TestState();
  state.addNode({ Name: "old" });
  for (const id of "abcd")
    state.settle(state.register(makeJob({ id, cpu: 900, memoryMB: 1800, group: { Update: { MaxParallel: 0 } } })));
  state.addNode({ Name: "new" });
  expect(plan(state).Moves).toEqual([]);
  const config = { ...state.store.get("schedulerConfig", "config"), SchedulerAlgorithm: "spread" };
  state.apply("schedulerConfigSet", { config });
  expect(plan(state).Moves.map(({ Reason }) => Reason)).toEqual(Array(2).fill("that node has less load"));
});

test("a group with a sticky disk stays, and the plan says so", () => {
  const { state } = crowded([4, 0], { group: { EphemeralDisk: { Sticky: true, SizeMB: 10 } } });
  expect(plan(state)).toMatchObject({ Moves: [], Skipped: [{ Reason: "its ephemeral disk is sticky" }] });
});

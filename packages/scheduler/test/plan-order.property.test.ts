import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import { type Node, terminalStatus } from "@steppe/structs";
import * as fc from "fast-check";
import { planFits, type SchedulerResult, type UsageCache } from "../src/index.js";
import { groupDemand, NodeUsage, heldResources } from "../src/nodes/resources.js";
import { makeJob, makeNode, TestState } from "./fixtures.js";

const jobSpec = fc.record({
  type: fc.constantFrom("service", "batch", "system"),
  count: fc.integer({ min: 1, max: 6 }),
  cpu: fc.integer({ min: 50, max: 900 }),
  memoryMB: fc.integer({ min: 10, max: 600 }),
  cores: fc.integer({ min: 0, max: 2 }),
  port: fc.constantFrom(0, 8080, 8081),
});
type JobSpec = typeof jobSpec extends fc.Arbitrary<infer T> ? T : never;

function jobOf({ type, count, cpu, memoryMB, cores, port }: JobSpec, i: number) {
  const Resources = cores > 0 ? { Cores: cores, MemoryMB: memoryMB } : { CPU: cpu, MemoryMB: memoryMB };
  const group = port === 0 ? {} : { Networks: [{ Mode: "host", ReservedPorts: [{ Label: "p", Value: port }] }] };
  return makeJob({ id: `job-${i}`, type, count, group, task: { Resources } });
}

/** Applies a result as the leader's plan applier does: node by node, as far as the newest state still has room. */
function applyChecked(state: TestState, result: SchedulerResult, usages: UsageCache): void {
  const { plan } = result;
  for (const [nodeID, proposed] of plan?.placed ?? []) {
    const stopped = new Set((plan?.changed.get(nodeID) ?? []).map(({ ID }) => ID));
    const around = { placed: [], stopped, snapshotIndex: plan?.snapshotIndex ?? 0 };
    const fit = planFits(state.store, state.store.get("nodes", nodeID), proposed, around);
    // Counted along or counted anew, the answer is the same.
    expect(planFits(state.store, state.store.get("nodes", nodeID), proposed, { ...around, usages })).toEqual(fit);
    if (fit.ok) continue;
    plan?.placed.delete(nodeID);
    plan?.changed.delete(nodeID);
  }
  state.applyResult(result);
}

function checkNode(state: TestState, node: Node): void {
  const held = state.store
    .byIndex("allocations", "byNode", node.ID)
    .filter((alloc) => !terminalStatus(alloc))
    .map(heldResources);
  const cores = held.flatMap((holding) => holding.cores);
  const ports = held.flatMap((holding) => holding.ports.map(({ value }) => value));
  const sum = (of: (holding: (typeof held)[number]) => number): number => held.reduce((all, each) => all + of(each), 0);
  expect(sum(({ cpuShares }) => cpuShares)).toBeLessThanOrEqual(node.NodeResources.Cpu.CpuShares);
  expect(sum(({ memoryMB }) => memoryMB)).toBeLessThanOrEqual(node.NodeResources.Memory.MemoryMB);
  expect(new Set(cores).size).toBe(cores.length);
  expect(new Set(ports).size).toBe(ports.length);
}

function clusterOf(seed: number, nodes: number): TestState {
  const state = new TestState(seed);
  const NodeResources = {
    ...makeNode(state.random).NodeResources,
    Cpu: { CpuShares: 2000, TotalCpuCores: 4, ReservableCpuCores: [0, 1, 2, 3] },
    Memory: { MemoryMB: 1500 },
  };
  for (let i = 0; i < nodes; i++) state.addNode({ NodeResources });
  return state;
}

test("plans made on one snapshot over-commit no node, in whatever order they are applied", async () => {
  const order = fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { minLength: 6, maxLength: 6 });
  await fc.assert(
    fc.property(fc.array(jobSpec, { minLength: 2, maxLength: 6 }), order, fc.nat(), (specs, keys, seed) => {
      const state = clusterOf(seed, 3);
      const usages = state.usages();
      const evaluations = specs.map((spec, i) => state.register(jobOf(spec, i)));
      const results = evaluations.map((evaluation) => state.evaluate(evaluation));
      const shuffled = results.map((result, i) => ({ result, key: keys[i] ?? 0 })).sort((a, b) => a.key - b.key);
      for (const { result } of shuffled) {
        applyChecked(state, result, usages);
        for (const node of state.store.scan("nodes")) checkNode(state, node);
      }
      // What was left out is made good by another look, after which there is nothing to do but wait.
      for (const job of [...state.store.scan("jobs")]) state.settle(state.evaluation(job));
      for (const node of state.store.scan("nodes")) checkNode(state, node);
      for (const job of [...state.store.scan("jobs")])
        expect([...(state.evaluate(state.evaluation(job)).plan?.placed.values() ?? [])]).toEqual([]);
    }),
    { numRuns: 40, seed: 7 },
  );
});

test("a node has a shortage of something exactly where a group does not fit", async () => {
  await fc.assert(
    fc.property(jobSpec, fc.array(jobSpec, { maxLength: 4 }), fc.nat(), (spec, others, seed) => {
      const state = clusterOf(seed, 1);
      others.forEach((other, i) => state.settle(state.register(jobOf(other, i))));
      const [node] = [...state.store.scan("nodes")] as [Node];
      const usage = new NodeUsage(node);
      for (const alloc of state.store.byIndex("allocations", "byNode", node.ID))
        if (!terminalStatus(alloc)) usage.add(heldResources(alloc));
      const [group] = jobOf(spec, 99).TaskGroups;
      const demand = groupDemand(group as never);
      const random = seededRandom(seed);
      expect(usage.shortages(demand, random).length === 0).toBe(usage.fits(demand, random).ok);
    }),
    { numRuns: 60, seed: 7 },
  );
});

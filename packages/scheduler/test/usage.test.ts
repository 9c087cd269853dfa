import { expect, test } from "@jest/globals";
import type { Allocation, Node } from "@steppe/structs";
import { terminalStatus } from "@steppe/structs";
import * as fc from "fast-check";
import { heldResources, NodeUsage } from "../src/nodes/resources.js";
import { UsageCache, UsageMap } from "../src/nodes/usage.js";
import { makeJob, TestState } from "./fixtures.js";

type View = ReturnType<TestState["store"]["snapshotView"]>;

function reading(view: View, node: Node): NodeUsage {
  const usage = new NodeUsage(node);
  for (const alloc of view.byIndex("allocations", "byNode", node.ID))
    if (!terminalStatus(alloc)) usage.add(heldResources(alloc));
  return usage;
}

const totals = ({ cpuShares, memoryMB, diskMB, allocs }: NodeUsage): unknown => ({
  cpuShares,
  memoryMB,
  diskMB,
  allocs,
});

/** A node, and the allocations of a job that are placed on it. */
function setUp(count: number): { state: TestState; node: Node; allocs: Allocation[] } {
  const state = new TestState();
  const { ID } = state.addNode();
  const job = makeJob({ count, cpu: 20 });
  state.settle(state.register(job));
  return { state, node: state.store.get("nodes", ID) as Node, allocs: state.allocs(job) };
}

test("what is in use is read anew for another view, unless somebody tells of each change: then it is counted along", () => {
  const { state, node, allocs } = setUp(3);
  let reads = 0;
  const views = (): View => {
    const view = state.store.snapshotView();
    return new Proxy(view, {
      get: (target, name: keyof View) => {
        if (name === "byIndex") reads++;
        const value: unknown = target[name];
        return typeof value === "function" ? (value.bind(target) as unknown) : value;
      },
    });
  };
  const [first, second] = allocs as [Allocation, Allocation];
  const told = state.usages();
  const alone = new UsageCache();
  for (const cache of [alone, told]) for (let i = 0; i < 2; i++) expect(cache.of(views(), node).allocs).toBe(3);
  expect(reads).toBe(2);
  state.report(first, "complete");
  expect(told.of(views(), node).allocs).toBe(2);
  expect(reads).toBe(2);
  expect(alone.of(views(), node).allocs).toBe(2);
  expect(reads).toBe(3);
  state.report(second, "running");
  expect(told.of(views(), node).allocs).toBe(2);
  expect(told.of(views(), { ...node }).allocs).toBe(2);
  expect(reads).toBe(4);
});

test("whatever views are looked at after whatever changes, nobody is given what another view shows", async () => {
  const change = fc.record({ alloc: fc.nat(3), status: fc.constantFrom("running", "complete", "failed", "pending") });
  const look = fc.record({ age: fc.nat(3) });
  await fc.assert(
    fc.property(fc.array(fc.oneof(change, look), { maxLength: 40 }), (steps) => {
      const { state, node, allocs } = setUp(4);
      const cache = state.usages();
      const views = [state.store.snapshotView()];
      for (const step of steps) {
        if ("status" in step) {
          state.report(allocs[step.alloc] as Allocation, step.status);
          views.unshift(state.store.snapshotView());
          continue;
        }
        // Evaluations are computed on views that are a little old at times.
        const view = views[Math.min(step.age, views.length - 1)] as View;
        expect(totals(cache.of(view, node))).toEqual(totals(reading(view, node)));
      }
    }),
    { numRuns: 50 },
  );
});

test("an evaluation reads a node once, also where the node has changed since its view", () => {
  const { state, node, allocs } = setUp(3);
  const usages = new UsageMap(state.store.snapshotView(), undefined, state.usages());
  state.report(allocs[0] as Allocation, "complete");
  expect(usages.of(node).allocs).toBe(3);
  expect(usages.of(node)).toBe(usages.of(node));
});

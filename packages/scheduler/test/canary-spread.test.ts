import { expect, test } from "@jest/globals";

import { makeJob, TestState } from "./fixtures.js";

const group = { Update: { Canary: 2 }, Spreads: [{ Attribute: "${node.unique.id}", Weight: 100 }] };
const web = (release: string) => makeJob({ count: 2, group, task: { Env: { release } } });

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

/** The number of nodes that have a canary, if the old copies were placed before some nodes joined. */
function nodesWithCanaries(seed: number, nodes: number, laterNodes: number): number {
  const state = new TestState(seed);
  for (let node = 0; node < nodes; node++) state.addNode();
  state.settle(state.register(web("1")));
  for (const alloc of state.liveAllocs(web("1"))) state.report(alloc, "running", true);
  for (let node = 0; node < laterNodes; node++) state.addNode();
  state.settle(state.register(web("2")));
  const canaries = state.liveAllocs(web("2")).filter(({ DeploymentStatus }) => DeploymentStatus?.Canary);
  return new Set(canaries.map(({ NodeID }) => NodeID)).size;
}

test.each([
  ["two of three nodes", 3, 0],
  ["both of two nodes", 2, 0],
  ["one of two nodes", 1, 1],
  ["one of three nodes", 1, 2],
])("two canaries with a spread share no node, if the old copies are on %s", (_, nodes, laterNodes) => {
  expect(SEEDS.map((seed) => nodesWithCanaries(seed, nodes, laterNodes))).toEqual(SEEDS.map(() => 2));
});

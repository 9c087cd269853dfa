import { expect, test } from "@jest/globals";

import { makeJob, TestState } from "./fixtures.js";

const group = { Update: { Canary: 2 }, Spreads: [{ Attribute: "${node.unique.id}", Weight: 100 }] };
const web = (release: string) => makeJob({ count: 2, group, task: { Env: { release } } });

test.each([1, 2, 3, 4, 5, 6, 7, 8])("two canaries with a spread share no node, with seed %d", (seed) => {
  const state = new TestState(seed);
  for (let node = 0; node < 3; node++) state.addNode();
  state.settle(state.register(web("1")));
  for (const alloc of state.liveAllocs(web("1"))) state.report(alloc, "running", true);
  state.settle(state.register(web("2")));
  const canaries = state.liveAllocs(web("2")).filter(({ DeploymentStatus }) => DeploymentStatus?.Canary);
  expect(new Set(canaries.map(({ NodeID }) => NodeID)).size).toBe(2);
});

import { expect, test } from "@jest/globals";

import { optionsOf, simulate } from "../src/index.js";

// More nodes than the plan applier checks without yielding to the event loop.
const WORKLOAD = { nodes: 70, seconds: 6, clients: 1, thinkMs: 200, servers: 3 };

test.each([1, 2])("no node is overfull after any entry while large plans compete (seed %d)", async (seed) => {
  const { violation, counts } = await simulate(seed, optionsOf(seed, WORKLOAD));
  expect(violation?.message).toBeUndefined();
  expect(counts["placed"]).toBeGreaterThanOrEqual(WORKLOAD.nodes);
});

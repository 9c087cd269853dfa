// Short stories in which the model has once required something that the manual does not say.
import { expect, test } from "@jest/globals";

import { scriptOf, simulateProduct } from "../src/index.js";

async function storyOf(seed: number, steps: number[], jobs?: string[]): Promise<string> {
  const { violation, story } = await simulateProduct(scriptOf(seed, { servers: 1, steps, ...(jobs && { jobs }) }));
  expect(violation?.message).toBeUndefined();
  return story.join("\n");
}

test("a sysbatch run has failed if its node is purged before it starts, although the machine returns", async () => {
  expect(await storyOf(7079, [5, 6, 8])).toMatch(/agent of n2 is away.*job run sweep.*node purge n2/s);
});

test("a start after a revert to a stopped version runs that version", async () => {
  expect(await storyOf(7035, [21, 22, 30, 44, 46], ["shipper"])).toMatch(/job revert shipper 1.*job start shipper/s);
});

import { expect, test } from "@jest/globals";

import { simulateAlerts } from "../src/index.js";

// Each of these seeds has found a fault of the product.
test.each([3, 17, 78])("alerts keep the manual's promises, with seed %i", async (seed) => {
  const { violation, story, commands } = await simulateAlerts(seed);
  const again = `Again: npm run sim -- --alerts --seed ${seed} --replay`;
  if (violation) throw new Error([...story.slice(-60), violation.message, again].join("\n"));
  expect([...commands]).toEqual(expect.arrayContaining(["alertsSet", "problemsUpdate"]));
  expect(story.join("\n")).toMatch(/(WARNING|CRITICAL): .*ENDED: /s);
});

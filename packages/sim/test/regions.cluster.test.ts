import { expect, test } from "@jest/globals";

import { COMMAND_IDS } from "../../state/src/commands/ids.js";
import { regionScriptOf, simulateRegions } from "../src/index.js";

test.each([4, 36, 5146, 5274])("several regions keep the manual's promises, with seed %i", async (seed) => {
  const { violation, story, commands } = await simulateRegions(regionScriptOf(seed));
  const again = `Again: npm run sim -- --regions --seed ${seed} --replay`;
  if (violation) throw new Error([...story.slice(-60), violation.message, again].join("\n"));
  expect(Object.values(COMMAND_IDS).filter((name) => name.startsWith("multiregion") && !commands.has(name))).toEqual(
    [],
  );
});

import { expect, test } from "@jest/globals";

import { openPage } from "../../support/manual/reader.js";

test("every block of the tutorial does what it says", async () => {
  await using reader = await openPage("docs/getting-started/tutorial.md");
  expect(reader.steps.length).toBeGreaterThan(5);
  // test/release/manual/guides.test.ts types the blocks that need Docker.
  await reader.terminal.follow(reader.steps.filter(({ marks }) => !marks.includes("needs Docker")));
  expect(await reader.terminal.type("steppe var get -item user nomad/jobs/example")).toBe("admin");
});

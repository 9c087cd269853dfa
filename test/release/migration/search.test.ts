// Tags: never-repeat
// Three seeds of the search over switches. test/soak/migration/switch-search.test.ts has the long run.
import { test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { searchSeeds } from "../../support/peers/migration/search-seeds.js";

const COUNT = 3;

unlessMissing(missingPrograms("nomad")).describe("disturbed switches between Nomad and Steppe", () => {
  test(
    "in the end each job runs on one side, as it was last approved, and is listed there",
    () => searchSeeds(COUNT),
    600_000 + COUNT * 60_000,
  );
});

// The search over switches, with STEPPE_SWITCH_SEEDS seeds.
import { test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { searchSeeds } from "../../support/peers/migration/search-seeds.js";

const COUNT = Number(process.env["STEPPE_SWITCH_SEEDS"] ?? 200);

unlessMissing(missingPrograms("nomad")).describe("disturbed switches between Nomad and Steppe", () => {
  test(
    "in the end each job runs on one side, as it was last approved, and is listed there",
    () => searchSeeds(COUNT),
    600_000 + COUNT * 60_000,
  );
});

import { expect, test } from "@jest/globals";

import type { ScriptedRelease } from "../src/index.js";
import { runReleases } from "./release-runs.js";

test("the last two healthy releases outlast four that are reverted, and late crashes leave the domain served", async () => {
  const failure = { role: "web", bug: "crash" } as const;
  const failed = [false, true, false, true].map((crashesLate): ScriptedRelease => ({
    change: "web's setting",
    failure,
    crashesLate,
  }));
  const { outcomes } = await runReleases([{ change: "nothing" }, { change: "web's setting" }, ...failed]);
  expect(outcomes.map(({ end }) => end)).toEqual([0, 0, 1, 1, 1, 1]);
});

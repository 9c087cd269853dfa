// `simulateReleases` checks that no migration or launch runs twice at once, and that the file is released in the end.
import { describe, expect, test } from "@jest/globals";

import { runScript } from "./release-runs.js";

describe.each(["migrate", "report"] as const)("the node of %s is away", (work) => {
  test.each([
    ["no agent", 0, 180, "nothing"],
    ["no agent", 3000, 700, "nothing"],
    ["cut off", 3000, 700, "change"],
    ["cut off", 0, 180, "stop"],
    ["no agent", 3000, 700, "stop"],
    ["cut off", 3000, 700, "purge"],
  ] as const)(
    "with %s after %i ms, for %i s, and the team's reaction is %s",
    async (cause, afterMs, seconds, reaction) => {
      const absence = { work, cause, afterMs, seconds, reaction };
      const { story } = await runScript({ seed: 1, pullSeconds: 70, releases: [{ change: "nothing" }], absence });
      expect(story).toContain(work === "migrate" ? "steppe cluster remove -force" : "refused");
    },
  );
});

import { expect, test } from "@jest/globals";

import { runReleases } from "./release-runs.js";

test("a release that is healthy in part has ended its deployment when the command exits", async () => {
  const interruption = { kind: "node down", registration: 1 } as const;
  const { outcomes, story } = await runReleases([
    { change: "added service" },
    { change: "added service's setting", interruption },
  ]);
  expect(outcomes[1].end).toBe(0);
  expect(story).toMatch(/is healthy, except for db.*\n.*the command ends: 0/);
});

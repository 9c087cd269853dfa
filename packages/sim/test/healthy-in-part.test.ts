import { expect, test } from "@jest/globals";

import { releaseScriptOf } from "../src/index.js";
import { runReleases, runScript } from "./release-runs.js";

test("a release that is healthy in part has ended its deployment when the command exits", async () => {
  const interruption = { kind: "node down", registration: 1 } as const;
  const { outcomes, story } = await runReleases([
    { change: "added service" },
    { change: "added service's setting", interruption },
  ]);
  expect(outcomes[1].end).toBe(0);
  expect(story).toMatch(/is healthy, except for db.*\n.*the command ends: 0/);
});

test("the command also waits for a deployment that the scheduler has not begun at its first look", async () => {
  const script = releaseScriptOf(698912503);
  const { outcomes } = await runScript({
    ...script,
    releases: script.releases.slice(0, 2),
    absence: undefined,
    ending: undefined,
  });
  expect(outcomes[1].end).toBe(0);
});

import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { until } from "../../../../../test/support/until.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { CheckRunner } from "../../../src/hooks/services/check-runner.js";

test("a check that fails during a backup's pause neither changes its status nor restarts the task", async () => {
  const clock = new ManualClock();
  const seen: string[] = [];
  const runner = new CheckRunner({
    check: {
      InitialStatus: "passing",
      Interval: 1e9,
      Timeout: 1e9,
      FailuresBeforeCritical: 0,
      CheckRestart: { Limit: 1 },
    },
    probe: () => Promise.resolve({ status: "critical", output: "timeout", code: 0 }),
    wasPausedSince: () => seen.length === 0,
    onResult: (state) => seen.push(state),
    onChange: () => undefined,
    onLimit: () => seen.push("restart"),
    clock,
    random: seededRandom(1),
  });
  runner.start();
  await until(() => seen.length > 0);
  clock.advance(1100);
  await until(() => seen.length > 1);
  runner.stop();
  expect(seen).toEqual(["passing", "critical", "restart"]);
});

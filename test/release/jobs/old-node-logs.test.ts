import { join } from "node:path";

import { expect } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { runJob } from "../../support/processes/shell-tasks.js";
import { cluster, jobLogs, shellJob, startReading, untilRunning } from "../../support/processes/logging-cluster.js";

unlessMissing(withoutReleased).test("an older node's lines are estimated, and exact after its upgrade", async () => {
  cluster.start("old", { program: await buildReleased("71f135ec", join(cluster.directory, "released")) });
  const script = 'i=0; while :; do i=$((i + 1)); echo "line $i" >&2; sleep 0.2; done';
  await runJob(cluster, "s1", shellJob("legacy", script, { old: 1 }));
  await untilRunning("legacy", 0, 1);
  const follower = startReading("s1", "-f", "legacy");
  await until(() => follower.lines.length >= 5, "lines from the older node");
  expect(follower.lines[0]).toMatchObject({ Data: "line 1\n", Estimated: true });
  expect((await jobLogs("-n=1", "-grep=e [23]$", "legacy")).stdout).toMatch(/^\S+Z~ .* \| line 3\n$/);

  await cluster.kill("old", "SIGTERM");
  cluster.start("old");
  await until(() => follower.lines.filter(({ Estimated }) => !Estimated).length >= 3, "lines with exact times");
  expect(follower.lines.map(({ Data }) => Data)).toEqual(follower.lines.map((_, at) => `line ${at + 1}\n`));
});

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { Attachments } from "../../src/docker/attachments.js";
import { preparedTask, removeTemporaryDirectories } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

test("after a reboot, a command that had started is reported as interrupted", async () => {
  const [task, clock] = [await preparedTask(), new ManualClock()];
  const start = (agent: Attachments) => agent.start(undefined, task, false, (beforeStart) => beforeStart("id"));
  const first = new Attachments(clock);
  const started = start(first);
  const attach = await until(() => first.find(task.allocationId, task.taskName));
  await Promise.all([attach({ detaches: true }), started]);
  await expect(start(new Attachments(clock))).rejects.toThrow("may have done a part of its work");
});

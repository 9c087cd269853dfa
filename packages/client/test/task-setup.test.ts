import { afterEach, describe, expect, test } from "@jest/globals";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { NotReady } from "../src/hooks/hook.js";
import { templateMessage } from "../src/tasks/task-events.js";
import { removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";

afterEach(removeTemporaryDirectories);

describe("a task whose hook never becomes ready", () => {
  const hook = { name: "never", ensure: () => Promise.reject(new NotReady(templateMessage("Missing: a variable"))) };

  test.each([
    ["waits while its allocation is wanted", false, 0, undefined],
    ["fails after a minute once its allocation is stopped", true, 0, "Missing: a variable"],
    ["does not count the time without servers", true, 50_000, undefined],
  ])("%s", async (_name, isStopped, outageMs, expected) => {
    const clock = new ManualClock();
    const { setup, task } = await setUpTask([() => ({ forTask: () => hook })], {}, { clock });
    task.isStopped = isStopped;
    let failure: string | undefined;
    const prepared = setup.prepare().catch((error: Error) => (failure = error.message));
    await clock.pass(55_000);
    expect(failure).toBeUndefined();
    task.outageMs = outageMs;
    await clock.pass(25_000);
    expect(failure).toBe(expected);
    await setup.stop("finished");
    await prepared;
  });
});

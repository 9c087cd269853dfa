import { expect, test } from "@jest/globals";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { StopSchedule } from "../src/watchdog/stop-schedule.js";

function startWatchdog() {
  const [clock, running] = [new ManualClock(), new Set<string>()];
  const startedMs = clock.monotonicMs();
  const schedule = new StopSchedule({
    clock,
    nowMs: () => clock.monotonicMs() - startedMs,
    locate: ({ supervisorDirectory: name }) => ({
      mayRun: () => Promise.resolve(running.has(name)),
      signal: () => Promise.resolve(void running.delete(name)),
      kill: () => Promise.resolve(void running.delete(name)),
    }),
    publish: () => Promise.resolve(),
  });
  const pass = async (seconds: number): Promise<void> => {
    for (let step = 0; step < 4 * seconds; step++) await clock.pass(250);
  };
  return { schedule, running, pass };
}

/** It gets its signal 15 seconds after a missed heartbeat. */
const watched = (task: string, more = {}) => ({
  allocationId: "a",
  task,
  location: { supervisorDirectory: task },
  killTimeoutMs: 5000,
  killAfterMs: 20_000,
  ...more,
});

test("the heartbeats of a node that has returned do not extend the deadline of a lost copy", async () => {
  const { schedule, running, pass } = startWatchdog();
  running.add("lost").add("kept");
  schedule.follow({ dueMs: 0, tasks: [watched("lost"), watched("kept")] });
  await pass(13);
  schedule.follow({ dueMs: 13_000, tasks: [watched("lost", { isLost: true }), watched("kept")] });
  schedule.follow({ dueMs: 14_000, tasks: [watched("lost"), watched("kept")] });
  await pass(1);
  expect([...running]).toEqual(["lost", "kept"]);
  await pass(2);
  expect([...running]).toEqual(["kept"]);
});

test("a directory in which nothing ran at one deadline is looked at again at the next", async () => {
  const { schedule, running, pass } = startWatchdog();
  schedule.follow({ dueMs: 0, tasks: [watched("late")] });
  await pass(16);
  expect(schedule.isIdle).toBe(true);
  schedule.follow({ dueMs: 16_000 });
  running.add("late");
  await pass(16);
  expect([...running]).toEqual([]);
});

import { expect, test } from "@jest/globals";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { StopSchedule } from "../src/watchdog/stop-schedule.js";

function startWatchdog() {
  const [clock, running, signals] = [new ManualClock(), new Set<string>(), [] as string[]];
  const startedMs = clock.monotonicMs();
  const schedule = new StopSchedule({
    clock,
    nowMs: () => clock.monotonicMs() - startedMs,
    locate: ({ supervisorDirectory: name }) => ({
      mayRun: () => Promise.resolve(running.has(name)),
      signal: () => Promise.resolve(void (signals.push(name), name === "deaf" || running.delete(name))),
      kill: () => Promise.resolve(void running.delete(name)),
    }),
    publish: () => Promise.resolve(),
  });
  const pass = async (seconds: number): Promise<void> => {
    for (let step = 0; step < 4 * seconds; step++) await clock.pass(250);
  };
  return { schedule, running, signals, pass };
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

test("a successor keeps each deadline, reports the earlier stops, and repeats no signal", async () => {
  const [first, second] = [startWatchdog(), startWatchdog()];
  for (const { running } of [first, second]) running.add("deaf").add("lost").add("kept");
  const tasks = (more = {}) => [
    watched("deaf", more),
    watched("lost", { killAfterMs: 25_000, ...more }),
    watched("kept"),
  ];
  first.schedule.follow({ dueMs: 0, tasks: tasks() });
  first.schedule.follow({ dueMs: 10_000, tasks: tasks({ isLost: true }) });
  for (const { pass } of [first, second]) await pass(16);
  expect(first.signals).toEqual(["deaf"]);

  second.schedule.restore(JSON.parse(JSON.stringify(first.schedule.saved)));
  expect(second.schedule.report).toEqual(first.schedule.report);
  await second.pass(3);
  expect([...second.running]).toEqual(["deaf", "lost", "kept"]);
  await second.pass(2);
  expect([[...second.running], second.signals]).toEqual([["kept"], ["lost"]]);
});

import { expect, test } from "@jest/globals";

import { decode, describeFailure, failureIn, markFailures, TaskEventSchema } from "../../src/index.js";

const STARTED = { Type: "Started" };
const SIGNALED = { Type: "Terminated", ExitCode: 130, Signal: 2 };
const WAITING = { Type: "Restart Waiting" };
const restarting = (RestartReason: string) => ({ Type: "Restarting", RestartReason });
const cleanExit = (seconds: number) => ({ Type: "Terminated", Time: seconds * 1e9 });
const WITHIN_POLICY = restarting("Restart within policy");

function failuresIn(...drafts: object[]): string[] {
  const events = drafts.map((draft) => decode(TaskEventSchema, draft));
  return events.filter((_, at) => markFailures(events)[at]).map((event) => describeFailure("t", event));
}

test.each(["Killing", "Restart Signaled", "Signaling", "Waiting for shutdown delay"])(
  "an exit after %s is no failure, even if a restart began to wait in between",
  (Type) => {
    expect(failuresIn(STARTED, { Type }, SIGNALED)).toEqual([]);
    expect(failuresIn(STARTED, { Type }, WAITING, SIGNALED)).toEqual([]);
    expect(failuresIn(STARTED, { Type }, WAITING, WAITING, SIGNALED)).toEqual([]);
  },
);

test("a crash is a failure while a restart waits, and after an earlier requested stop", () => {
  const crash = ["t was ended by signal 2"];
  expect(failuresIn(STARTED, WAITING, SIGNALED)).toEqual(crash);
  expect(failuresIn({ Type: "Restart Signaled" }, SIGNALED, restarting(""), STARTED, WAITING, SIGNALED)).toEqual(crash);
});

test("a requested restart does not become a crash when its request is no longer among the events", () => {
  expect(failuresIn(SIGNALED, restarting(""), STARTED)).toEqual([]);
  expect(failuresIn(SIGNALED, WITHIN_POLICY, STARTED)).toEqual(["t was ended by signal 2"]);
});

test("a clean exit is a failure if the task should have run on, and ran briefly or has used up its restarts", () => {
  const exceeded = restarting("Exceeded allowed attempts 2 in interval 30m0s, applying a delay");
  expect(failuresIn(STARTED, cleanExit(59), WITHIN_POLICY)).toEqual(["t exited with code 0"]);
  expect(failuresIn(STARTED, cleanExit(300), exceeded)).toEqual(["t exited with code 0"]);
  expect(failuresIn(STARTED, cleanExit(3600), WITHIN_POLICY)).toEqual([]);
  expect(failuresIn(STARTED, cleanExit(1))).toEqual([]);
  // A finished prestart task, when a user restarts all tasks.
  expect(failuresIn(STARTED, cleanExit(1), restarting(""))).toEqual([]);
  expect(failuresIn(STARTED, { Type: "Restart Signaled" }, cleanExit(1), restarting(""))).toEqual([]);
});

test("a restart by check_restart is one failure, which names the check", () => {
  const reason = 'healthcheck: check "c" unhealthy';
  const signaled = { Type: "Restart Signaled", RestartReason: reason, DisplayMessage: reason };
  expect(failuresIn(STARTED, signaled, SIGNALED, WITHIN_POLICY)).toEqual([`t: ${reason}`]);
});

test.each(["Started", "Terminated", "Restart Waiting"])(
  "finding a failure among many events %s takes linear work",
  (Type) => {
    const failure = { Type: "Terminated", ExitCode: 1, Signal: 0 };
    const countReads = (length: number) => {
      let reads = 0;
      const events = [failure, ...Array.from({ length }, () => ({ Type, ExitCode: 0, Signal: 0 }))];
      const Events = new Proxy(events, { get: (target, key) => (reads++, target[key]) });
      expect(failureIn({ Events })).toBe(failure);
      return reads;
    };
    expect(countReads(1000)).toBeLessThan(11 * countReads(100));
  },
);

test.each(["Template", "Alloc Unhealthy", "Driver"])(
  "an exit is no failure if the event %s comes during the stop",
  (Type) => {
    for (const request of ["Killing", "Restart Signaled"]) {
      const restart = [STARTED, { Type: request }, { Type }, SIGNALED, restarting(""), STARTED];
      expect(failuresIn(...restart)).toEqual([]);
      expect(failuresIn(...restart, { Type }, SIGNALED)).toEqual(["t was ended by signal 2"]);
    }
    // A task can outlive a signal.
    expect(failuresIn(STARTED, { Type: "Signaling" }, { Type }, SIGNALED)).toHaveLength(1);
  },
);

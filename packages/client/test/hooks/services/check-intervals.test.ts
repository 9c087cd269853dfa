import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { CheckRunner } from "../../../src/hooks/services/check-runner.js";

/** The state at each of these seconds of a container's default check, whose probe fails in the given span. */
async function statesAt(seconds: number[], isObserved: boolean, [from, to]: number[], hangs = false) {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  const elapsed = () => (clock.monotonicMs() - startMs) / 1000;
  const runner = new CheckRunner({
    check: {
      ContainerHealthcheck: true,
      Interval: 30e9,
      Timeout: 30e9,
      SuccessBeforePassing: 0,
      FailuresBeforeCritical: 2,
    },
    probe: (timeoutMs) => {
      if (elapsed() < from || elapsed() >= to) return Promise.resolve({ status: "passing" });
      return new Promise((resolve) => clock.after(hangs ? timeoutMs : 0, () => resolve({ status: "critical" })));
    },
    isObserved,
    onChange: () => undefined,
    clock,
    random: seededRandom(1),
  });
  runner.start();
  const states: string[] = [];
  for (const second of seconds) {
    while (elapsed() < second) await clock.pass(250);
    states.push(runner.state);
  }
  runner.stop();
  return states;
}

test("a canary whose check begins to fail just after it is healthy is critical before its promotion", async () => {
  expect(await statesAt([10, 18], true, [10, Infinity])).toEqual(["passing", "critical"]);
  expect(await statesAt([10, 18], false, [10, Infinity])).toEqual(["passing", "passing"]);
});

test("its first failure, or a probe that hangs, makes its status unknown", async () => {
  expect(await statesAt([12.5], true, [10, Infinity])).toEqual(["pending"]);
  expect(await statesAt([14, 18, 120], true, [10, Infinity], true)).toEqual(["passing", "pending", "critical"]);
});

test("its recovery shows as soon", async () => {
  expect(await statesAt([39, 43], true, [20, 40])).toEqual(["critical", "passing"]);
});

test("afterwards it has the tolerance of its own interval", async () => {
  expect(await statesAt([80, 130], true, [30, Infinity])).toEqual(["passing", "critical"]);
});

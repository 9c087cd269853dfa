import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { CheckRunner } from "../../../src/hooks/services/check-runner.js";

const statesAt = async (...args: Parameters<typeof looksAt>) => (await looksAt(...args)).map(({ state }) => state);

/** A container's default check at each of these seconds. Its probe fails in the given span. */
async function looksAt(seconds: number[], isObserved: boolean, [from, to]: number[], hangs = false) {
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
      if (elapsed() < from || elapsed() >= to) return Promise.resolve({ status: "passing", output: "ok" });
      return new Promise((resolve) => clock.after(hangs ? timeoutMs : 0, () => resolve({ status: "critical" })));
    },
    isObserved,
    onChange: () => undefined,
    clock,
    random: seededRandom(1),
  });
  runner.start();
  const looks: { state: string; outputs: string[] }[] = [];
  for (const second of seconds) {
    while (elapsed() < second) await clock.pass(250);
    looks.push({ state: runner.state, outputs: [runner.result.Output, runner.report] });
  }
  runner.stop();
  return looks;
}

test("a canary whose check begins to fail just after it is healthy is critical before its promotion", async () => {
  expect(await statesAt([10, 18], true, [10, Infinity])).toEqual(["passing", "critical"]);
  expect(await statesAt([10, 18], false, [10, Infinity])).toEqual(["passing", "passing"]);
});

test("its first failure, or a probe that hangs, makes its status unknown", async () => {
  expect(await statesAt([12.5], true, [10, Infinity])).toEqual(["pending"]);
  expect(await statesAt([14, 18, 120], true, [10, Infinity], true)).toEqual(["passing", "pending", "critical"]);
});

test("the output of a probe that hangs says so, until a probe ends", async () => {
  const hang = "nomad: the check hangs: it has not ended within 5 s";
  const looks = await looksAt([14, 18, 50], true, [10, 20], true);
  expect(looks.map(({ outputs }) => outputs)).toEqual([
    ["ok", "ok"],
    [hang, hang],
    ["ok", "ok"],
  ]);
});

test("its recovery shows as soon", async () => {
  expect(await statesAt([39, 43], true, [20, 40])).toEqual(["critical", "passing"]);
});

test("afterwards it has the tolerance of its own interval", async () => {
  expect(await statesAt([80, 130], true, [30, Infinity])).toEqual(["passing", "critical"]);
});

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";
import { Deadlines } from "../../src/loops/deadlines.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { TestLeader } from "../fixtures.js";

function setUp(expire: (keys: string[]) => Promise<unknown>, batchSize = 1) {
  const clock = new ManualClock();
  const leader = new TestLeader(clock);
  const deadlines = new Deadlines(leader, { action: "test", resolutionMs: 100, batchSize, expire });
  deadlines.start();
  return { clock, leader, deadlines };
}

test("a key expires once, never early and at most one resolution late, however it is moved", async () => {
  const step = fc.record({ key: fc.constantFrom("a", "b", "c"), delayMs: fc.option(fc.nat(900)), thenMs: fc.nat(400) });
  await fc.assert(
    fc.property(fc.array(step), async (steps) => {
      const due = new Map<string, number>();
      const lateness: number[] = [];
      const { clock, deadlines } = setUp(([key = ""]) => {
        lateness.push(clock.monotonicMs() - (due.get(key) ?? NaN));
        due.delete(key);
        return Promise.resolve();
      });
      for (const { key, delayMs, thenMs } of steps) {
        if (delayMs === null) {
          deadlines.delete(key);
          due.delete(key);
        } else {
          deadlines.set(key, delayMs);
          due.set(key, clock.monotonicMs() + delayMs);
        }
        await clock.pass(thenMs);
      }
      await clock.pass(1000);
      expect(lateness.filter((ms) => !(ms >= 0 && ms <= 100))).toEqual([]);
      expect([due.size, deadlines.size]).toEqual([0, 0]);
    }),
  );
});

test.each([
  ["renewed", (deadlines: Deadlines) => deadlines.set("a", 60_000)],
  ["deleted", (deadlines: Deadlines) => deadlines.delete("a")],
])("a loop no longer fails when the key that it could not expire is %s", async (_, change) => {
  const { clock, deadlines } = setUp(() => Promise.reject(new Error("refused")));
  const reports: (string | undefined)[] = [];
  deadlines.start({ report: (error) => void reports.push(error) });
  deadlines.set("a", 100);
  await clock.pass(300);
  expect(reports).toEqual(["refused"]);
  change(deadlines);
  expect(reports).toEqual(["refused", undefined]);
});

test("a refused expiry is retried every second, with one warning, until it succeeds", async () => {
  let calls = 0;
  const { clock, leader, deadlines } = setUp(() =>
    ++calls < 4 ? Promise.reject(new Error("full")) : Promise.resolve(),
  );
  deadlines.set("a", 60_000);
  await clock.pass(63_000);
  expect([calls, deadlines.size, leader.warnings.length]).toEqual([4, 0, 1]);
});

test.each(["set", "delete", "stop"] as const)("%s during a refused expiry cancels the retry", async (method) => {
  const refusals: ((error: Error) => void)[] = [];
  const { clock, deadlines } = setUp(() => new Promise((_, reject) => refusals.push(reject)));
  deadlines.set("a", 100);
  await clock.pass(100);
  expect(deadlines.isExpiring("a")).toBe(true);
  deadlines[method]("a", 60_000);
  refusals[0]?.(new Error("full"));
  await clock.pass(0);
  await clock.pass(59_000);
  expect([refusals.length, deadlines.isExpiring("a")]).toEqual([1, false]);
});

test("many keys expire in bounded batches, and one that is renewed while it waits is spared", async () => {
  const batches: string[][] = [];
  const { clock, deadlines } = setUp((keys) => Promise.resolve(batches.push(keys)), 10);
  for (let i = 0; i < 200; i++) deadlines.set(`k${i}`, 100);
  clock.advance(100);
  expect(batches.map((keys) => keys.length)).toEqual(Array(16).fill(10));
  deadlines.set("k199", 60_000);
  await clock.pass(0);
  expect([batches.flat().length, deadlines.size]).toEqual([199, 1]);
});

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../../src/loops/leader-loop.js";
import { LoopRunner } from "../../src/loops/loop-runner.js";
import { TestLeader } from "../fixtures.js";

const PASS_MS = 60_000;

let clock: ManualClock;
let leader: TestLeader;
let runner: LoopRunner;
let queue: LoopQueue;
let runs: string[][];
/** The keys that have work. A successful run removes its keys. */
let work: Set<string>;
let step: (keys: readonly string[], run: LoopRun) => Promise<void> | void;

beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  [runs, work, step] = [[], new Set(), () => undefined];
});
afterEach(() => runner.stop());

async function start(pace: Pace, more: Partial<Reconciler> = {}): Promise<void> {
  const loop: Reconciler = {
    name: "test",
    pace,
    fullPass: { keys: () => [...work], hasWork: (key) => work.has(key) },
    start: (given) => void (queue = given),
    async reconcile(keys, run) {
      runs.push([...keys]);
      await step(keys, run);
      for (const key of keys) work.delete(key);
    },
    ...more,
  };
  runner = new LoopRunner(leader, [loop]);
  runner.start();
  await clock.pass(0);
}

const status = () => runner.status()[0];
const takes = (ms: number) => () => new Promise<void>((resolve) => clock.after(ms, resolve));
const refuse = (): never => {
  throw new Error("the log is full");
};

test("keys within one window run together, once each, in batches", async () => {
  await start({ coalesceMs: 50, batchSize: 2 });
  queue.enqueue("a");
  await clock.pass(49);
  for (const key of ["b", "a", "c"]) queue.enqueue(key);
  expect(runs).toEqual([]);
  await clock.pass(1);
  expect(runs).toEqual([["a", "b"], ["c"]]);
  expect(status()).toMatchObject({ lastRunMs: clock.nowMs(), failures: 0 });
});

test("a key that is queued while it runs waits for that run, and concurrency is bounded", async () => {
  await start({ concurrency: 2 });
  step = takes(100);
  queue.enqueue("a");
  await clock.pass(10);
  for (const key of ["a", "a", "b", "c"]) queue.enqueue(key);
  await clock.pass(89);
  expect(runs.flat()).toEqual(["a", "b"]);
  await clock.pass(1000);
  expect(runs.flat()).toEqual(["a", "b", "a", "c"]);
});

test("the earliest time of a key wins", async () => {
  await start({});
  for (const delayMs of [500, 100, 300]) queue.enqueue("a", delayMs);
  await clock.pass(100);
  expect(runs).toHaveLength(1);
  await clock.pass(1000);
  expect(runs).toHaveLength(1);
});

test("a failed batch is retried with growing delays, and its reason is logged once", async () => {
  await start({ batchSize: 10, retry: { minMs: 100, maxMs: 800 } });
  const times: number[] = [];
  step = () => (times.push(clock.monotonicMs()), refuse());
  queue.enqueue("a");
  queue.enqueue("b");
  await clock.pass(0);
  await clock.pass(5000);
  for (const [attempt, boundMs] of [100, 200, 400, 800, 800].entries()) {
    const delayMs = times[attempt + 1] - times[attempt];
    expect([delayMs >= boundMs / 2, delayMs <= boundMs]).toEqual([true, true]);
  }
  expect(new Set(runs.map(String))).toEqual(new Set(["a,b"]));
  expect(leader.warnings).toEqual([expect.stringContaining("the log is full")]);
  expect(status()).toMatchObject({ lastError: "the log is full", failures: times.length });
  step = () => undefined;
  await clock.pass(800);
  expect(status()).toMatchObject({ lastError: undefined, failures: times.length });
});

test("a key that fails alone is retried alone, and its error stays while others succeed", async () => {
  await start({ batchSize: 10 });
  step = (_keys, run) => run.fail(["a"], new Error("refused"));
  queue.enqueue("a");
  queue.enqueue("b");
  await clock.pass(0);
  expect(status().lastError).toBe("refused");
  await clock.pass(500);
  expect(runs).toEqual([["a", "b"], ["a"]]);
});

test("an interval queues TICK, and a loop that is not needed yet starts after the entry that changes that", async () => {
  await start({ intervalMs: 1000 }, { isNeeded: () => leader.state.count("nodes") > 0 });
  await clock.pass(5000);
  leader.addNode();
  await clock.pass(2000);
  expect(runs).toEqual([[TICK], [TICK]]);
});

test("stop aborts the run, and the key's first run of the next term waits for it", async () => {
  await start({ concurrency: 2 });
  let signal: AbortSignal | undefined;
  step = async (_keys, run) => {
    signal = run.signal;
    await takes(100)();
    run.enqueue("stale");
    refuse();
  };
  queue.enqueue("a");
  queue.enqueue("later", 50);
  await clock.pass(10);
  runner.stop();
  expect(signal?.aborted).toBe(true);
  step = () => undefined;
  runner.start();
  queue.enqueue("a");
  await clock.pass(80);
  expect(runs.flat()).toEqual(["a"]);
  await clock.pass(10_000);
  expect([runs.flat(), status().failures, leader.warnings]).toEqual([["a", "a"], 0, []]);
});

describe("the full pass", () => {
  test("counts work that nothing has queued, but not in the first pass", async () => {
    work.add("left");
    await start({});
    expect([runs, status().repairs]).toEqual([[["left"]], 0]);
    work.add("missed");
    await clock.pass(2 * PASS_MS);
    expect(runs).toEqual([["left"], ["missed"]]);
    expect(status()).toMatchObject({ repairs: 1, lastRepairedKey: "missed" });
    expect(leader.warnings).toEqual([expect.stringContaining("missed")]);
  });

  test.each([
    ["is being coalesced", 10, () => undefined],
    ["is running", 100, takes(1000)],
    ["waits for a retry", 1000, refuse],
  ])("does not count a key that %s", async (_, beforeMs, given) => {
    await start({ coalesceMs: 50 });
    step = given;
    await clock.pass(PASS_MS - beforeMs);
    work.add("a");
    queue.enqueue("a");
    await clock.pass(2000);
    expect(status().repairs).toBe(0);
  });

  test("does not count a key that was queued and has run while its check yielded", async () => {
    let checks = 0;
    function* hasWork(key: string): Generator<void, boolean> {
      checks++;
      queue.enqueue(key);
      // The time slice ends.
      clock.advance(10);
      yield;
      return true;
    }
    await start({}, { fullPass: { keys: () => [...work], hasWork } });
    work.add("a");
    await clock.pass(PASS_MS);
    expect([checks, runs, status().repairs]).toEqual([1, [["a"]], 0]);
  });

  test("goes on after a check that throws", async () => {
    await start({}, { fullPass: { keys: () => [...work], hasWork: (key) => key === "b" || refuse() } });
    work = new Set(["a", "b"]);
    await clock.pass(PASS_MS);
    expect(status()).toMatchObject({ failures: 1, repairs: 1, lastRepairedKey: "b" });
  });
});

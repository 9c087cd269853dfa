import { expect, test } from "@jest/globals";
import { type Clock, EVENT_LOOP_BUDGET_MS, systemClock } from "@steppe/shared";
import { StateStore } from "@steppe/state";

import { WaitGroups } from "../../src/blocking/wait-groups.js";

test("queries that expire together are evaluated over several iterations of the event loop", async () => {
  const timeouts: (() => void)[] = [];
  const after = (_ms: number, expire: () => void) => {
    timeouts.push(expire);
    return { clear: () => undefined };
  };
  const groups = new WaitGroups(new StateStore(), { after } as unknown as Clock);
  const order: string[] = [];
  const evaluate = () => {
    order.push("evaluation");
    // Each evaluation uses up a time slice.
    for (
      const endMs = systemClock.monotonicMs() + EVENT_LOOP_BUDGET_MS.computation;
      systemClock.monotonicMs() <= endMs;
    );
    setImmediate(() => order.push("other work"));
    return { index: 1 };
  };
  const results = ["a", "b", "c"].map(async (key) =>
    groups.wait({ key, minIndex: 1, timeoutMs: 1000, evaluate, signal: undefined }),
  );
  await new Promise(setImmediate);
  order.length = 0;

  for (const expire of timeouts) expire();
  expect(await Promise.all(results)).toEqual([{ index: 1 }, { index: 1 }, { index: 1 }]);
  expect(order).toEqual(["evaluation", "other work", "evaluation", "other work", "evaluation"]);
  expect(groups.size).toBe(0);
});

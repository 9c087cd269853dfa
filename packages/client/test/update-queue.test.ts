import { expect, test } from "@jest/globals";
import { systemRandom } from "@steppe/shared";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { UpdateQueue } from "../src/servers/update-queue.js";

test("progress is sent with the next change, after half a second, or when the queue is drained", async () => {
  const [clock, sent] = [new ManualClock(), [] as string[]];
  const queue = new UpdateQueue({ clock, random: systemRandom, pool: {} });
  const reader = (id: string) => () => void sent.push(id);
  const sentWithin = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 10) {
      await clock.advance(10);
      await new Promise(setImmediate);
    }
    return sent.splice(0);
  };
  for (const id of ["fast", "slow", "slow"]) queue.addProgress(id, reader(id));
  expect([await sentWithin(100), queue.has("slow")]).toEqual([[], true]);
  queue.add("fast", reader("fast"));
  expect([await sentWithin(100), await sentWithin(500)]).toEqual([["fast"], ["slow"]]);
  queue.addProgress("last", reader("last"));
  const drained = queue.drain(1000);
  expect(await sentWithin(100)).toEqual(["last"]);
  await drained;
});

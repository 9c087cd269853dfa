import { expect, test } from "@jest/globals";
import type { ServerContext } from "@steppe/server-context";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { followerPace, LAG_PARTS_MAX } from "../src/follower-pace.js";

test("a restore waits for a slow follower, but not for one that has stalled", async () => {
  const clock = new ManualClock();
  const log = { last: 0, needed: 1 };
  const context = { clock, raft: { keptEntries: () => log }, operations: { firstNeededEntry: () => log.needed } };
  const wait = followerPace(context as unknown as ServerContext);
  let staged = 0;
  const staging = (async () => {
    for (; staged < LAG_PARTS_MAX + 50; staged++) {
      log.last++;
      await wait();
    }
  })();
  await clock.pass(0);
  expect(staged).toBe(LAG_PARTS_MAX);
  for (const lead of [1, 2]) {
    log.needed++;
    await clock.pass(6000);
    expect(staged).toBe(LAG_PARTS_MAX + lead);
  }
  await clock.pass(5000);
  await staging;
});

import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { FirstCatchUp } from "../src/server/first-catch-up.js";

const ALONE = { isLeader: () => false, hasLease: () => false, lastContactMs: (): number | undefined => undefined };

test("a server has caught up from the index at which it first had all entries, also after restarts", async () => {
  const path = join(await mkdtemp(join(tmpdir(), "steppe-")), "caught-up");
  const run = async (appliedIndex: number, raft = ALONE): Promise<boolean> => {
    const clock = new ManualClock();
    const record = await FirstCatchUp.open(
      { path, state: { appliedIndex }, warn: () => undefined },
      appliedIndex === 0,
    );
    record.watch(raft, clock);
    clock.advance(1000);
    await record.close();
    return record.isDone();
  };
  expect({
    olderRelease: await run(50),
    empty: await run(0),
    halfFilled: await run(50),
    justElected: await run(50, { ...ALONE, isLeader: () => true, lastContactMs: () => 0 }),
    filled: await run(100, { ...ALONE, lastContactMs: () => 20 }),
    restarted: await run(100),
    setBackByACrash: await run(60),
  }).toEqual({
    olderRelease: true,
    empty: false,
    halfFilled: false,
    justElected: false,
    filled: true,
    restarted: true,
    setBackByACrash: false,
  });
});

import { describe, expect, test } from "@jest/globals";

import { DiskGuard } from "../src/disk/disk-guard.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { quietLogger } from "./fixtures.js";

function guard(use: { disk: number; inodes: number }, ended: string[]) {
  const collected: string[] = [];
  const clock = new ManualClock();
  const made = new DiskGuard({
    intervalMs: 60_000,
    diskThreshold: 80,
    inodeThreshold: 70,
    measure: () => Promise.resolve({ UsedPercent: use.disk, InodesUsedPercent: use.inodes }),
    collectOldest: () => {
      const next = ended.shift();
      if (next === undefined) return Promise.resolve(false);
      collected.push(next);
      use.disk -= 5;
      use.inodes -= 5;
      return Promise.resolve(true);
    },
    clock,
    logger: quietLogger,
  });
  return { made, collected, clock };
}

describe("the disk of the allocations", () => {
  test.each([
    [{ disk: 80, inodes: 70 }, []],
    [{ disk: 88, inodes: 10 }, ["a", "b"]],
    [{ disk: 10, inodes: 71 }, ["a"]],
    [{ disk: 100, inodes: 100 }, ["a", "b", "c"]],
  ])("at %j collects %j, the oldest first", async (use, expected) => {
    const { made, collected } = guard(use, ["a", "b", "c"]);
    await made.check();
    expect(collected).toEqual(expected);
  });

  test("is looked at in intervals, until it is stopped", async () => {
    const { made, collected, clock } = guard({ disk: 85, inodes: 0 }, ["a", "b"]);
    made.start();
    clock.advance(60_000);
    await made.check();
    expect(collected).toEqual(["a"]);
    await made.stop();
  });
});

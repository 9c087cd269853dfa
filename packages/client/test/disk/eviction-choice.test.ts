import { describe, expect, test } from "@jest/globals";

import { diskLimits, MIB, reservedDiskMB } from "../../src/config/disk-limits.js";
import { type AllocationUsage, chooseEviction, fastestGrowth, largestExcess } from "../../src/disk/eviction-choice.js";

/** In MB: a disk of 20,000. */
const LIMITS = { minFree: 1000, recovered: 1250, critical: 32 };
const HOUR_MS = 3_600_000;

interface Change {
  readonly ephemeral?: readonly [number, number];
  readonly kept?: readonly [number, number];
  /** By default, as much as the allocation has grown. */
  readonly written?: number | "unknown";
  readonly appended?: number;
}

/** Two samples of each allocation, between which the disk has grown by `diskGrowth`. Each has requested 300. */
function usages(
  changes: Record<string, Change>,
  diskGrowth = 0,
  elapsedMs = 1000,
  { available = 1000, machineWritten = diskGrowth } = {},
): AllocationUsage[] {
  return Object.entries(changes).map(([id, { ephemeral = [0, 0], kept = [0, 0], written, appended = 0 }]) => {
    const grown = ephemeral[1] - ephemeral[0] + kept[1] - kept[0];
    const counters = { written: 0, appended: 0, machineWritten: 0, diskUsed: 0, atMs: 0 };
    const first = { ephemeral: ephemeral[0], kept: kept[0], available, ...counters };
    const counter = written === "unknown" ? undefined : (written ?? grown);
    const amounts = { ephemeral: ephemeral[1], kept: kept[1], written: counter, appended };
    const latest = { ...amounts, available: 0, machineWritten, diskUsed: diskGrowth, atMs: elapsedMs };
    return { id, requested: 300, baseline: first, first, previous: first, latest };
  });
}

describe("by size", () => {
  const idle: Change = { ephemeral: [5000, 5000] };

  test.each<[string, Record<string, Change>, string | undefined]>([
    ["the largest excess", { a: { ephemeral: [830, 900] }, b: { ephemeral: [4970, 5000] } }, "b"],
    ["one of several that are too much together", { a: { ephemeral: [450, 500] }, b: { ephemeral: [400, 450] } }, "a"],
    ["the writer, not a larger one that is idle", { idle, writer: { ephemeral: [800, 900] } }, "writer"],
    ["none whose excess would not end the shortage", { idle, a: { ephemeral: [300, 400] } }, undefined],
    ["none that is idle while another program writes", { idle }, undefined],
    ["none that is idle while a volume grows", { idle, database: { kept: [0, 100] } }, undefined],
    ["none that adds little while another program writes", { a: { ephemeral: [5000, 5020] } }, undefined],
    ["none for a large volume", { database: { kept: [15_000, 15_100] } }, undefined],
    ["none on a node without allocations", {}, undefined],
  ])("stops %s", (_, changes, expected) => {
    expect(largestExcess(usages(changes, 100), 990, LIMITS)?.usage.id).toBe(expected);
  });

  test("spares an idle allocation also when the space is used up", () => {
    expect(largestExcess(usages({ idle }, 1000), 0, LIMITS)).toBeUndefined();
    expect(fastestGrowth(usages({ idle }, 1000), 0, LIMITS)).toBeUndefined();
  });
});

describe("by growth", () => {
  const database: Change = { kept: [15_000, 15_010], written: 900 };

  test.each<[string, Record<string, Change>, string | undefined]>([
    ["the writer of a small volume, not a busy database", { database, writer: { kept: [0, 190] } }, "writer"],
    ["none while another program fills the disk", { database }, undefined],
    ["none while another program fills its volume", { idle: { kept: [0, 200], written: 0 } }, undefined],
    ["the user of a shared volume that writes", { idle: { kept: [0, 200], written: 1 }, b: { kept: [0, 200] } }, "b"],
    [
      "the one that appends to a database's volume",
      { database: { kept: [0, 200], written: 900 }, b: { kept: [0, 190] } },
      "b",
    ],
    [
      "the one whose file grows, not one that overwrites as fast",
      { database: { kept: [0, 200] }, b: { kept: [0, 200], written: 210, appended: 200 } },
      "b",
    ],
    [
      "one of two that append, not a faster one that overwrites",
      {
        database: { kept: [0, 200] },
        a: { kept: [0, 200], written: 90, appended: 90 },
        b: { kept: [0, 200], written: 110, appended: 110 },
      },
      "b",
    ],
    [
      "the writer of a file that another one only holds open",
      { idle: { kept: [0, 200], written: 1, appended: 200 }, b: { kept: [0, 200], appended: 200 } },
      "b",
    ],
    ["a known writer before a possible one", { a: { kept: [0, 200], written: "unknown" }, b: { kept: [0, 199] } }, "b"],
    ["a writer whose task has crashed", { a: { kept: [0, 200], written: "unknown" } }, "a"],
    ["the fastest of several writers", { a: { kept: [0, 60] }, b: { kept: [0, 80] }, c: { kept: [0, 60] } }, "b"],
    ["one that grows beyond its size", { a: { ephemeral: [300, 500] } }, "a"],
    ["none that grows within its size", { a: { ephemeral: [100, 300] } }, undefined],
  ])("stops %s", (_, changes, expected) => {
    for (const available of [900, 10])
      expect(fastestGrowth(usages(changes, 200), available, LIMITS)?.usage.id).toBe(expected);
  });

  test("lets a database that grows slowly run until the space is used up", () => {
    const slow = usages({ database: { kept: [15_000, 15_900] } }, 900, 24 * HOUR_MS);
    expect(fastestGrowth(slow, 100, LIMITS)).toBeUndefined();
    expect(fastestGrowth(slow, 30, LIMITS)?.usage.id).toBe("database");
  });

  test("spares one that has stopped growing before another program took the rest", () => {
    const [usage] = usages({ a: { ephemeral: [300, 900] } }, 600, HOUR_MS);
    const latest = { ...usage.latest, diskUsed: 970, atMs: 2 * HOUR_MS };
    expect(fastestGrowth([{ ...usage, previous: usage.latest, latest }], 30, LIMITS)).toBeUndefined();
  });

  test("stops a task that takes the released reserve with fallocate, which no counter shows", () => {
    const changes: Record<string, Change> = {
      idle: { kept: [0, 16], written: 0 },
      database: { kept: [0, 16], written: 2 },
      loop: { kept: [0, 16], written: 0.01 },
    };
    const choose = (available: number, machineWritten: number) =>
      fastestGrowth(usages(changes, 16, 100, { available, machineWritten }), 0, LIMITS)?.usage.id;
    // In the last two, another program has written the files, or has made one call on a disk with room.
    expect([choose(0, 2), choose(0, 18), choose(1000, 2)]).toEqual(["loop", undefined, undefined]);
  });

  test("does not count files that were moved on the disk", () => {
    expect(fastestGrowth(usages({ adopter: { kept: [0, 5000], written: "unknown" } }, 1), 10, LIMITS)).toBeUndefined();
  });

  test("does not blame the first small write to a disk that was full already", () => {
    expect(fastestGrowth(usages({ database: { kept: [15_000, 15_001] } }, 1), 0, LIMITS)).toBeUndefined();
  });
});

describe("when the free space has fallen since the last sample", () => {
  test.each<[string, Change, number, number, string | undefined]>([
    ["spares a service that wrote while the disk had room", { ephemeral: [300, 900] }, 1000, 5000, undefined],
    ["spares a database that grows slowly", { kept: [15_000, 15_600] }, HOUR_MS, 500, undefined],
    ["stops a fast writer on a nearly full disk", { kept: [0, 600] }, 1000, 500, "a"],
    ["stops a slow writer that had used up the space", { kept: [0, 600] }, HOUR_MS, 30, "a"],
    ["stops one whose excess had caused the shortage", { ephemeral: [300, 1800] }, HOUR_MS, 900, "a"],
  ])("%s", (_, change, elapsedMs, seen, expected) => {
    const [from, to] = change.ephemeral ?? change.kept ?? [0, 0];
    const [usage] = usages({ a: change }, to - from, elapsedMs);
    const sampled = { ...usage, latest: { ...usage.latest, available: seen } };
    expect(chooseEviction([sampled], 0, LIMITS, false)?.usage.id).toBe(expected);
  });

  test("does not stop a database instead of a writer on its volume whose sample is older", () => {
    const [database, writer] = usages({ database: { kept: [0, 200], written: 900 }, writer: { kept: [0, 200] } }, 200);
    const earlier = { ...writer, latest: { ...writer.latest, available: 1001 } };
    expect(chooseEviction([database, earlier], 0, LIMITS, false)).toBeUndefined();
  });
});

test.each([
  [400, undefined, 100, 150],
  [1500, undefined, 256, 384],
  [20_000, undefined, 1000, 1128],
  [4_000_000, undefined, 2048, 2176],
  [20_000, 5000, 5000, 5128],
  [20_000, 0, 0, 0],
  [0, undefined, 0, 0],
])("a disk of %d MB with disk_min_free_mb = %s keeps %d MB free, and %d from the scheduler", (mb, set, free, kept) => {
  expect(diskLimits("bytes", mb * MIB, set).minFree).toBe(free * MIB);
  expect(reservedDiskMB(mb, set)).toBe(kept);
});

test("a disk_total_mb that leaves enough free is offered in full", () => {
  expect([1000, 19_000, 50_000].map((offeredMB) => reservedDiskMB(20_000, undefined, offeredMB))).toEqual([
    0, 128, 1128,
  ]);
});

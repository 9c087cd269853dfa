import { describe, expect, test } from "@jest/globals";

import { diskLimits, MIB, reservedDiskMB } from "../../src/config/disk-limits.js";
import { type AllocationUsage, fastestGrowth, largestExcess } from "../../src/disk/eviction-choice.js";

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
function usages(changes: Record<string, Change>, diskGrowth = 0, elapsedMs = 1000): AllocationUsage[] {
  return Object.entries(changes).map(([id, { ephemeral = [0, 0], kept = [0, 0], written, appended = 0 }]) => {
    const grown = ephemeral[1] - ephemeral[0] + kept[1] - kept[0];
    const first = { ephemeral: ephemeral[0], kept: kept[0], written: 0, appended: 0, diskUsed: 0, atMs: 0 };
    const counter = written === "unknown" ? undefined : (written ?? grown);
    const amounts = { ephemeral: ephemeral[1], kept: kept[1], written: counter, appended };
    const latest = { ...amounts, diskUsed: diskGrowth, atMs: elapsedMs };
    return { id, requested: 300, first, previous: first, latest };
  });
}

describe("by size", () => {
  test.each<[string, Record<string, Change>, string | undefined]>([
    ["the largest excess", { a: { ephemeral: [900, 900] }, b: { ephemeral: [5000, 5000] } }, "b"],
    ["one of several that are too much together", { a: { ephemeral: [500, 500] }, b: { ephemeral: [450, 450] } }, "a"],
    ["none whose excess would not end the shortage", { a: { ephemeral: [400, 400] } }, undefined],
    ["none for a large volume", { database: { kept: [15_000, 15_000] } }, undefined],
    ["none on a node without allocations", {}, undefined],
  ])("stops %s", (_, changes, expected) => {
    expect(largestExcess(usages(changes), 990, LIMITS)?.usage.id).toBe(expected);
  });

  test("spares an idle allocation if a writer would take its space within a minute", () => {
    const choose = (idleMB: number, writtenMB: number) =>
      largestExcess(
        usages({ idle: { ephemeral: [idleMB, idleMB] }, writer: { kept: [0, writtenMB] } }, writtenMB),
        990,
        LIMITS,
      );
    expect([choose(700, 50), choose(700, 10), choose(5000, 50)].map((one) => one?.usage.id)).toEqual([
      undefined,
      "idle",
      "idle",
    ]);
  });

  test("spares an idle allocation after the writer was stopped, until the space is used up", () => {
    const choose = (ephemeral: readonly [number, number], available: number) =>
      largestExcess(usages({ a: { ephemeral } }), available, LIMITS, true)?.usage.id;
    expect([choose([2000, 2000], 200), choose([2000, 2000], 20), choose([1900, 2000], 200)]).toEqual([
      undefined,
      "a",
      "a",
    ]);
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

  test("does not count files that were moved on the disk", () => {
    expect(fastestGrowth(usages({ adopter: { kept: [0, 5000], written: "unknown" } }, 1), 10, LIMITS)).toBeUndefined();
  });

  test("does not blame the first small write to a disk that was full already", () => {
    expect(fastestGrowth(usages({ database: { kept: [15_000, 15_001] } }, 1), 0, LIMITS)).toBeUndefined();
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

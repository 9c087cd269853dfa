import { expect, test } from "@jest/globals";

import { MIB } from "../../src/config/disk-limits.js";
import { describeEviction } from "../../src/disk/eviction-reason.js";

/** The event of an allocation with a sticky disk of this size, on a disk that has room with 320 MB free. */
function reasonFor(stickyMB: number): string {
  const usage = { first: { kept: 0 }, latest: { kept: stickyMB * MIB, ephemeral: 0 } };
  const runner = {
    id: "1234",
    allocation: { Job: { Type: "service" } },
    group: { EphemeralDisk: { Sticky: true } },
    directory: { root: "/alloc/1234" },
  };
  const eviction = { usage, cause: "growth", amount: 8 * MIB };
  return describeEviction(eviction, runner, "bytes", 30 * MIB, { recovered: 320 * MIB });
}

test("the event says how to delete a sticky disk that has taken the space", () => {
  expect(reasonFor(1000)).toContain("steppe operator api /v1/client/allocation/1234/gc");
});

test("the event does not advise deleting a sticky disk that would make no room", () => {
  expect(reasonFor(17)).toMatch(/hold 17 MB.*would not be enough: free other space on the node's disk$/);
});

import { expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { scanAllocations } from "../../src/loops/allocation-scan.js";
import type { LeaderContext } from "../../src/loops/leader-context.js";

/** Starts a scan in which every row takes a millisecond, and every thousandth matches. */
function startScan() {
  const clock = new ManualClock();
  const saved = Array.from({ length: 3000 }, (_, n) => ({ ID: String(n), Name: n % 1000 === 0 ? "match" : "" }));
  const live = new Map(saved.map((row) => [row.ID, row]));
  const state = { snapshotView: () => ({ scan: () => saved }), get: (_table: string, id: string) => live.get(id) };
  const stop = new AbortController();
  const found: string[] = [];
  const matches = ({ Name }: Allocation): boolean => {
    clock.advance(1);
    return Name === "match";
  };
  scanAllocations({ state, clock } as unknown as LeaderContext, stop, matches, ({ ID }) => found.push(ID));
  return { clock, live, stop, found };
}

test("a scan goes on in later time slices, and skips what no longer matches by then", async () => {
  const { clock, live, found } = startScan();
  expect(found).toEqual(["0"]);
  live.set("1000", { ID: "1000", Name: "" });
  await clock.pass(0);
  expect(found).toEqual(["0", "2000"]);
});

test("a scan ends with its loop", async () => {
  const { clock, stop, found } = startScan();
  stop.abort();
  await clock.pass(0);
  expect(found).toEqual(["0"]);
});

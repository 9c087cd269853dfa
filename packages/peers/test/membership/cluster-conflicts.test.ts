import { expect, test } from "@jest/globals";

import { ClusterConflicts } from "../../src/membership/cluster-conflicts.js";

/** These servers refuse once a second, from `fromMs` to `toMs`. */
function refuse(conflicts: ClusterConflicts, servers: number[], fromMs: number, toMs: number): ClusterConflicts {
  for (let nowMs = fromMs; nowMs <= toMs; nowMs += 1000)
    for (const n of servers) conflicts.refused(`10.0.0.${n}:4648`, `s${n}.eu`, nowMs);
  return conflicts;
}

test("a conflict is reported at once, and makes a server unhealthy after ten seconds", () => {
  const conflicts = refuse(new ClusterConflicts(), [3, 2], 0, 9000);
  expect(conflicts.report("eu", 1, 9000)).toEqual({
    message: expect.stringMatching(
      /s2\.eu \(10\.0\.0\.2:4648\), s3\.eu \(10\.0\.0\.3:4648\)\..*move its data_dir away/,
    ),
    unhealthy: false,
  });
  expect(conflicts.report("eu", 1, 10_000)?.unhealthy).toBe(true);
});

test("one stray server does not make a cluster of two unhealthy", () => {
  const conflicts = refuse(new ClusterConflicts(), [3], 0, 60_000);
  expect(conflicts.report("eu", 2, 60_000)).toEqual({ message: expect.stringContaining("s3.eu"), unhealthy: false });
});

test("a server that has stopped is not reported, but probed until it joins", () => {
  const conflicts = refuse(new ClusterConflicts(), [2], 0, 20_000);
  expect([conflicts.report("eu", 1, 25_000), conflicts.addresses()]).toEqual([undefined, ["10.0.0.2:4648"]]);
  expect(refuse(conflicts, [2], 30_000, 31_000).report("eu", 1, 31_000)?.unhealthy).toBe(false);
  conflicts.joined("10.0.0.2:4648");
  expect([conflicts.report("eu", 1, 31_000), conflicts.addresses()]).toEqual([undefined, []]);
});

import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import {
  baselineTables,
  mergeRuns,
  pageSection,
  ratioTables,
  readmeSection,
  withSection,
} from "../../../scripts/bench/ratios.mjs";
import { medianInterval } from "../../../scripts/bench/statistics.mjs";

const rows = [
  { id: "start", label: "start", unit: "ms", steppe: [[400], [500]], peer: [100] },
  { id: "consul.get", label: "get", unit: "/s", steppe: [[149], [120]], peer: [100] },
  {
    id: "read.stale",
    label: "stale",
    unit: "/s",
    steppe: [
      [300, 200, 900],
      [100, 150, 200],
    ],
    peer: [100, 100, 100],
  },
  { id: "failover", label: "failover", unit: "ms", steppe: [[500], [600]], peer: [3000] },
];
const beside = { versions: { Steppe: "0.1.0", Nomad: "1.11.3", Consul: "1.7.3" }, nodes: ["26.1.0", "20.20.2"], rows };
const measured = { commit: "abc1234", date: "2026-01-01", machine: "2 x CPU" };

test("a ratio is above 1 where Steppe is better, for rates and for times, and is never rounded up to its target", () => {
  expect(ratioTables(beside).map(({ cells }) => cells)).toEqual([
    [
      ["", "Steppe", "Nomad", "Ratio", "Interval", "Rounds", "Target", "Ratio on Node 20"],
      ["stale", "300/s", "100/s", "3.0", "-", "3", "", "1.5"],
      ["failover", "500 ms", "3,000 ms", "6.0", "-", "1", "", "5.0"],
      ["start", "400 ms", "100 ms", "0.25", "-", "1", "", "0.20"],
    ],
    [
      ["", "Steppe", "Consul", "Ratio", "Interval", "Rounds", "Target", "Ratio on Node 20"],
      ["get", "149/s", "100/s", "1.4", "-", "1", "1.5", "1.2"],
    ],
  ]);
});

test("the rows that were measured on a baseline are also compared with that", () => {
  const compared = rows.map((row) => (row.id === "start" ? { ...row, baseline: [320] } : row));
  expect(baselineTables({ ...beside, rows: compared }).map(({ cells }) => cells)).toEqual([
    [
      ["", "Steppe", "Baseline", "Ratio", "Interval", "Rounds"],
      ["start", "400 ms", "320 ms", "0.80", "-", "1"],
    ],
  ]);
});

test("a run of some rows keeps the others, and its table names its commit", () => {
  const recorded = { ...measured, ...beside };
  const later = { ...recorded, commit: "def5678", rows: [{ ...rows[1], peer: [50] }] };
  const merged = mergeRuns(recorded, later);
  expect(pageSection(merged, merged)).toMatch(
    /abc1234[^]*\| failover [^]*Consul's API\n\n.*def5678[^]*149\/s \| 50\/s/,
  );
  expect(mergeRuns(merged, recorded)).toEqual(recorded);
});

test("the manual shows no targets", () => {
  const section = pageSection(beside, measured);
  expect(section).not.toContain("Target");
  expect(section).toContain("| get | 149/s | 100/s | 1.4 | - | 1 | 1.2 |");
});

test("the README shows the headlines, with versions and hardware", () => {
  const repeat = (values) => [1, 1, 1, 1, 0.9, 1.11].map((factor) => factor * values[0]);
  const repeated = rows.map((row) => ({ ...row, steppe: row.steppe.map(repeat), peer: Array(6).fill(row.peer[0]) }));
  const section = readmeSection({ ...beside, rows: repeated }, measured);
  expect(section).toMatch(/Nomad 1\.11\.3 and Consul 1\.7\.3.*2 x CPU[^]*\| failover \|/);
  expect(section).toContain("| start | 400 ms | Nomad: 100 ms | 0.25 | 0.22 to 0.28 |");
  expect(section).not.toContain("stale");
});

test.each([
  [110, true],
  [90, false],
])("the README shows another row if Steppe loses it beyond chance: best round %i", (best, isShown) => {
  const steppe = [[best, 120, 120, 120, 120, 120]];
  const row = { id: "watch", label: "watch", unit: "ms", steppe, peer: Array(6).fill(100) };
  expect(readmeSection({ ...beside, rows: [row] }, measured).includes("| watch |")).toBe(isShown);
});

test("the README gets no ratio without an interval", () => {
  expect(() => readmeSection(beside, measured)).toThrow("measure 6 rounds or more");
});

// The ranks are those of the sign test's tables.
test.each([
  [5, undefined],
  [6, [1, 6]],
  [8, [1, 8]],
  [9, [2, 8]],
  [12, [3, 10]],
  [20, [6, 15]],
  [100, [40, 61]],
])("the interval of the median of %i rounds has the ranks %j", (length, ranks) => {
  expect(medianInterval(Array.from({ length }, (_, i) => length - i))).toEqual(ranks);
});

test.each(["README.md", "docs/internals/benchmarks.md"])(
  "a second run replaces the figures of the first in %s",
  (file) => {
    const page = readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");
    const section = pageSection(beside, measured);
    expect(withSection(withSection(page, "older figures"), section)).toBe(withSection(page, section));
    expect(withSection(page, section)).toContain(section);
  },
);

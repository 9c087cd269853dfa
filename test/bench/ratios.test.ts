import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import { pageSection, ratioCells, readmeSection, withSection } from "../../scripts/bench/ratios.mjs";

const rows = [
  { id: "start", label: "start", unit: "ms", steppe: [400], nomad: [100] },
  { id: "read.stale", label: "stale", unit: "/s", steppe: [300, 200, 900], nomad: [100, 100, 100] },
  { id: "failover", label: "failover", unit: "ms", steppe: [500], nomad: [3000] },
];
const beside = { versions: { steppe: "0.1.0", nomad: "1.11.3" }, rows };
const measured = { commit: "abc1234", date: "2026-01-01", machine: "2 x CPU" };

test("a ratio is above 1 where Steppe is better, for rates and for times", () => {
  expect(ratioCells(rows).slice(1)).toEqual([
    ["stale", "300/s", "100/s", "3.0", "2.0 to 9.0 in 3 rounds"],
    ["failover", "500 ms", "3,000 ms", "6.0", "1 round"],
    ["start", "400 ms", "100 ms", "0.25", "1 round"],
  ]);
});

test("the README shows the headlines and every row that Steppe loses, with versions and hardware", () => {
  const section = readmeSection(beside, measured);
  expect(section).toMatch(/Nomad 1\.11\.3.*2 x CPU[^]*\| failover \|[^]*\| start \| 400 ms \| 100 ms \| 0\.25 \|/);
  expect(section).not.toContain("stale");
});

test.each(["README.md", "docs/benchmarks.md"])("a second run replaces the figures of the first in %s", (file) => {
  const page = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
  const section = pageSection(beside, measured);
  expect(withSection(withSection(page, "older figures"), section)).toBe(withSection(page, section));
  expect(withSection(page, section)).toContain(section);
});

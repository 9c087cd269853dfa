import { existsSync, readFileSync } from "node:fs";
import * as path from "node:path";

import { expect, test } from "@jest/globals";

import { formatDuration, parseDuration } from "../src/index.js";
import { withShared } from "../../../test/support/prerequisite.js";

test.each([
  ["1h15m30.5s", 4_530_500_000_000, "1h15m30.5s"],
  ["8760h", 31_536_000_000_000_000, "8760h0m0s"],
  ["-2ms", -2_000_000, "-2ms"],
])("%s", (text, ns, shown) => {
  expect(parseDuration(text)).toBe(ns);
  expect(formatDuration(ns)).toBe(shown);
});

test("the longest duration of Go stays below what its clients can read", () => {
  const ns = parseDuration("9223372036854775807ns") ?? NaN;
  expect(BigInt(ns) < 2n ** 63n).toBe(true);
  expect(parseDuration("9223372036854775808ns")).toBeUndefined();
  expect(parseDuration("3000000h")).toBeUndefined();
});

interface Recorded {
  readonly in: string;
  readonly ns?: string;
  readonly str?: string;
  readonly err?: string;
}

const recorded = path.resolve(import.meta.dirname, "../../../../shared/cases/files/public/durations.jsonl");

withShared.describe("Go's time.ParseDuration (needs ../shared)", () => {
  const lines = existsSync(recorded) ? readFileSync(recorded, "utf8").trimEnd().split("\n") : [];
  test.each(lines.map((line) => JSON.parse(line) as Recorded))("$in", ({ in: text, ns, str, err }) => {
    const found = parseDuration(text);
    if (err !== undefined) return expect(found).toBeUndefined();
    // Beyond 104 days a number has no single nanoseconds.
    const isExact = Number.isSafeInteger(Number(ns));
    expect(Math.abs((found ?? NaN) - Number(ns))).toBeLessThanOrEqual(isExact ? 1 : 1024);
    if (isExact && found === Number(ns)) expect(formatDuration(found)).toBe(str);
  });
});

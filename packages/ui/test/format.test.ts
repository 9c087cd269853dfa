import { describe, expect, test } from "@jest/globals";

import { adviceFor, isTransient } from "../src/data/failure.js";
import { ago, bytes, duration, matchesQuery, span, withoutTerminalCodes } from "../src/format.js";

describe("texts for people", () => {
  test.each([
    [0, "0 s"],
    [59, "59 s"],
    [60, "1 min"],
    [3600, "1 h"],
    [11_520, "3 h 12 min"],
    [187_200, "2 d 4 h"],
  ])("%d seconds are %s", (seconds, text) => expect(span(seconds)).toBe(text));

  test("times in nanoseconds, as texts, and none", () => {
    const nowMs = Date.parse("2026-01-01T00:01:00Z");
    expect(ago((nowMs - 30_000) * 1e6, nowMs)).toBe("30 s ago");
    expect(ago("2026-01-01T00:00:00Z", nowMs)).toBe("1 min ago");
    expect(ago("2026-01-01T00:02:00Z", nowMs)).toBe("in 1 min");
    expect([ago(0, nowMs), ago(null, nowMs)]).toEqual(["–", "–"]);
  });

  test("sizes and durations", () => {
    expect([bytes(10), bytes(1536), bytes(24 * 1024 ** 3)]).toEqual(["10 B", "1.5 KiB", "24.0 GiB"]);
    expect([duration(2e8), duration(9e10)]).toEqual(["200 ms", "1 min 30 s"]);
  });

  test("codes for colours are taken out of a log, also where a piece ends within one", () => {
    const plain = withoutTerminalCodes();
    const pieces = ["\u001b[32mINFO\u001b[0m started \u001b[1;3", "1mERROR\u001b", "[0m [x] 5m\n"];
    expect(pieces.map(plain)).toEqual(["INFO started ", "ERROR", " [x] 5m\n"]);
  });

  test("a filter takes words in any order", () => {
    expect(matchesQuery("prod web", "web-1", "Production")).toBe(true);
    expect(matchesQuery("prod api", "web-1", "Production")).toBe(false);
  });
});

describe("failures", () => {
  test.each([0, 400, 403, 404, 409, 413, 429, 500, 501])("status %d comes with what to do", (status) => {
    expect(adviceFor({ status, message: "x" })).toMatch(/\w{3,}.*\.$/);
  });

  test("what passes by itself is tried again, what somebody has to mend is not", () => {
    expect([0, 429, 500, 503].map((status) => isTransient({ status, message: "" }))).toEqual([true, true, true, true]);
    expect([400, 403, 404].map((status) => isTransient({ status, message: "" }))).toEqual([false, false, false]);
  });
});

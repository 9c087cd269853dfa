import { existsSync, readFileSync } from "node:fs";
import * as path from "node:path";

import { describe, expect, test } from "@jest/globals";
import { canonicalizeJob, nextCron, nextPeriodicLaunch, parseCron, validateJob } from "../../../src/index.js";
import { withShared } from "../../../../../test/support/prerequisite.js";

const after = (spec: string, from: string, zone?: string): string | undefined => {
  const next = nextCron(parseCron(spec), Date.parse(from), zone);
  return next === undefined ? undefined : new Date(next).toISOString().replace(".000Z", "Z");
};

describe("fields", () => {
  test.each([
    ["* * * * *", "2026-01-01T00:00:30Z", "2026-01-01T00:01:00Z"],
    ["*/15 * * * *", "2026-01-01T00:15:00Z", "2026-01-01T00:30:00Z"],
    ["5/20 3 * * *", "2026-01-01T03:05:00Z", "2026-01-01T03:25:00Z"],
    ["0 9-17/4 * * mon-fri", "2026-01-02T17:00:00Z", "2026-01-05T09:00:00Z"],
    ["0 0 1 jan,JUL *", "2026-01-01T00:00:00Z", "2026-07-01T00:00:00Z"],
    ["0 0 * * 7", "2026-01-01T00:00:00Z", "2026-01-04T00:00:00Z"],
    ["@daily", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"],
    ["@weekly", "2026-01-01T00:00:00Z", "2026-01-04T00:00:00Z"],
    ["@hourly", "2026-01-01T00:00:00Z", "2026-01-01T01:00:00Z"],
    ["0 0 29 2 *", "2026-01-01T00:00:00Z", "2028-02-29T00:00:00Z"],
  ])("%s after %s", (spec, from, next) => expect(after(spec, from)).toBe(next));

  test("six fields end with a year", () => {
    expect(after("0 0 1 1 * 2030", "2026-01-01T00:00:00Z")).toBe("2030-01-01T00:00:00Z");
    expect(after("0 0 1 1 * 2020", "2026-01-01T00:00:00Z")).toBeUndefined();
  });

  test("seven fields begin with a second", () =>
    expect(after("*/10 * * * * * *", "2026-01-01T00:00:05Z")).toBe("2026-01-01T00:00:10Z"));

  test("both fields of days: either will do", () => {
    expect(after("0 0 13 * fri", "2026-01-02T00:00:00Z")).toBe("2026-01-09T00:00:00Z");
    expect(after("0 0 13 * fri", "2026-01-09T00:00:00Z")).toBe("2026-01-13T00:00:00Z");
  });

  test.each([
    ["0 0 l * *", "2026-02-01T00:00:00Z", "2026-02-28T00:00:00Z"],
    ["0 0 lw * *", "2026-02-01T00:00:00Z", "2026-02-27T00:00:00Z"],
    ["0 0 15w * *", "2026-08-01T00:00:00Z", "2026-08-14T00:00:00Z"],
    ["0 0 1w * *", "2026-08-01T00:00:00Z", "2026-08-03T00:00:00Z"],
    ["0 0 * * 5l", "2026-01-01T00:00:00Z", "2026-01-30T00:00:00Z"],
    ["0 0 * * fri#3", "2026-01-01T00:00:00Z", "2026-01-16T00:00:00Z"],
  ])("%s", (spec, from, next) => expect(after(spec, from)).toBe(next));

  test.each([
    "",
    "* * * *",
    "61 * * * *",
    "* * * * * * * *",
    "a * * * *",
    "5-1 * * * *",
    "*/0 * * * *",
    "*/90 * * * *",
    "2-20/61 * * * *",
    "@often",
    "0 0 * * 1#6",
  ])("%j is refused", (spec) => expect(() => parseCron(spec)).toThrow());

  test("a day that never comes", () => expect(after("0 0 31 2 *", "2026-01-01T00:00:00Z")).toBeUndefined());
});

describe("time zones", () => {
  test("the wall clock counts", () => {
    expect(after("0 9 * * *", "2026-01-01T00:00:00Z", "America/New_York")).toBe("2026-01-01T14:00:00Z");
    expect(after("0 9 * * *", "2026-07-01T00:00:00Z", "America/New_York")).toBe("2026-07-01T13:00:00Z");
    expect(after("30 0 * * *", "2026-01-01T00:00:00Z", "Asia/Kolkata")).toBe("2026-01-01T19:00:00Z");
  });

  test("a fixed time in the hour that spring leaves out is due once, when the clocks change", () => {
    // 2026-03-08 in New York: 02:00 is 03:00.
    expect(after("30 2 * * *", "2026-03-07T12:00:00Z", "America/New_York")).toBe("2026-03-08T07:00:00Z");
    expect(after("30 2 * * *", "2026-03-08T07:00:00Z", "America/New_York")).toBe("2026-03-09T06:30:00Z");
    expect(after("30 * * * *", "2026-03-08T06:30:00Z", "America/New_York")).toBe("2026-03-08T07:30:00Z");
  });

  test.each([
    ["*/30 * * * *", "America/New_York", "2026-11-01T04:45Z", "05:00 05:30 06:00 06:30 07:00"],
    ["@hourly", "Europe/Berlin", "2027-10-30T22:30Z", "23:00 00:00 01:00 02:00 03:00"],
    ["0 1-3 * * *", "Europe/Zurich", "2024-10-26T12:00Z", "23:00 00:00 01:00 02:00 00:00"],
    ["* * * * *", "Australia/Lord_Howe", "2024-04-06T14:58Z", "14:59 15:00 15:01 15:02 15:03"],
  ])("%s in %s goes on as clocks are set back", (spec, zone, from, times) => {
    let at = from;
    const found = Array.from({ length: 5 }, () => (at = after(spec, at, zone) ?? "").slice(11, 16));
    expect(found.join(" ")).toBe(times);
  });

  test("Local is that of the machine", () => {
    expect(after("0 0 * * *", "2026-01-01T12:00:00Z", "Local")).toBe(
      after("0 0 * * *", "2026-01-01T12:00:00Z", Intl.DateTimeFormat().resolvedOptions().timeZone),
    );
  });

  test("the hour that autumn repeats counts once", () => {
    // 2026-11-01 in New York: 02:00 is 01:00 again.
    expect(after("30 1 * * *", "2026-11-01T00:00:00Z", "America/New_York")).toBe("2026-11-01T05:30:00Z");
    expect(after("30 1 * * *", "2026-11-01T05:30:00Z", "America/New_York")).toBe("2026-11-02T06:30:00Z");
  });
});

describe("a job's launches", () => {
  const job = (Periodic: object) =>
    canonicalizeJob({
      ID: "c",
      Type: "batch",
      Periodic,
      TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }],
    });
  const at = (text: string) => Date.parse(text);

  test("the first of several expressions", () => {
    const next = nextPeriodicLaunch(job({ Specs: ["0 6 * * *", "0 3 * * *"] }), at("2026-01-01T00:00:00Z"));
    expect(next).toBe(at("2026-01-01T03:00:00Z"));
  });

  test("none for a stopped or disabled one", () => {
    expect(nextPeriodicLaunch(job({ Specs: ["@daily"], Enabled: false }), 0)).toBeUndefined();
    expect(nextPeriodicLaunch({ ...job({ Specs: ["@daily"] }), Stop: true }, 0)).toBeUndefined();
  });

  test("what cannot be read is refused when the job is registered", () => {
    const errors = validateJob(job({ Specs: ["61 * * * *"], TimeZone: "Mars/Olympus" })).errors.join("\n");
    expect(errors).toContain("Invalid cron spec \"61 * * * *\": minute field: '61' is out of range");
    expect(errors).toContain('Invalid time zone "Mars/Olympus": unknown time zone Mars/Olympus');
  });
});

const recorded = path.resolve(import.meta.dirname, "../../../../../../shared/cases/files/public/cron.jsonl");

withShared.describe("cronexpr (needs ../shared)", () => {
  const rows = (existsSync(recorded) ? readFileSync(recorded, "utf8").trimEnd().split("\n") : []).map(
    (line) => JSON.parse(line) as { expr: string; from: string; tz: string; next: string[] | null; err: string },
  );
  // A time of the day comes once here, though clocks are set back; 5-7 has its Sunday; what ends before it begins is
  // refused; and some of what cronexpr refuses is read.
  const isOtherwise = ({ expr, tz, err }: (typeof rows)[number]): boolean =>
    (tz !== "UTC" && /^\d+ \d+ /.test(expr)) ||
    /-7$|-sun|-mon$|22-4|10-5|(\* ){7}|, /.test(expr) ||
    (err !== "" && !err.startsWith("invalid interval"));
  test.each(rows.filter((row) => !isOtherwise(row)))("$expr after $from in $tz", ({ expr, from, tz, next, err }) => {
    if (err !== "") return expect(() => parseCron(expr)).toThrow();
    let at = from;
    const times = next ?? [""];
    expect(times.map(() => (at = after(expr, at, tz) ?? ""))).toEqual(times);
  });
});

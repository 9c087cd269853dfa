import { formatDuration, NS_PER_MS, NS_PER_SECOND, parseDuration } from "@steppe/shared";

import type { TemplateFunction } from "../evaluator.js";
import { formatTime, parseTime } from "../time-format.js";
import { numericValue, Stringer, formatGoValue, textOf } from "../values.js";
import { integerFrom } from "./conversions.js";

/** Go's zero time. */
const ZERO_MS = -62_135_596_800_000;

/** A Go time.Time value that prints as Go prints it, with its most common methods. */
function goTime(timeMs: number, zone = "Local"): Stringer {
  const shown = (layout: string): string => formatTime(timeMs, layout, zone);
  const numericPart = (layout: string) => (): number => Number(shown(layout));
  return new Stringer(shown("2006-01-02 15:04:05.999 -0700 MST"), {
    Unix: Math.floor(timeMs / 1000),
    UnixMilli: timeMs,
    UnixNano: BigInt(timeMs) * 1_000_000n,
    Year: numericPart("2006"),
    Month: () => shown("January"),
    Day: numericPart("2"),
    Hour: numericPart("15"),
    Minute: numericPart("4"),
    Second: numericPart("5"),
    Format: (layout: unknown) => shown(textOf(layout)),
    UTC: () => goTime(timeMs, "UTC"),
  });
}

/** Converts a time value or Unix seconds to milliseconds. Any other value means the current time. */
function timeOf(value: unknown): number {
  const known = value instanceof Stringer ? value.fields["UnixMilli"] : undefined;
  if (typeof known === "number") return known;
  const seconds = numericValue(value);
  return typeof seconds === "number" || typeof seconds === "bigint" ? Number(seconds) * 1000 : Date.now();
}

const dateInZone: TemplateFunction = (layout, date, zone) => {
  const name = textOf(zone);
  const isKnown = name === "Local" || isZone(name);
  return formatTime(timeOf(date), textOf(layout), isKnown ? name : "UTC");
};

function isZone(name: string): boolean {
  try {
    return new Intl.DateTimeFormat("en-US", { timeZone: name }) !== undefined;
  } catch {
    return false;
  }
}

const dateModify =
  (fails: boolean): TemplateFunction =>
  (change, date) => {
    const ns = parseDuration(textOf(change));
    if (ns === undefined && fails) throw new Error(`time: invalid duration ${JSON.stringify(textOf(change))}`);
    return goTime(timeOf(date) + (ns ?? 0) / NS_PER_MS);
  };

const toDate =
  (fails: boolean): TemplateFunction =>
  (layout, value) => {
    const timeMs = parseTime(textOf(value), textOf(layout));
    if (timeMs === undefined && fails) throw new Error(`parsing time ${JSON.stringify(textOf(value))}`);
    return goTime(timeMs ?? ZERO_MS);
  };

const UNITS: readonly (readonly [string, number])[] = [
  ...([
    ["y", 365 * 24 * 3600],
    ["mo", 30 * 24 * 3600],
    ["d", 24 * 3600],
    ["h", 3600],
    ["m", 60],
    ["s", 1],
  ] as const),
];

function durationRound(value: unknown): string {
  const isTime = numericValue(value) instanceof Stringer;
  const ns = isTime
    ? (Date.now() - timeOf(value)) * NS_PER_MS
    : (parseDuration(formatGoValue(value)) ?? Number(integerFrom(value)));
  const seconds = Math.abs(ns) / NS_PER_SECOND;
  const [unit, size] = UNITS.find(([, length]) => seconds >= length) ?? ["s", 1];
  return `${Math.floor(seconds / size)}${unit}`;
}

/** sprig's "Date Functions". */
export const DATE_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  now: () => goTime(Date.now()),
  date: (layout, date) => dateInZone(layout, date, "Local"),
  dateInZone,
  date_in_zone: dateInZone,
  dateModify: dateModify(false),
  date_modify: dateModify(false),
  mustDateModify: dateModify(true),
  must_date_modify: dateModify(true),
  toDate: toDate(false),
  mustToDate: toDate(true),
  htmlDate: (date) => dateInZone("2006-01-02", date, "Local"),
  htmlDateInZone: (date, zone) => dateInZone("2006-01-02", date, zone),
  unixEpoch: (date) => String(Math.floor(timeOf(date) / 1000)),
  ago: (date) => formatDuration(Math.round((Date.now() - timeOf(date)) / 1000) * NS_PER_SECOND),
  duration: (seconds) => formatDuration(Number(integerFrom(seconds)) * NS_PER_SECOND),
  durationRound,
};

import { defineErrors, errorMessage, NS_PER_MS, parseBool, parseDuration } from "@steppe/shared";

import type { LogType } from "./frames.js";

const errors = defineErrors({
  badLogQuery: { message: '{name} must be {expected}, not "{value}"', status: 400 },
  badLogPattern: { message: "the pattern is not valid: {reason}", status: 400 },
});

const PATTERN_LENGTH_MAX = 1000;
const TAIL_BYTES = 8 * 1024;
const TAIL_BYTES_MAX = 1024 * 1024;
const CONTEXT_LINES_MAX = 100;
/** RFC 3339, also with a space for the `T`, and without the seconds, the offset's colon, the zone or the time. */
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|([+-]\d\d):?(\d\d))?)?$/;

/** Which lines of a job are wanted. */
export interface LogQuery {
  /** "" for all. */
  readonly group: string;
  readonly task: string;
  readonly type: LogType | "";
  readonly follow: boolean;
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  /** Only so many of the last lines, of all outputs together. */
  readonly lines?: number | undefined;
  /** Only so many of the last bytes of each output. A line is then sent without waiting for its newline. */
  readonly tailBytes?: number | undefined;
  readonly pattern?: RegExp | undefined;
  /** So many lines of the same output before and after each line that matches. */
  readonly before?: number;
  readonly after?: number;
}

/** Whether the query has a part that agents of 0.2.0 ignore. */
export const usesRanges = ({ untilMs, before = 0, after = 0 }: LogQuery): boolean =>
  untilMs !== undefined || before + after > 0;

/** Reads a request's parameters. Without `lines` and times, it selects by `tail`. @throws `badLogQuery` */
export function parseLogQuery(parameters: { get(name: string): string | undefined }, nowMs: number): LogQuery {
  const text = (name: string): string => parameters.get(name) ?? "";
  const refuse = (name: string, expected: string): never => {
    throw errors.badLogQuery({ name, expected, value: text(name).slice(0, 100) });
  };
  const flag = (name: string): boolean => parseBool(text(name) || "false") ?? refuse(name, "true or false");
  const [type, lines, pattern] = [text("type"), text("lines"), text("pattern")];
  if (!/^(all|\d{0,9})$/.test(lines)) refuse("lines", 'a number from 0 to 999999999, or "all"');
  if (pattern.length > PATTERN_LENGTH_MAX) refuse("pattern", `at most ${PATTERN_LENGTH_MAX} characters long`);
  const timeExpected = "a duration such as 90m or 2d, or a time such as 2026-01-31T22:00:00Z";
  const time = (name: string): number | undefined =>
    text(name) === "" ? undefined : (parseTime(text(name), nowMs) ?? refuse(name, timeExpected));
  const [sinceMs, untilMs] = [time("since"), time("until")];
  if (untilMs !== undefined && flag("follow")) refuse("until", "left out when following");
  if ((untilMs ?? Infinity) < (sinceMs ?? 0)) refuse("until", "later than since");
  const context = (name: string): number =>
    /^\d{0,3}$/.test(text(name)) && Number(text(name)) <= CONTEXT_LINES_MAX
      ? Number(text(name))
      : refuse(name, `a number of lines from 0 to ${CONTEXT_LINES_MAX}`);
  const tailBytes = /^\d+$/.test(text("tail")) ? Math.min(TAIL_BYTES_MAX, Number(text("tail"))) : TAIL_BYTES;
  return {
    group: text("group"),
    task: text("task"),
    type: type === "" || type === "stdout" || type === "stderr" ? type : refuse("type", "stdout or stderr"),
    follow: flag("follow"),
    sinceMs,
    untilMs,
    lines: lines === "" || lines === "all" ? undefined : Number(lines),
    tailBytes: lines === "" && (sinceMs ?? untilMs) === undefined ? tailBytes : undefined,
    pattern: pattern === "" ? undefined : compile(pattern, flag("ignore_case")),
    before: context("before"),
    after: context("after"),
  };
}

/** A time without a zone is in UTC, as the printed times are. */
function parseTime(text: string, nowMs: number): number | undefined {
  const [, date, time = "00:00", hours = "+00", minutes = "00"] = TIME.exec(text) ?? [];
  if (date !== undefined) {
    const timeMs = Date.parse(`${date}T${time}${hours}:${minutes}`);
    return Number.isNaN(timeMs) ? undefined : Math.max(0, timeMs);
  }
  const agoNs = parseDuration(text.replace(/^(\d{1,4})d$/, (_, days: string) => `${24 * Number(days)}h`));
  return agoNs === undefined || agoNs < 0 ? undefined : Math.max(0, Math.floor(nowMs - agoNs / NS_PER_MS));
}

/** This only checks the syntax. Only the thread of `LineMatcher` may run the expression. */
function compile(pattern: string, ignoresCase: boolean): RegExp {
  try {
    return new RegExp(pattern, ignoresCase ? "i" : "");
  } catch (error) {
    throw errors.badLogPattern({ reason: errorMessage(error) }, error);
  }
}

/** The inverse of `parseLogQuery`. */
export function logQueryParameters(query: LogQuery): Record<string, string> {
  const { group, task, type, follow, sinceMs, untilMs, lines, tailBytes, pattern, before = 0, after = 0 } = query;
  const parameters: Record<string, string> = { group, task, type, follow: String(follow) };
  if (tailBytes === undefined) parameters["lines"] = String(lines ?? "all");
  else parameters["tail"] = String(tailBytes);
  if (sinceMs !== undefined) parameters["since"] = new Date(sinceMs).toISOString();
  if (untilMs !== undefined) parameters["until"] = new Date(untilMs).toISOString();
  if (before + after > 0) Object.assign(parameters, { before: String(before), after: String(after) });
  if (pattern) Object.assign(parameters, { pattern: pattern.source, ignore_case: String(pattern.ignoreCase) });
  return parameters;
}

import { defineErrors, errorMessage, NS_PER_MS, parseBool, parseDuration } from "@steppe/shared";

import type { LogType } from "./frames.js";

const errors = defineErrors({
  badLogQuery: { message: '{name} must be {expected}, not "{value}"', status: 400 },
  badLogPattern: { message: "the pattern is not valid: {reason}", status: 400 },
});

const PATTERN_LENGTH_MAX = 1000;
const TAIL_BYTES = 8 * 1024;
const TAIL_BYTES_MAX = 1024 * 1024;
/** A date alone is its start in UTC. */
const RFC_3339 = /^\d{4}-\d\d-\d\d(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;

/** Which lines of a job are wanted. */
export interface LogQuery {
  /** "" for all. */
  readonly group: string;
  readonly task: string;
  readonly type: LogType | "";
  readonly follow: boolean;
  readonly sinceMs?: number | undefined;
  /** Only so many of the last lines, of all outputs together. */
  readonly lines?: number | undefined;
  /** Only so many of the last bytes of each output. A line is then sent without waiting for its newline. */
  readonly tailBytes?: number | undefined;
  readonly pattern?: RegExp | undefined;
}

/** Reads a request's parameters. Without `lines` and `since`, it selects by `tail`. @throws `badLogQuery` */
export function parseLogQuery(parameters: { get(name: string): string | undefined }, nowMs: number): LogQuery {
  const text = (name: string): string => parameters.get(name) ?? "";
  const refuse = (name: string, expected: string): never => {
    throw errors.badLogQuery({ name, expected, value: text(name).slice(0, 100) });
  };
  const flag = (name: string): boolean => parseBool(text(name) || "false") ?? refuse(name, "true or false");
  const [type, lines, since, pattern] = [text("type"), text("lines"), text("since"), text("pattern")];
  if (!/^(all|\d{0,9})$/.test(lines)) refuse("lines", 'a number from 0 to 999999999, or "all"');
  if (pattern.length > PATTERN_LENGTH_MAX) refuse("pattern", `at most ${PATTERN_LENGTH_MAX} characters long`);
  const sinceExpected = "a duration such as 90m or 2d, or a time such as 2026-01-31T22:00:00Z";
  const tailBytes = /^\d+$/.test(text("tail")) ? Math.min(TAIL_BYTES_MAX, Number(text("tail"))) : TAIL_BYTES;
  return {
    group: text("group"),
    task: text("task"),
    type: type === "" || type === "stdout" || type === "stderr" ? type : refuse("type", "stdout or stderr"),
    follow: flag("follow"),
    sinceMs: since === "" ? undefined : (parseSince(since, nowMs) ?? refuse("since", sinceExpected)),
    lines: lines === "" || lines === "all" ? undefined : Number(lines),
    tailBytes: lines === "" && since === "" ? tailBytes : undefined,
    pattern: pattern === "" ? undefined : compile(pattern, flag("ignore_case")),
  };
}

function parseSince(text: string, nowMs: number): number | undefined {
  if (RFC_3339.test(text)) return Number.isNaN(Date.parse(text)) ? undefined : Math.max(0, Date.parse(text));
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
  const { group, task, type, follow, sinceMs, lines, tailBytes, pattern } = query;
  const parameters: Record<string, string> = { group, task, type, follow: String(follow) };
  if (tailBytes === undefined) parameters["lines"] = String(lines ?? "all");
  else parameters["tail"] = String(tailBytes);
  if (sinceMs !== undefined) parameters["since"] = new Date(sinceMs).toISOString();
  if (pattern) Object.assign(parameters, { pattern: pattern.source, ignore_case: String(pattern.ignoreCase) });
  return parameters;
}

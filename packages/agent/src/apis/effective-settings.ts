import { parseDuration } from "@steppe/shared";
import type { Setting } from "@steppe/structs/setting";

const REDACTED = "<redacted>";

interface Rows {
  readonly properties: Readonly<Record<string, Setting>>;
}

/**
 * Fills the API's `template` of a block with the effective settings. Keys match regardless of case and underscores:
 * `job_gc_threshold` is `JobGCThreshold`. Settings without an effect keep the template's value.
 */
export function effectiveSettings<Template extends object>(
  template: Template,
  { properties }: Rows,
  written: object | undefined = {},
): Template {
  const given = written as Readonly<Record<string, unknown>>;
  const rows = new Map(Object.entries(properties).map(([key, row]) => [key.replaceAll("_", ""), { key, row }]));
  const entries = Object.entries(template).map(([name, byDefault]: [string, unknown]) => {
    const { key = "", row } = rows.get(name.toLowerCase()) ?? {};
    return [name, row === undefined ? byDefault : effectiveValue(byDefault, row, given[key])];
  });
  return Object.fromEntries(entries) as Template;
}

function effectiveValue(byDefault: unknown, row: Setting, written: unknown): unknown {
  if (row.instead !== undefined) return byDefault;
  const rows = row["properties"] as Rows["properties"] | undefined;
  if (rows !== undefined)
    return typeof byDefault === "object" && byDefault !== null
      ? effectiveSettings(byDefault, { properties: rows }, written as object | undefined)
      : byDefault;
  const value = written ?? row.byDefault ?? byDefault;
  if (row.secret) return value ? REDACTED : "";
  // Some durations are text in the API, and some nanoseconds.
  return typeof byDefault === "number" && typeof value === "string" ? parseDuration(value) : value;
}

import { parseDuration } from "@steppe/shared";
import type { Setting } from "@steppe/structs/setting";

const REDACTED = "<redacted>";

interface Rows {
  readonly properties: Readonly<Record<string, Setting>>;
}

/**
 * What the API shows of a block of settings: `template` with the values in force. A setting's name is the API's with other spelling:
 * `job_gc_threshold` stands at `JobGCThreshold`. What has no effect stays as the template has it.
 */
export function settingsInForce<Template extends object>(
  template: Template,
  { properties }: Rows,
  written: object | undefined = {},
): Template {
  const given = written as Readonly<Record<string, unknown>>;
  const rows = new Map(Object.entries(properties).map(([key, row]) => [key.replaceAll("_", ""), { key, row }]));
  const entries = Object.entries(template).map(([name, byDefault]: [string, unknown]) => {
    const { key = "", row } = rows.get(name.toLowerCase()) ?? {};
    return [name, row === undefined ? byDefault : valueInForce(byDefault, row, given[key])];
  });
  return Object.fromEntries(entries) as Template;
}

function valueInForce(byDefault: unknown, row: Setting, written: unknown): unknown {
  if (row.instead !== undefined) return byDefault;
  const rows = row["properties"] as Rows["properties"] | undefined;
  if (rows !== undefined)
    return typeof byDefault === "object" && byDefault !== null
      ? settingsInForce(byDefault, { properties: rows }, written as object | undefined)
      : byDefault;
  const value = written ?? row.byDefault ?? byDefault;
  if (row.secret) return value ? REDACTED : "";
  // Some durations are text in the API, and some nanoseconds.
  return typeof byDefault === "number" && typeof value === "string" ? parseDuration(value) : value;
}

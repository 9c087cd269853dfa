import { formatDuration } from "@steppe/shared";

import { type Job, JobSchema } from "../objects/job.js";
import { type Shape, shapeOf } from "../schema/shape.js";

/** No real duration in a job is below a millisecond. A user who writes `kill_timeout = 30` intends seconds. */
const SHORTEST_NS = 1e6;

/** Warns about each duration in a job that is so short that its unit must be missing. */
export function shortDurationWarnings(job: Job): string[] {
  const warnings: string[] = [];
  visit(shapeOf(JobSchema), job, "", warnings);
  return warnings;
}

function visit(shape: Shape, value: unknown, path: string, warnings: string[]): void {
  if (shape.kind === "scalar") {
    if (shape.duration && typeof value === "number" && value > 0 && value < SHORTEST_NS)
      warnings.push(`${path} is ${formatDuration(value)}: a number is nanoseconds; write a unit, as in "${value}s"`);
  } else if (shape.kind === "list") {
    for (const item of (value ?? []) as { Name?: unknown }[])
      if (shape.items.kind !== "scalar") visit(shape.items, item, appendName(path, item.Name), warnings);
  } else if (typeof value === "object" && value !== null) {
    for (const key in value) {
      const child = (value as Record<string, unknown>)[key];
      // Most fields are strings, booleans, null or 0. This runs on every registration, so skip them before building a
      // path.
      if (!child || typeof child === "string" || child === true) continue;
      const inner = shape.kind === "map" ? shape.values : shape.byName.get(key)?.shape;
      if (inner !== undefined) visit(inner, child, path === "" ? key : `${path}.${key}`, warnings);
    }
  }
}

const appendName = (path: string, name: unknown): string =>
  typeof name === "string" && name !== "" ? `${path}.${name}` : path;

import { formatDuration } from "@steppe/shared";

import { type Job, JobSchema } from "../objects/job.js";
import { type Shape, shapeOf } from "../schema/shape.js";

/** Nothing in a job takes less than a millisecond: who writes `kill_timeout = 30` means seconds. */
const SHORTEST_NS = 1e6;

/** A warning for each duration of a job that is so short that its unit must have been forgotten. */
export function shortDurationWarnings(job: Job): string[] {
  const warnings: string[] = [];
  look(shapeOf(JobSchema), job, "", warnings);
  return warnings;
}

function look(shape: Shape, value: unknown, path: string, warnings: string[]): void {
  if (shape.kind === "scalar") {
    if (shape.duration && typeof value === "number" && value > 0 && value < SHORTEST_NS)
      warnings.push(`${path} is ${formatDuration(value)}: a number is nanoseconds; write a unit, as in "${value}s"`);
  } else if (shape.kind === "list") {
    for (const item of (value ?? []) as { Name?: unknown }[])
      if (shape.items.kind !== "scalar") look(shape.items, item, named(path, item.Name), warnings);
  } else if (typeof value === "object" && value !== null) {
    for (const key in value) {
      const child = (value as Record<string, unknown>)[key];
      // Most fields are texts, flags, null or 0. Every registration comes here, so they get no path.
      if (!child || typeof child === "string" || child === true) continue;
      const inner = shape.kind === "map" ? shape.values : shape.byName.get(key)?.shape;
      if (inner !== undefined) look(inner, child, path === "" ? key : `${path}.${key}`, warnings);
    }
  }
}

const named = (path: string, name: unknown): string =>
  typeof name === "string" && name !== "" ? `${path}.${name}` : path;

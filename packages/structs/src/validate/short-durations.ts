import { formatDuration } from "@steppe/shared";

import { type Job, JobSchema } from "../objects/jobs/job.js";
import { type Field, type Shape, shapeOf, type StructShape } from "../schema/shape.js";

/** No real duration in a job is below a millisecond. A user who writes `kill_timeout = 30` intends seconds. */
const SHORTEST_NS = 1e6;

const isShort = (value: unknown): value is number => typeof value === "number" && value > 0 && value < SHORTEST_NS;

/** Warns about each duration in a job that is so short that its unit must be missing. */
export function shortDurationWarnings(job: Job): string[] {
  const warnings: string[] = [];
  visit(shapeOf(JobSchema), job, "", warnings);
  return warnings;
}

function visit(shape: Shape, value: unknown, path: string, warnings: string[]): void {
  if (shape.kind === "scalar") {
    if (shape.duration && isShort(value))
      warnings.push(`${path} is ${formatDuration(value)}: a number is nanoseconds; write a unit, as in "${value}s"`);
  } else if (shape.kind === "list") {
    for (const item of (value ?? []) as { Name?: unknown }[])
      if (shape.items.kind !== "scalar") visit(shape.items, item, appendName(path, item.Name), warnings);
  } else if (typeof value === "object" && value !== null) {
    const children = value as Record<string, unknown>;
    const fields =
      shape.kind === "map" ? Object.keys(value).map((name) => ({ name, shape: shape.values })) : fieldsToVisit(shape);
    for (const { name, shape: inner } of fields) {
      const child = children[name];
      if (inner.kind === "scalar" ? isShort(child) : child)
        visit(inner, child, path === "" ? name : `${path}.${name}`, warnings);
    }
  }
}

const visitedFields = new Map<StructShape, readonly Field[]>();

/** The few fields that can hold a duration. This runs on every registration, so it skips the others. */
function fieldsToVisit(shape: StructShape): readonly Field[] {
  let fields = visitedFields.get(shape);
  if (fields === undefined) {
    fields = [...new Set(shape.byName.values())].filter((field) => hasDuration(field.shape));
    visitedFields.set(shape, fields);
  }
  return fields;
}

function hasDuration(shape: Shape): boolean {
  if (shape.kind === "scalar") return shape.duration;
  if (shape.kind === "struct") return fieldsToVisit(shape).length > 0;
  return hasDuration(shape.kind === "list" ? shape.items : shape.values);
}

const appendName = (path: string, name: unknown): string =>
  typeof name === "string" && name !== "" ? `${path}.${name}` : path;

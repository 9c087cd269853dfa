import type { TSchema } from "@sinclair/typebox";
import { defineErrors } from "@steppe/shared";

import { limitJobCheckCopies } from "./check-copies.js";
import { formatPlace } from "./json-limits.js";
import { type Shape, shapeOf } from "../schema/shape.js";

// A body's size does not bound the work that it causes: two bytes, `{}`, become a task with a hundred fields, which is
// compared and applied without yielding to the event loop. So items are counted before they are filled in.

/** The item limit for one list or map in a request. Free-form values are only stored, so they are exempt. */
export const ITEMS_MAX = 10_000;
/** The limits for a whole job. */
const JOB_MAX = { groups: 2500, tasks: 2500, "items in lists and maps": 50_000 };

type Totals = Record<keyof typeof JOB_MAX, number>;
type Place = (string | number)[];

const errors = defineErrors({
  tooManyItems: { message: "{place} has {count} items: the limit is {max}", status: 400 },
  jobTooLarge: {
    message: "The job has more than {max} {what}, counted up to {place}. Split it into several jobs",
    status: 400,
  },
});

/** Enforces the item limits on a value that already fits the schema. @throws 400 that names the path */
export function checkItems(schema: TSchema, value: unknown): void {
  walk(shapeOf(schema), value, [], undefined);
}

/** The schema bounds the recursion depth, whatever the value. `job` holds the running totals of the enclosing job. */
function walk(shape: Shape, value: unknown, place: Place, job: Totals | undefined): void {
  if (shape.kind === "scalar" || typeof value !== "object" || value === null) return;
  const children = value as Record<string, unknown>;
  if (shape.kind !== "struct") {
    const inner = shape.kind === "list" ? shape.items : shape.values;
    const keys = Array.isArray(value) ? [...value.keys()] : Object.keys(value);
    countItems(keys.length, place, job);
    if (inner.kind === "scalar") return;
    for (const key of keys) {
      place.push(key);
      walk(inner, children[key], place, job);
      place.pop();
    }
    return;
  }
  const isJob = shape.byName.get("TaskGroups")?.shape.kind === "list";
  if (isJob) job = { groups: 0, tasks: 0, "items in lists and maps": 0 };
  for (const key in children) {
    const inner = typeof children[key] === "object" ? shape.byName.get(key)?.shape : undefined;
    if (inner === undefined) continue;
    place.push(key);
    walk(inner, children[key], place, job);
    place.pop();
  }
  if (isJob) limitJobCheckCopies(value);
}

function countItems(count: number, place: Place, job: Totals | undefined): void {
  const add = (what: keyof Totals): void => {
    if (job !== undefined && (job[what] += count) > JOB_MAX[what])
      throw errors.jobTooLarge({ max: JOB_MAX[what], what, place: formatPlace(place) });
  };
  if (place.at(-1) === "TaskGroups") add("groups");
  if (place.at(-1) === "Tasks") add("tasks");
  if (count > ITEMS_MAX) throw errors.tooManyItems({ place: formatPlace(place), count, max: ITEMS_MAX });
  add("items in lists and maps");
}

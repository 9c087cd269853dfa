import type { Static, TSchema } from "@sinclair/typebox";
import { runToCompletion } from "@steppe/shared";
import { JobSchema, type JobInput } from "../objects/jobs/job.js";
import type { Input } from "../schema/builders.js";
import { checkTypes } from "../schema/type-check.js";
import { checkItems } from "./item-limits.js";
import { fill, normalize } from "./normalize.js";

/**
 * Decodes a value from a client: keys match in any case, unknown keys are dropped, and null counts as absent. Throws a
 * SteppeError (400) that names the field if a type is wrong or a list is too long. Type errors use Go's wording.
 */
export function decodeInput<S extends TSchema>(schema: S, value: unknown): Input<Static<S>> {
  return runToCompletion(decodeInputInSteps(schema, value));
}

/** `decodeInput` for `EventLoopSlices`, where a body can be as large as a job. */
export function* decodeInputInSteps<S extends TSchema>(schema: S, value: unknown): Generator<void, Input<Static<S>>> {
  const input = normalize(schema, value);
  yield;
  checkTypes(schema, input);
  yield;
  checkItems(schema, input);
  return input as Input<Static<S>>;
}

/** Like `decodeInput`, but fills in zero values, so that all keys are present. */
export function decode<S extends TSchema>(schema: S, value: unknown): Static<S> {
  return fill(schema, decodeInput(schema, value));
}

/** Decodes a job from a client. `canonicalizeJob` turns the result into the stored form. */
export const decodeJob = (value: unknown): JobInput => decodeInput<typeof JobSchema>(JobSchema, value);

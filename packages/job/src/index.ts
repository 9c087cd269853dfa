import type { JobInput } from "@steppe/structs";

export { jobJsonSchema } from "./json-schema.js";
export type { JobInput };

/** Defines a job in a TypeScript job file. The fields have the API's names, and `Name` defaults to `ID`. */
export function job(definition: JobInput & { readonly ID: string }): JobInput {
  return { Name: definition.ID, ...definition };
}

const UNITS_NS = { ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 } as const;

/** Converts a duration to the API's nanoseconds: `duration(90, "s")`. */
export function duration(value: number, unit: keyof typeof UNITS_NS): number {
  return Math.round(value * UNITS_NS[unit]);
}

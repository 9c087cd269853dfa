import type { MigrateStrategy, UpdateStrategy } from "../objects/jobs/policies.js";
import type { Input } from "../schema/builders.js";

/** Returns `base`, overridden by the non-null values of `input`. */
export function merge<T extends object>(base: T, input: Input<T> | null | undefined): T {
  const out = { ...base };
  if (!input) return out;
  for (const key in out) {
    const value = (input as Partial<T>)[key];
    if (value !== null && value !== undefined) out[key] = value;
  }
  return out;
}

/** Like `merge`, but an empty `HealthCheck` counts as unset. */
export function mergeUpdate(base: UpdateStrategy, input: Input<UpdateStrategy> | null | undefined): UpdateStrategy {
  const out = merge(base, input);
  out.HealthCheck ||= base.HealthCheck;
  return out;
}

/** Like `merge`, but `StartFirst` is present only where it is true. */
export function mergeMigrate(base: MigrateStrategy, input: Input<MigrateStrategy> | null | undefined): MigrateStrategy {
  if (!input) return { ...base };
  const { StartFirst, ...out } = merge<MigrateStrategy>({ StartFirst: false, ...base }, input);
  return StartFirst === true ? { ...out, StartFirst } : out;
}

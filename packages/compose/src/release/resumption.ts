// A release may follow a change that no revert undoes, such as a new password in a database. The new value may also be
// the mistake, and only trying the old one tells. If that fails, the services that were healthy go forward again.
import { findGroup, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, hasStarted, isDown, isHealthy, wasPassing } from "./copies.js";
import { combine, excludes, namesOf, startTimeMs, withOtherValues } from "./groups.js";
import type { ObservedJob } from "./model.js";
import { REVERT_PATIENCE_MS } from "./watch.js";

export interface Resumption {
  /** All groups of the version that goes forward. */
  readonly groups: readonly TaskGroup[];
  /** Those that were healthy with their new values, and are not with the old ones. */
  readonly failing: readonly string[];
  /** How long the revert may take before that counts. */
  readonly patienceMs: number;
}

/**
 * Undefined while no group fails with its old values. All that were healthy with new ones go forward together, because
 * they may share a value, and not all have a check.
 */
export function resumptionOf(main: ObservedJob, failed: Job, revert: Job): Resumption | undefined {
  const resumable = withOtherValues(failed, revert).filter(({ Name }) => wasPassing(main, failed, Name));
  const failing = namesOf(resumable).filter((name) => {
    const copies = copiesOf(main, name).filter(
      (one) => one.JobVersion !== failed.Version && one.ClientStatus !== "unknown",
    );
    return !copies.some(isHealthy) && copies.some((one) => hasStarted(one) && (isDown(one) || one.CrashingUntil));
  });
  if (failing.length === 0) return undefined;
  return {
    groups: combine(resumable, revert.TaskGroups, namesOf(revert.TaskGroups), excludes),
    failing,
    patienceMs: failing.reduce(
      (most, name) => Math.max(most, startTimeMs(findGroup(revert, name))),
      REVERT_PATIENCE_MS,
    ),
  };
}

/** The groups that the current version has taken forward after the revert of `failed`, whoever has registered it. */
export function resumedNames({ versions: [current, revert] }: ObservedJob, failed: Job): string[] {
  if (!revert || current?.Version !== failed.Version + 2 || current.ComposeRelease) return [];
  const changed = namesOf(withOtherValues(current, revert));
  return withOtherValues(current, failed).some(({ Name }) => changed.includes(Name)) ? [] : changed;
}

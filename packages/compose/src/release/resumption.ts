// A release may follow a change that no revert undoes, such as a new password in a database. The new value may also be
// the mistake, and only trying the old one tells. If that fails, the services that had not failed go forward again.
import { NS_PER_MS } from "@steppe/shared";
import { findGroup, type Job, type TaskGroup } from "@steppe/structs";

import {
  allocationsOf,
  copiesOf,
  hasFailed,
  hasStarted,
  isDown,
  isHealthy,
  lacksCopies,
  wasPassing,
} from "./copies.js";
import { stopOf } from "./databases.js";
import { combine, excludes, isOneWay, namesOf, startTimeMs, withOtherValues } from "./groups.js";
import type { ObservedJob } from "./model.js";
import { REVERT_PATIENCE_MS } from "./watch.js";

export interface Resumption {
  /** All groups of the version that goes forward. */
  readonly groups: readonly TaskGroup[];
  /** Those that have not failed with their new values, and do with the old ones. */
  readonly failing: readonly string[];
  /** How long the revert may take before that counts. */
  readonly patienceMs: number;
}

/**
 * Undefined while no group fails with its old values. All that were healthy with new ones go forward together, because
 * they may share a value, and not all have a check.
 */
export function resumptionOf(main: ObservedJob, failed: Job, revert: Job): Resumption | undefined {
  const isFailing = ({ Name }: TaskGroup): boolean => {
    const copies = copiesOf(main, Name).filter(
      (one) => one.JobVersion !== failed.Version && one.ClientStatus !== "unknown",
    );
    return !copies.some(isHealthy) && copies.some((one) => hasStarted(one) && (isDown(one) || one.CrashingUntil));
  };
  const resumable = withOtherValues(failed, revert).filter(
    (group) => wasPassing(main, failed, group.Name) || (isFailing(group) && isWorthTrying(main, failed, revert, group)),
  );
  const failing = namesOf(resumable.filter(isFailing));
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

/**
 * Whether the revert came before the group's new version could fail or succeed, as when another service crashes sooner
 * than this one starts. The new version is a guess, so it must not risk data, and the old one must have no excuse.
 */
function isWorthTrying(main: ObservedJob, failed: Job, revert: Job, group: TaskGroup): boolean {
  const old = findGroup(revert, group.Name);
  if (!old || isOneWay(group, old) || old.DependsOn?.some(({ Group }) => lacksCopies(main, Group))) return false;
  const tried = allocationsOf(main, failed, group.Name);
  if (tried.length === 0) return main.evaluations.every(({ FailedTGAllocs }) => !FailedTGAllocs?.[group.Name]);
  return tried.every((copy) => {
    const isCutShort = ((revert.SubmitTime ?? Infinity) - copy.CreateTime) / NS_PER_MS < startTimeMs(group);
    return isCutShort && !hasFailed(copy) && copy.ClientStatus !== "failed" && !stopOf(copy);
  });
}

/** The groups that the current version has taken forward after the revert of `failed`, whoever has registered it. */
export function resumedNames({ versions: [current, revert] }: ObservedJob, failed: Job): string[] {
  if (!revert || current?.Version !== failed.Version + 2 || current.ComposeRelease) return [];
  const changed = namesOf(withOtherValues(current, revert));
  return withOtherValues(current, failed).some(({ Name }) => changed.includes(Name)) ? [] : changed;
}

import { isRecord } from "@steppe/shared";
import { decode, type PeriodicConfig, PeriodicConfigSchema } from "@steppe/structs";
import { hasLaunches, periodicErrors } from "@steppe/structs/periodic";

import { printable, quoted } from "../model/problems.js";
import type { Subject } from "./context.js";

const KEY = "x-schedule";
const FIVE_FIELDS = /^(@\w+|\S+( +\S+){4})$/;

export const isScheduled = ({ service }: Subject): boolean => service[KEY] !== undefined;

/** The `periodic` block for a service's `x-schedule`. */
export function scheduleOf(subject: Subject, runsDatabase: boolean): PeriodicConfig {
  const refuse = (text: string): void => subject.refuse([KEY], text);
  const written = subject.service[KEY];
  const keys: Record<string, unknown> = isRecord(written) ? written : { cron: written };
  const { cron, time_zone: TimeZone = "UTC", ...others } = keys;
  for (const [name, { depends_on }] of Object.entries(subject.context.project.services))
    if (depends_on?.[subject.name]) refuse(`runs on a schedule, so ${quoted(name)} cannot depend on it.`);
  if (runsDatabase) refuse("would start a database server at each launch. Give it a `command`, such as `pg_dump`.");
  // Programs disagree on whether a sixth field is the second or the year.
  if (
    typeof cron !== "string" ||
    !FIVE_FIELDS.test(cron.trim()) ||
    typeof TimeZone !== "string" ||
    Object.keys(others).length > 0
  ) {
    refuse('`x-schedule` needs five fields, as in "30 3 * * *", or the keys `cron` and `time_zone`.');
    return decode(PeriodicConfigSchema, {});
  }
  const periodic = decode(PeriodicConfigSchema, { Specs: [cron.trim()], TimeZone, ProhibitOverlap: true });
  const errors = periodicErrors(periodic);
  if (errors.length === 0 && !hasLaunches(cron.trim()))
    refuse("`x-schedule` names a day that no year has. Its fields are minute, hour, day, month and weekday.");
  for (const error of errors)
    refuse(subject.isInterpolated([KEY]) ? "`x-schedule` is not valid." : `${printable(error)}.`);
  return periodic;
}

import { errorMessage } from "@steppe/shared";

import type { Job, PeriodicConfig } from "../../objects/jobs/job.js";
import { isParameterized } from "../../objects/status.js";
import { nextCron, parseCron } from "./cron.js";
import { zonedTime } from "./time-zone.js";

/** Whether the job's schedule is active. A periodic job that is also parameterized launches only once dispatched. */
export const hasActiveSchedule = (job: Job): boolean =>
  job.Periodic?.Enabled === true && !job.Stop && !isParameterized(job);

/** The cron expressions from both the deprecated `Spec` and `Specs`. */
const cronSpecs = ({ Spec, Specs }: PeriodicConfig): readonly string[] => (Spec === "" ? Specs : [Spec, ...Specs]);

/** Returns the earliest launch after `afterMs` among the job's expressions, or undefined if there is none. */
export function nextPeriodicLaunch(job: Job, afterMs: number): number | undefined {
  if (!job.Periodic || !hasActiveSchedule(job)) return undefined;
  const { TimeZone } = job.Periodic;
  const times = cronSpecs(job.Periodic)
    .map((spec) => nextCron(parseCron(spec, true), afterMs, TimeZone))
    .filter((time) => time !== undefined);
  return times.sort((a, b) => a - b)[0];
}

/** Returns the errors in a periodic block's time zone and cron expressions. */
export function periodicErrors(periodic: PeriodicConfig): string[] {
  const errors: string[] = [];
  const attempt = (what: string, check: () => unknown): void => {
    try {
      check();
    } catch (error) {
      errors.push(`${what}: ${errorMessage(error)}`);
    }
  };
  attempt(`Invalid time zone "${periodic.TimeZone}"`, () => zonedTime(periodic.TimeZone));
  for (const spec of cronSpecs(periodic)) attempt(`Invalid cron spec "${spec}"`, () => parseCron(spec));
  return errors;
}

/** False for a valid expression whose day no year has, such as February 30. */
export const hasLaunches = (spec: string): boolean => nextCron(parseCron(spec), 0) !== undefined;

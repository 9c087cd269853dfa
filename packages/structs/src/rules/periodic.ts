import { nextCron, parseCron } from "./cron.js";
import type { Job, PeriodicConfig } from "../objects/job.js";
import { isParameterized } from "../objects/status.js";
import { zonedTime } from "./time-zone.js";

/** The job is launched at its own times. A template of such jobs is not, until it is dispatched. */
export const launchesItself = (job: Job): boolean =>
  job.Periodic?.Enabled === true && !job.Stop && !isParameterized(job);

/** A periodic block's expressions, of the old field and the new one. */
const cronSpecs = ({ Spec, Specs }: PeriodicConfig): readonly string[] => (Spec === "" ? Specs : [Spec, ...Specs]);

/** The job's next launch after a time, by whichever of its expressions is first; undefined for none. */
export function nextPeriodicLaunch(job: Job, afterMs: number): number | undefined {
  if (!job.Periodic || !launchesItself(job)) return undefined;
  const { TimeZone } = job.Periodic;
  const times = cronSpecs(job.Periodic)
    .map((spec) => nextCron(parseCron(spec, true), afterMs, TimeZone))
    .filter((time) => time !== undefined);
  return times.sort((a, b) => a - b)[0];
}

/** What is wrong with a periodic block's times. */
export function periodicErrors(periodic: PeriodicConfig): string[] {
  const errors: string[] = [];
  const attempt = (what: string, check: () => unknown): void => {
    try {
      check();
    } catch (error) {
      errors.push(`${what}: ${error instanceof Error ? error.message : String(error)}`);
    }
  };
  attempt(`Invalid time zone "${periodic.TimeZone}"`, () => zonedTime(periodic.TimeZone));
  for (const spec of cronSpecs(periodic)) attempt(`Invalid cron spec "${spec}"`, () => parseCron(spec));
  return errors;
}

import { type BriefJob, LIST_KINDS } from "./rows.js";

const keyOf = (job: BriefJob): string => LIST_KINDS.jobs.identify(job).key;

/** A failure counts against a job's health for a few minutes. Then the job is healthy again, without any event. */
const isAging = ({ Health: { State, Unhealthy } }: BriefJob): boolean =>
  State === "crashing" || Object.keys(Unhealthy ?? {}).length > 0;

/** Tracks the jobs in a list whose health changes with time alone, so that only these need to be polled. */
export class AgingJobs {
  readonly #jobs = new Map<string, { readonly ID: string; readonly Namespace: string }>();

  replace(jobs: readonly BriefJob[]): void {
    this.#jobs.clear();
    this.change(jobs, []);
  }

  change(written: readonly BriefJob[], removedKeys: readonly string[]): void {
    for (const key of removedKeys) this.#jobs.delete(key);
    for (const job of written) {
      const { ID, Namespace } = job;
      if (isAging(job)) this.#jobs.set(keyOf(job), { ID, Namespace });
      else this.#jobs.delete(keyOf(job));
    }
  }

  /** The body of the `POST /v1/jobs/statuses` that fetches these jobs; undefined if there are none. */
  request(): object | undefined {
    return this.#jobs.size === 0 ? undefined : { Jobs: [...this.#jobs.values()] };
  }
}

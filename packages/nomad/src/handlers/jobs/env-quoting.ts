import { quotesEnvValues } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import { type Job, tasksOf } from "@steppe/structs";

const hasEnvTemplate = (job: Job): boolean =>
  tasksOf(job).some(({ Templates }) => Templates?.some(({ Envvars }) => Envvars));

/** Sets `QuotesEnvValues`, which all later versions of the job keep. */
export function admitEnvQuoting(view: ReadView, job: Job, existing: Job | undefined): void {
  if ("QuotesEnvValues" in job) delete job.QuotesEnvValues;
  if (!hasEnvTemplate(job)) return;
  const quotes = existing && hasEnvTemplate(existing) ? existing.QuotesEnvValues : quotesEnvValues(view, job);
  if (quotes) job.QuotesEnvValues = true;
}

import { quotesEnvValues } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import { hasEnvTemplate, type Job } from "@steppe/structs";

/** Sets `QuotesEnvValues`, which all later versions of the job keep. */
export function admitEnvQuoting(view: ReadView, job: Job, existing: Job | undefined): void {
  if ("QuotesEnvValues" in job) delete job.QuotesEnvValues;
  if (!job.TaskGroups.some(hasEnvTemplate)) return;
  const quotes = existing?.TaskGroups.some(hasEnvTemplate) ? existing.QuotesEnvValues : quotesEnvValues(view, job);
  if (quotes) job.QuotesEnvValues = true;
}

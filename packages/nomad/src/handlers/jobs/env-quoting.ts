import { quotesEnvValues } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import { ENV_QUOTING_FEATURE, hasNodeFeature, type Job, tasksOf } from "@steppe/structs";

const hasEnvTemplate = (job: Job): boolean =>
  tasksOf(job).some(({ Templates }) => Templates?.some(({ Envvars }) => Envvars));

/** Sets `QuotesEnvValues`, which all later versions of the job keep. */
export function admitEnvQuoting(view: ReadView, job: Job, existing: Job | undefined): void {
  if ("QuotesEnvValues" in job) delete job.QuotesEnvValues;
  if (!hasEnvTemplate(job)) return;
  const quotes =
    existing && hasEnvTemplate(existing) ? existing.QuotesEnvValues : quotesEnvValues(view, job) && !hasOlderNode(view);
  if (quotes) job.QuotesEnvValues = true;
}

/** An older node agent would shorten a value until its upgrade. */
function hasOlderNode(view: ReadView): boolean {
  for (const node of view.scan("nodes"))
    if (node.Attributes?.["steppe.version"] && !hasNodeFeature(node, ENV_QUOTING_FEATURE)) return true;
  return false;
}

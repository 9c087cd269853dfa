// Older releases and Nomad read `PASSWORD=s3#cret` as `s3`, and a database may have been initialized with that. So
// nodes quote values only for a job that cannot have got a shortened one, and that decision lasts as long as the job.
import { requiredLogVersion } from "@steppe/peers";
import { type ReadView, variableKey } from "@steppe/state";
import {
  ENV_QUOTING_FEATURE,
  ENV_QUOTING_LOG_VERSION,
  hasNodeFeature,
  type Job,
  tasksOf,
  type Template,
} from "@steppe/structs";
import { findCalls, parseTemplate, variableForVaultPath } from "@steppe/template";

const READERS: ReadonlySet<string> = new Set(["nomadVar", "secret"]);

const envTemplatesOf = (job: Job): Template[] =>
  tasksOf(job).flatMap(({ Templates }) => Templates?.filter(({ Envvars }) => Envvars) ?? []);

/** Sets `QuotesEnvValues` of a job whose templates have no syntax error. */
export function admitEnvQuoting(view: ReadView, job: Job, existing: Job | undefined): void {
  if ("QuotesEnvValues" in job) delete job.QuotesEnvValues;
  const templates = envTemplatesOf(job);
  if (templates.length === 0) return;
  const quotes =
    existing && envTemplatesOf(existing).length > 0
      ? existing.QuotesEnvValues
      : isUpgraded(view) && !templates.some((template) => readsOlderVariable(view, job, template));
  if (quotes) job.QuotesEnvValues = true;
}

/** An older node agent would shorten a value until its upgrade. */
function isUpgraded(view: ReadView): boolean {
  for (const node of view.scan("nodes"))
    if (node.Attributes?.["steppe.version"] && !hasNodeFeature(node, ENV_QUOTING_FEATURE)) return false;
  return requiredLogVersion(view) >= ENV_QUOTING_LOG_VERSION;
}

/** The job may have been purged or collected, or may share its password with an older job. */
function readsOlderVariable(view: ReadView, job: Job, { EmbeddedTmpl, LeftDelim, RightDelim }: Template): boolean {
  const calls = findCalls(parseTemplate(EmbeddedTmpl, { left: LeftDelim, right: RightDelim }), READERS);
  const named = calls.map(({ name, texts: [text = ""] }) => (name === "secret" ? variableForVaultPath(text) : text));
  // A path that is computed, or in a template's file, is most often the job's own.
  return [...named, `nomad/jobs/${job.ID}`].some((text) => {
    const [path = "", namespace = job.Namespace] = text.split("@");
    // The result is visible in the job, so it must tell nothing about another namespace.
    const variable = namespace === job.Namespace ? view.get("variables", variableKey(namespace, path)) : undefined;
    return variable !== undefined && !variable.IsQuotable;
  });
}

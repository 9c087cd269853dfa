// Nomad's tools decode a job into their own types, so a job that they read and send back lacks the fields below.
import { namespaceFlag } from "@steppe/shared";

import { hasDependencies } from "../../objects/jobs/dependency.js";
import type { Job } from "../../objects/jobs/job.js";
import { usesFeature } from "./job-features.js";

type Fields = Readonly<Record<string, (job: Job) => boolean>>;

const OWN_FIELDS: Fields = {
  depends_on: hasDependencies,
  max_running: (job) => usesFeature(job, "max_running"),
  start_first: (job) => usesFeature(job, "start_first"),
  resource: (job) => usesFeature(job, "resource"),
  https: (job) => usesFeature(job, "https"),
  pre_stop: (job) => usesFeature(job, "pre_stop"),
  "a port's count": (job) => usesFeature(job, "port_count"),
};

/** The tools of Nomad 1.11 drop these too. A later tool may keep them, and still drop Steppe's own. */
const LATER_FIELDS: Fields = {
  max_run_duration: ({ TaskGroups }) => TaskGroups.some(({ MaxRunDuration }) => MaxRunDuration),
};

const usedBy = (job: Job, fields: Fields): string[] => Object.keys(fields).filter((name) => fields[name]?.(job));

/** A warning if a new version lacks such fields. One that has any of Steppe's own is not from Nomad's tools. */
export function droppedFieldWarnings(before: Job, after: Job): string[] {
  if (usedBy(after, OWN_FIELDS).length > 0) return [];
  const kept = usedBy(after, LATER_FIELDS);
  const dropped = usedBy(before, { ...OWN_FIELDS, ...LATER_FIELDS }).filter((name) => !kept.includes(name));
  if (dropped.length === 0) return [];
  return [
    `this version removes ${dropped.join(", ")}. Nomad's tools drop such fields from a job that they read: ` +
      `if that is not meant, run \`steppe job revert${namespaceFlag(before.Namespace)} ${before.ID} ${before.Version}\``,
  ];
}

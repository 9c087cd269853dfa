import { jobKey, type ReadView } from "@steppe/state";
import type { Job } from "@steppe/structs";

export const earlierVersions = (view: ReadView, { Namespace, ID }: Job): Job[] =>
  view.withPrefix("jobVersions", `${jobKey(Namespace, ID)}\0`);

/** Returns a function that says whether the job has been stopped since one of its earlier versions. */
export function wasStoppedSince(view: ReadView, job: Job): (version: Job) => boolean {
  const lastStop = earlierVersions(view, job).findLast(({ Stop }) => Stop)?.Version ?? -1;
  return ({ Version }) => Version <= lastStop;
}

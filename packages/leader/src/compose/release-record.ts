import { recordForCopyOf } from "@steppe/compose/servers";
import { jobKey, type ReadView, versionsOf } from "@steppe/state";
import { type Job, PROJECT_META } from "@steppe/structs";

/** The field that a user's revert to this version of a project's main job has to add, if any. */
export function releaseRecordFor(view: ReadView, target: Job): Pick<Job, "ComposeRelease"> {
  const { Namespace, ID } = target;
  if (target.Meta?.[PROJECT_META] !== ID) return {};
  const periodic = [...view.scan("jobs", { prefix: jobKey(Namespace, `${ID}-`) })]
    .filter(({ Periodic, Meta }) => Periodic && Meta?.[PROJECT_META] === ID)
    .map((job) => [job.ID, versionsOf(view, jobKey(Namespace, job.ID))] as const);
  const ComposeRelease = recordForCopyOf(versionsOf(view, jobKey(Namespace, ID)), target, new Map(periodic));
  return ComposeRelease ? { ComposeRelease } : {};
}

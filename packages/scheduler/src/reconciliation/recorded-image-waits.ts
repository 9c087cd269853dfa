// Reads the record that image-waits.ts writes into an evaluation.
import { jobKey, type ReadView, type UnreleasedGroups } from "@steppe/state";
import {
  AllocClientStatus,
  type AwaitedImages,
  hasStarted,
  imageWaitRecordOf,
  type Job,
  JobType,
  runsContainers,
  terminalStatus,
} from "@steppe/structs";

import { isOfVersion } from "./classification.js";
import { copiesOf, presentGroup } from "./renamed-copies.js";

/** The groups whose old copies stay for the images of the job's version, outside a deployment. */
export function awaitedImagesOf(view: ReadView, job: Job): AwaitedImages[] {
  if (!mayAwaitImages(job)) return [];
  const key = jobKey(job.Namespace, job.ID);
  const recorded = imageWaitRecordOf(job, view.byIndex("evaluations", "byJob", key))?.AwaitedImages;
  if (!recorded) return [];
  const allocs = copiesOf(view, job);
  // The collector may have deleted a later evaluation that has ended the wait.
  return recorded.filter(({ TaskGroup }) => {
    const own = allocs.filter((one) => presentGroup(one) === TaskGroup);
    const present = own.filter((one) => !terminalStatus(one) && one.ClientStatus !== AllocClientStatus.unknown);
    return present.some((one) => !isOfVersion(one, job)) || !own.some((one) => isOfVersion(one, job));
  });
}

/**
 * The field of a stop or a new count that names the groups which have yet to start a copy of the job's version, for
 * lack of its images. While the old copies stay (not `endsCopies`), a pull that has not failed is left to finish.
 */
export function unreleasedField(
  view: ReadView,
  job: Job,
  { endsCopies }: { endsCopies: boolean },
): { unreleased?: UnreleasedGroups } {
  const hasBegun = (name: string): boolean =>
    copiesOf(view, job).some((one) => one.TaskGroup === name && isOfVersion(one, job) && hasStarted(one));
  const waits = awaitedImagesOf(view, job).filter(({ TaskGroup }) => !hasBegun(TaskGroup));
  if (!waits.some(({ Failure }) => endsCopies || Failure !== "")) return {};
  return { unreleased: { jobModifyIndex: job.JobModifyIndex, names: waits.map(({ TaskGroup }) => TaskGroup) } };
}

export const mayAwaitImages = ({ Type, TaskGroups }: Job): boolean =>
  (Type === JobType.service || Type === JobType.system) &&
  TaskGroups.some(({ Tasks }) => Tasks.some(({ Driver }) => runsContainers(Driver)));

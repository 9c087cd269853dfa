// Reads the record that image-waits.ts writes into an evaluation.
import { jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type AwaitedImages,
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

export const mayAwaitImages = ({ Type, TaskGroups }: Job): boolean =>
  (Type === JobType.service || Type === JobType.system) &&
  TaskGroups.some(({ Tasks }) => Tasks.some(({ Driver }) => runsContainers(Driver)));

// Which images the servers keep, by docs/running-jobs/images.md. It reads the rows, and none of the product's indexes.
import type { Change, ReadView } from "@steppe/state";
import type { Job, StoredImage } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import type { Entry } from "./entry.js";

const RULE = "a version that can run has its image";

const imagesOf = ({ TaskGroups }: Job): string[] =>
  TaskGroups.flatMap(({ Tasks }) => Tasks.map(({ Config }) => Config?.["image"])).filter(
    (image): image is string => typeof image === "string" && image.startsWith("steppe.invalid/"),
  );

const isNamedBy = (job: Job, image: StoredImage): boolean =>
  job.Namespace === image.Namespace && imagesOf(job).some((named) => named.endsWith(image.Digest));

/** A job, a kept version or an allocation's version that names the image. */
export function userOfImage(view: ReadView, image: StoredImage): Job | undefined {
  const ofAllocations = [...view.scan("allocations")].map(({ Job: version }) => version);
  return [...view.scan("jobs"), ...view.scan("jobVersions"), ...ofAllocations].find((job) => isNamedBy(job, image));
}

export function missingImage({ view }: Entry, change: Change): Problem | undefined {
  if (change.table === "images" && change.before?.IsComplete && !change.after?.IsComplete) {
    const user = userOfImage(view, change.before);
    return user && { rule: RULE, text: `the image of version ${user.Version} of ${user.ID} is deleted`, job: user.ID };
  }
  const job = change.table === "allocations" ? change.after?.Job : change.table === "jobs" ? change.after : undefined;
  if (!job || imagesOf(job).length === 0) return undefined;
  if ([...view.scan("images")].some((image) => image.IsComplete && isNamedBy(job, image))) return undefined;
  return { rule: RULE, text: `version ${job.Version} of ${job.ID} names an image that is not stored`, job: job.ID };
}

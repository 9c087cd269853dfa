import { parseImageReference, type StoredImage, storedImagesOf, terminalStatus } from "@steppe/structs";

import { errors } from "../errors.js";
import { imageKey } from "../schema/image-tables.js";
import type { ReadView } from "../schema/read-view.js";
import { type Job, jobKey } from "../schema/rows.js";
import type { Txn } from "../txn.js";

/** Every place of a version that runs, or can run again. */
const JOB_TABLES = ["jobs", "jobVersions", "allocJobs", "preparedJobs"] as const;

/** The namespace's image. One of a deleted namespace of that name does not count. */
export function findImage(view: Pick<ReadView, "get">, Namespace: string, Digest: string): StoredImage | undefined {
  const image = view.get("images", imageKey({ Namespace, Digest }));
  return image?.NamespaceIndex === view.get("namespaces", Namespace)?.CreateIndex ? image : undefined;
}

export function isImageUsed(view: ReadView | Txn, image: StoredImage): boolean {
  const prefix = imageKey(image);
  return JOB_TABLES.some((table) => {
    const [user] =
      "first" in view ? [view.first(table, "byImage", prefix)] : view.scanIndex(table, "byImage", { prefix });
    return user !== undefined;
  });
}

/** Whether a job that is not stopped names the image in its current version, or still runs a version that does. */
export function isImageNeeded(view: ReadView, image: StoredImage): boolean {
  for (const table of ["jobs", "jobVersions"] as const)
    for (const { Namespace, ID, Version, Status, Stop } of view.scanIndex(table, "byImage", {
      prefix: imageKey(image),
    })) {
      if (table === "jobs" && !Stop && Status !== "dead") return true;
      const allocations = view.byIndex("allocations", "byJob", jobKey(Namespace, ID));
      if (allocations.some((alloc) => alloc.Job.Version === Version && !terminalStatus(alloc))) return true;
    }
  return false;
}

/** The entry that registers a job checks this, so that no collection can come between the check and the job. */
export function requireImages(txn: Txn, { Namespace: namespace, Region: region, TaskGroups }: Job): void {
  for (const image of storedImagesOf(TaskGroups)) {
    const digest = parseImageReference(image)?.Digest;
    if (digest === undefined) throw errors.imageReference({ image });
    if (!findImage(txn, namespace, digest)?.IsComplete) throw errors.imageNotStored({ image, namespace, region });
  }
}

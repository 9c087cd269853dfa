import { type ImageRecord, parseImageReference, type StoredImage, storedImagesOf } from "@steppe/structs";

import { hasSameGroups, type Job, jobKey, jobKeyOf } from "./rows.js";
import { table } from "./table-spec.js";

export const imageKey = (image: Pick<StoredImage, "Namespace" | "Digest">): string =>
  jobKey(image.Namespace, image.Digest);

/** The keys of the stored images that a version of a job names, if any. */
export function imageKeysOf({ Namespace, TaskGroups }: Job): string[] | undefined {
  const images = storedImagesOf(TaskGroups).flatMap((image) => parseImageReference(image) ?? []);
  return images.length === 0 ? undefined : [...new Set(images.map(({ Digest }) => imageKey({ Namespace, Digest })))];
}

export const byImage = { value: imageKeysOf, isUnchanged: hasSameGroups, addedLater: true } as const;

export const imageTables = {
  images: table("images", (row: StoredImage) => imageKey(row), {}, { addedLater: true }),
  /** A row is deleted with its job. */
  imageRecords: table(
    "imageRecords",
    (row: ImageRecord) => jobKeyOf(row),
    {},
    { setsRowIndexes: false, addedLater: true },
  ),
} as const;

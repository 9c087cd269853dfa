import { addedBytes, blobKeysOf, IMAGES_LOG_VERSION, type StoredImage } from "@steppe/structs";

import { errors } from "../errors.js";
import { findImage, isImageUsed } from "../rules/images.js";
import { imageKey } from "../schema/image-tables.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";

const IMAGES_MAX = 1000;
/** A release that has pushed an image has this long to name it, also in a namespace that is full. */
const RELEASE_MS = 3_600_000;
const MIB = 1024 * 1024;

export interface BeginPayload {
  image: Pick<StoredImage, "Namespace" | "Digest" | "Name" | "Blobs" | "PushMs">;
  limitBytes: number;
}

/** Records a push before any upload. From now on its files count towards the limit, and no server deletes them. */
export const imageBegin = command<BeginPayload, StoredImage>({
  since: IMAGES_LOG_VERSION,
  apply: (txn, { image, limitBytes }) => {
    const NamespaceIndex = txn.get("namespaces", image.Namespace)?.CreateIndex;
    if (NamespaceIndex === undefined) throw errors.namespaceNotFound();
    const known = findImage(txn, image.Namespace, image.Digest);
    if (known?.IsComplete) return txn.put("images", { ...known, Name: image.Name, PushMs: image.PushMs });
    const row = { ...image, NamespaceIndex, IsComplete: false, CreateIndex: 0, ModifyIndex: 0 };
    makeRoom(txn, row, limitBytes);
    return txn.put("images", row);
  },
});

/** Deletes the oldest unused images that do not fit beside the new one. @throws if that is not enough */
function makeRoom(txn: Txn, added: StoredImage, limitBytes: number): void {
  const { Namespace: namespace } = added;
  const others = txn.list("images", { prefix: `${namespace}\0` }).filter(({ Digest }) => Digest !== added.Digest);
  const spare = new Set(others.filter((each) => each.PushMs < added.PushMs - RELEASE_MS && !isImageUsed(txn, each)));
  const kept = [added, ...others.filter((each) => !spare.has(each))];
  const counted = new Set<string>();
  let bytes = kept.reduce((sum, each) => sum + addedBytes(counted, each), 0);
  if (kept.length > IMAGES_MAX) throw errors.tooManyImages({ namespace, max: IMAGES_MAX });
  if (bytes > limitBytes)
    throw errors.imagesTooLarge({ namespace, neededMB: Math.ceil(bytes / MIB), limitMB: limitBytes / MIB });
  for (const [at, each] of [...spare].sort((a, b) => b.PushMs - a.PushMs).entries()) {
    bytes += addedBytes(counted, each);
    if (bytes > limitBytes || kept.length + at >= IMAGES_MAX) txn.delete("images", imageKey(each));
  }
}

/** `image` is the row whose files a majority has. Returns false if it was collected or replaced meanwhile. */
export const imageComplete = command<{ image: StoredImage }, boolean>({
  since: IMAGES_LOG_VERSION,
  apply: (txn, { image }) => {
    const row = findImage(txn, image.Namespace, image.Digest);
    if (row?.CreateIndex !== image.CreateIndex || blobKeysOf(row).join() !== blobKeysOf(image).join()) return false;
    txn.put("images", { ...row, IsComplete: true });
    return true;
  },
});

/** Skips the images that were pushed again, or that a job has named, since the leader chose them. */
export const imagesCollect = command<{ keys: string[]; pushedBeforeMs: number }, { index: number }>({
  since: IMAGES_LOG_VERSION,
  apply: (txn, { keys, pushedBeforeMs }) => {
    for (const key of keys) {
      const image = txn.get("images", key);
      if (image && image.PushMs < pushedBeforeMs && !isImageUsed(txn, image)) txn.delete("images", key);
    }
    return { index: txn.index };
  },
});

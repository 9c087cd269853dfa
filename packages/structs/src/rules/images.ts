import type { ImageBlob, StoredImage } from "../objects/images.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";

/** No registry can have this name (RFC 6761), so no pull can bring another image under it. */
export const STORED_IMAGE_PREFIX = "steppe.invalid/";
export const STORED_IMAGES_FEATURE = "stored_images";

const NAME_LENGTH_MAX = 200;
const WORD = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*";
const NAME = new RegExp(`^${WORD}(?:/${WORD})*(?::\\w[\\w.-]{0,127})?$`);

export const isImageDigest = (text: unknown): text is string =>
  typeof text === "string" && /^sha256:[0-9a-f]{64}$/.test(text);

/** A name with an optional tag, and without a registry's port. */
export const isImageName = (text: string): boolean => text.length <= NAME_LENGTH_MAX && NAME.test(text);

/** The name under which a local image is stored: its own, without a registry or a digest. */
export const storedNameOf = (local: string): string => local.replace(/^([^/]*[.:][^/]*|localhost)\/|@.*$/g, "");

/** What a job writes as its `image`. */
export const imageReference = ({ Name, Digest }: Pick<StoredImage, "Name" | "Digest">): string =>
  `${STORED_IMAGE_PREFIX}${Name}@${Digest}`;

/** The drivers ignore such a scheme. */
const withoutScheme = (image: string): string => image.replace(/^(docker|https?):\/\//, "");

export const isStoredImage = (image: string): boolean => withoutScheme(image).startsWith(STORED_IMAGE_PREFIX);

/** Undefined unless the text is a whole reference to a stored image. */
export function parseImageReference(image: string): Pick<StoredImage, "Name" | "Digest"> | undefined {
  const [Name = "", Digest, rest] = withoutScheme(image).slice(STORED_IMAGE_PREFIX.length).split("@");
  const isWhole = isStoredImage(image) && isImageName(Name) && rest === undefined;
  return isWhole && isImageDigest(Digest) ? { Name, Digest } : undefined;
}

/** The images of these groups that the servers have to store, as they are written. */
export function storedImagesOf(groups: readonly Pick<TaskGroup, "Tasks">[]): string[] {
  const images: string[] = [];
  for (const { Tasks } of groups)
    for (const { Config } of Tasks) {
      const image = Config?.["image"];
      if (typeof image === "string" && isStoredImage(image)) images.push(image);
    }
  return images;
}

/**
 * Names a file on every server and in backups. The size is a part of it, so that a push which declares a wrong size
 * cannot affect the layer of another image.
 */
export const blobKey = (image: Pick<StoredImage, "Namespace" | "NamespaceIndex">, blob: ImageBlob): string =>
  [image.Namespace, image.NamespaceIndex, blob.Digest.slice("sha256:".length), blob.Bytes].join(".");

export const blobKeysOf = (image: StoredImage): string[] => [
  ...new Set(image.Blobs.map((blob) => blobKey(image, blob))),
];

export function parseBlobKey(key: string): (ImageBlob & { readonly Namespace: string }) | undefined {
  const [, Namespace, hex, bytes] = /^([^/]+)\.\d+\.([0-9a-f]{64})\.(\d+)$/.exec(key) ?? [];
  return Namespace === undefined ? undefined : { Namespace, Digest: `sha256:${hex}`, Bytes: Number(bytes) };
}

/** Adds the image's files to `counted`, and returns the size of those that were not in it. */
export function addedBytes(counted: Set<string>, image: StoredImage): number {
  let bytes = 0;
  for (const blob of image.Blobs) {
    const key = blobKey(image, blob);
    if (!counted.has(key)) bytes += blob.Bytes;
    counted.add(key);
  }
  return bytes;
}

/** What the servers add to a node's assignment, and to a pull. Older servers add nothing. */
export interface AssignedNamespace {
  /** The namespace's CreateIndex, which tells it from a deleted one of the same name. */
  readonly NamespaceIndex?: number | undefined;
}

import type { Static } from "@sinclair/typebox";

import { always, bool, int, list, secret, str, struct } from "../schema/builders.js";

/** The log version from which the servers store images. */
export const IMAGES_LOG_VERSION = 8;

/** A file of an image: its configuration, or an uncompressed layer. */
const ImageBlobSchema = struct("ImageBlob", { Digest: str(), Bytes: int() });
export interface ImageBlob extends Static<typeof ImageBlobSchema> {}

/** An image of a namespace. Its files are on the servers' disks, and never in the log. */
export interface StoredImage {
  Namespace: string;
  /** The `CreateIndex` of the namespace. A later namespace of that name can be another team's. */
  NamespaceIndex: number;
  /** The digest of the configuration, which lists the digests of the layers. */
  Digest: string;
  /** The name of the last push. Only the digest identifies the image. */
  Name: string;
  /** The configuration, and then the layers in their order. */
  Blobs: ImageBlob[];
  /** A majority of the servers has had all its files. Until then no job can name it. */
  IsComplete: boolean;
  PushMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

export const IMAGE_RECORDS_LOG_VERSION = 9;

/** What the collected allocations of a service have shown: the nodes that have run its images. No API returns it. */
export interface ImageRecord {
  readonly Namespace: string;
  readonly JobID: string;
  /** By the scheduler's key for a task's image. The node that has run it last comes first. */
  readonly NodeIDs: Readonly<Record<string, readonly string[]>>;
}

export const ImagePushSchema = struct("ImagePush", {
  Name: str(),
  /** The image's configuration in base64. */
  Config: secret(str(), { near: "LayerBytes" }),
  /** The uncompressed size of each layer. */
  LayerBytes: always(list(int()), []),
});

export const ImagePushStatusSchema = struct("ImagePushStatus", {
  /** The digests to upload. */
  Missing: always(list(str()), []),
  IsComplete: bool(),
});

export const ImageBlobsSchema = struct("ImageBlobs", { Blobs: always(list(ImageBlobSchema), []) });

const ImageStubSchema = struct("ImageStub", {
  Reference: str(),
  Bytes: int(),
  PushMs: int(),
  IsComplete: bool(),
  /** A kept version of a job names it. */
  IsUsed: bool(),
});

export const ImageListSchema = struct("ImageList", {
  Images: always(list(ImageStubSchema), []),
  /** A layer of several images counts once. */
  Bytes: int(),
  LimitBytes: int(),
  /** False until all servers of the region are upgraded. */
  AcceptsPushes: bool(),
  /** The processors of the namespace's nodes that can run such an image, such as `amd64`. */
  Architectures: always(list(str()), []),
});
export interface ImageList extends Static<typeof ImageListSchema> {}

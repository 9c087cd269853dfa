// The images that the servers store. A token can add one to its namespace, and only node agents can read one.
import { createHash } from "node:crypto";
import { finished, Readable } from "node:stream";
import { createGunzip } from "node:zlib";

import { requiredLogVersion } from "@steppe/peers";
import { bodyResponse, type ParsedRequest } from "@steppe/pipeline";
import { poolsClosedTo } from "@steppe/scheduler";
import { advancePush, type ImageStore, type ServerContext } from "@steppe/server-context";
import { defineErrors, errorMessage, SteppeError } from "@steppe/shared";
import { findImage, imageKey, imageKeysOf, isImageUsed, type ReadView } from "@steppe/state";
import {
  addedBytes,
  blobKey,
  decode,
  hasNodeFeature,
  type ImageBlob,
  type ImageList,
  ImagePushSchema,
  imageReference,
  IMAGES_LOG_VERSION,
  isImageDigest,
  isImageName,
  isUnreachableNode,
  STORED_IMAGES_FEATURE,
  type StoredImage,
} from "@steppe/structs";

import { authenticatedNode } from "./authorization.js";
import { requireRegistrationEnabled } from "./jobs/registration.js";
import type { Handlers } from "./nomad-context.js";

const MIB = 1024 * 1024;
/** Docker's own limit is 125. */
const LAYERS_MAX = 128;

const errors = defineErrors({
  imageInvalid: { message: "the image cannot be stored: {reason}", status: 400 },
  imageNotFound: { message: 'namespace "{namespace}" has no such image or layer: push the image again', status: 404 },
  imageNotNamed: {
    message: "the job must name a stored image without variables of the node, or the servers would not keep it",
    status: 400,
  },
  noImageStore: { message: "this server stores no images", status: 501 },
});

export const imageStoreHandlers = {
  listImages: (view, { namespace }, context) => {
    const rows = view.withPrefix("images", `${namespace}\0`).filter(({ Digest }) => findImage(view, namespace, Digest));
    const counted = new Set<string>();
    const data: ImageList = {
      Images: rows
        .sort((a, b) => b.PushMs - a.PushMs)
        .map((row) => ({
          Reference: imageReference(row),
          Bytes: addedBytes(new Set(), row),
          PushMs: row.PushMs,
          IsComplete: row.IsComplete,
          IsUsed: isImageUsed(view, row),
        })),
      Bytes: rows.reduce((sum, row) => sum + addedBytes(counted, row), 0),
      LimitBytes: limitBytesOf(context),
      AcceptsPushes: requiredLogVersion(view) >= IMAGES_LOG_VERSION,
      Architectures: architecturesFor(view, namespace),
    };
    return { data, index: view.tableIndex("images") };
  },

  pushImage: async (context, request) => {
    requireRegistrationEnabled(context, request);
    const { Name, Config, LayerBytes } = decode(ImagePushSchema, request.body ?? {});
    if (!isImageName(Name)) throw errors.imageInvalid({ reason: "its name must look like team/app:1" });
    const Blobs = blobsOf(Buffer.from(Config, "base64"), LayerBytes);
    const PushMs = Math.round(context.clock.nowMs());
    const image = { Namespace: request.namespace, Digest: Blobs[0].Digest, Name, Blobs, PushMs };
    const payload = { image, limitBytes: limitBytesOf(context) };
    return { data: await advancePush(context.propose, storeOf(context).servers(), payload) };
  },

  uploadImageBlob: async (context, request) => {
    const { namespace, params, source } = request;
    const key = keyOf(findImage(context.state, namespace, params.digest), request);
    const body = source.bodyStream ?? Readable.from(source.body === undefined ? [] : [source.body]);
    try {
      await storeOf(context).receive(key, () => {
        // A pipeline would destroy the request's socket with a failed write, and the client would not see the error.
        const inflated = createGunzip({ chunkSize: MIB / 4 }).on("error", () => undefined);
        finished(body, (error) => error && inflated.destroy(error));
        return body.pipe(inflated);
      });
    } catch (error) {
      const isOfBody =
        !(error instanceof SteppeError) && /^(Z_|ECONNRESET)/.test((error as { code?: string }).code ?? "");
      throw isOfBody
        ? errors.imageInvalid({ reason: `the body is no whole gzip file: ${errorMessage(error)}` })
        : error;
    } finally {
      body.unpipe().resume();
    }
    return bodyResponse(200, Buffer.alloc(0), "");
  },

  getNodeImage: (view, request) => {
    const image = imageForNode(view, request);
    const job = view.get("allocations", request.query.get("allocation") ?? "")?.Job;
    if (job && !imageKeysOf(job)?.includes(imageKey(image))) throw errors.imageNotNamed();
    return { data: { Blobs: image.Blobs }, index: image.ModifyIndex };
  },

  getNodeImageBlob: async (context, request) => {
    const key = keyOf(imageForNode(context.state, request), request);
    return { stream: await storeOf(context).read(key), contentType: "application/octet-stream" };
  },
} satisfies Partial<Handlers>;

const limitBytesOf = ({ config }: ServerContext): number => config.settings.images.namespace_max_mb * MIB;

function storeOf({ images }: ServerContext): ImageStore {
  if (!images) throw errors.noImageStore();
  return images;
}

function keyOf(image: StoredImage | undefined, { namespace, params }: ParsedRequest<"blob">): string {
  const blob = image?.Blobs.find(({ Digest }) => Digest === params.blob);
  if (!image || !blob) throw errors.imageNotFound({ namespace });
  return blobKey(image, blob);
}

/** A node needs no allocation, because a release brings the image to it first. */
function imageForNode(view: ReadView, request: ParsedRequest<"id" | "digest">): StoredImage {
  const { namespace, params } = request;
  const { NodePool } = authenticatedNode(view, request);
  const image = findImage(view, namespace, params.digest);
  if (!image?.IsComplete || poolsClosedTo(view, namespace).has(NodePool)) throw errors.imageNotFound({ namespace });
  return image;
}

/**
 * The layers are those that the configuration names, and not a list of the client's. An engine takes a layer that it
 * already has without reading it, so a namespace has to upload each layer in order to use it.
 */
function blobsOf(config: Buffer, sizes: readonly number[]): [ImageBlob, ...ImageBlob[]] {
  if (config.length > MIB) throw errors.imageInvalid({ reason: "its configuration is larger than 1 MiB" });
  const digests = layerDigests(config.toString());
  if (!digests) throw errors.imageInvalid({ reason: "Config must be JSON in base64, with one list rootfs.diff_ids" });
  if (digests.length > LAYERS_MAX) throw errors.imageInvalid({ reason: `it has more than ${LAYERS_MAX} layers` });
  const layers = digests.map((Digest) => ({ Digest, Bytes: sizes[digests.indexOf(Digest)] ?? -1 }));
  if (sizes.length !== layers.length || layers.some(({ Bytes }) => !Number.isSafeInteger(Bytes) || Bytes < 0))
    throw errors.imageInvalid({ reason: "LayerBytes must have the size of each layer" });
  return [{ Digest: `sha256:${createHash("sha256").update(config).digest("hex")}`, Bytes: config.length }, ...layers];
}

function layerDigests(config: string): string[] | undefined {
  // Engines ignore the case of a key, and so would read the layers of a second spelling.
  const only = (object: unknown, key: string): unknown => {
    const found = Object.entries(object ?? {}).filter(([name]) => name.toUpperCase() === key.toUpperCase());
    return found.length === 1 ? found[0]?.[1] : undefined;
  };
  try {
    const digests = only(only(JSON.parse(config), "rootfs"), "diff_ids");
    return Array.isArray(digests) && digests.every(isImageDigest) ? digests : undefined;
  } catch {
    return undefined;
  }
}

function architecturesFor(view: ReadView, namespace: string): string[] {
  const closed = poolsClosedTo(view, namespace);
  const found = new Set<string>();
  for (const node of view.scan("nodes")) {
    const { Attributes, Drivers, NodePool } = node;
    const architecture = Attributes["cpu.arch"];
    if (!architecture || found.has(architecture) || isUnreachableNode(node) || closed.has(NodePool)) continue;
    const hasEngine = ["docker", "podman"].some((name) => Drivers?.[name]?.Detected);
    if (hasEngine && hasNodeFeature(node, STORED_IMAGES_FEATURE)) found.add(architecture);
  }
  return [...found].sort();
}

// Loads the images that the servers store into an engine.
//
// The node writes the archive itself, so a job cannot choose a name on the engine. The image's only name is a tag that
// says which namespace has loaded it. Neither a pull nor a task's own archive can create such a tag.
//
// The engine keeps a copy of each archive until it has unpacked it. So loads run one at a time: each finds the layers
// that the one before has brought, and the free space that it has left.
import { createHash } from "node:crypto";
import { Readable } from "node:stream";

import { compressionOf, MAGIC_BYTES_MAX } from "@steppe/linux";
import { type Clock, errorMessage, pause, Semaphore } from "@steppe/shared";
import { type ImageBlob, parseImageReference, STORED_IMAGE_PREFIX } from "@steppe/structs";

import { isNoRoom, type TaskConfig } from "../contract/driver.js";
import type { ImageSource, TaskNamespace, WantedImage } from "../contract/image-source.js";
import { errors, recoverable } from "../contract/errors.js";
import type { Engine } from "../engine/engine.js";
import { progressFailure, progressLines } from "../engine/progress.js";
import type { ImageAccess } from "./image-access.js";
import { type ImageCleaner, RELEASE } from "./image-cleaner.js";
import { inspectImage, isStoredName, listImages, readLayers } from "./image-details.js";
import type { ImageSpace } from "./image-space.js";
import { aborted } from "./images.js";
import { LayerHoles } from "./layer-holes.js";
import { markOf, tenantOf } from "./tenants.js";

const OCI = "application/vnd.oci.image.";
const BLOCK_BYTES = 512;
/** A server deletes a file that it finds to be damaged, and then serves another server's. */
const ATTEMPTS = 3;
const COMPARED_IMAGES_MAX = 100;
/** For an engine that neither reads the archive nor responds. It is silent while it unpacks. */
const ENGINE_IDLE_MS = 30 * 60_000;
/** A load that has sent nothing for a whole such interval lets the next one begin. */
const STALL_MS = 2 * 60_000;

type ImageUser = TaskNamespace & Pick<TaskConfig, "allocationId" | "notify" | "abort">;

/** All who need the same image at the same time share one load. */
interface Load {
  readonly source: ImageSource;
  readonly image: string;
  readonly tag: string;
  readonly wanted: WantedImage & { readonly tenant: string };
  readonly waiters: Set<ImageUser>;
  /** Aborts when the last waiter has left. */
  readonly abandoned: AbortController;
  /** By digest, of the layers that have been read. */
  readonly holeBytes: Map<string, number>;
  sentBytes: number;
}

/** How many of an image's first layers the engine has. */
interface PresentLayers {
  /** In one of the namespace's stored images. The archive can leave them out. */
  readonly own: number;
  /** In any image, which `baseIds` has. The engine does not unpack them again. */
  readonly unpacked: number;
  readonly baseIds: readonly string[];
}

interface Archive {
  readonly blobs: readonly ImageBlob[];
  /** How many of the first layers it leaves out. */
  readonly skipped: number;
  /** Whether the layers that have been read need more room than the load has claimed. */
  readonly isUnderestimated: () => boolean;
}

export interface StoredImagesOptions {
  readonly engine: Engine;
  readonly source: ImageSource | undefined;
  readonly cleaner: ImageCleaner | undefined;
  readonly access: ImageAccess;
  readonly space: ImageSpace;
  readonly clock: Clock;
}

export class StoredImages {
  readonly #loads = new Map<string, { readonly load: Load; readonly ended: Promise<void> }>();
  readonly #queue = new Semaphore(1);

  constructor(private readonly options: StoredImagesOptions) {}

  /** Resolves with the ID. An image that the engine has needs no server. @throws `imageFailed`, `noRoomForImage` */
  async ensure(image: string, user: ImageUser): Promise<string> {
    const { namespace, allocationId, notify } = user;
    const tenant = tenantOf(user);
    const { engine, source, cleaner } = this.options;
    const { Name, Digest: digest } = parseImageReference(image) ?? {};
    if (!Name || !digest || !source)
      throw errors.imageFailed({ image, reason: "it is not a reference that `steppe image push` has printed" });
    const tag = STORED_IMAGE_PREFIX + Name.replace(/:.*/, "") + markOf(tenant) + digest.replace("sha256:", "");
    await cleaner?.use(tag, allocationId);
    if (this.#loads.has(tag) || !(await inspectImage(engine, tag))) {
      notify("Downloading image from the servers");
      await this.#await({ source, image, tag, wanted: { namespace, tenant, digest, allocationId } }, user);
    }
    return await this.#record(tag, allocationId);
  }

  async #await(request: Pick<Load, "source" | "image" | "tag" | "wanted">, user: ImageUser): Promise<void> {
    const { image, tag } = request;
    let shared = this.#loads.get(tag);
    if (!shared || shared.load.abandoned.signal.aborted) {
      const progress = { holeBytes: new Map<string, number>(), sentBytes: 0 };
      const load: Load = { ...request, ...progress, waiters: new Set(), abandoned: new AbortController() };
      const ended = this.#enqueue(load).finally(() => this.#loads.get(tag)?.load === load && this.#loads.delete(tag));
      this.#loads.set(tag, (shared = { load, ended }));
    }
    const { waiters, abandoned } = shared.load;
    const loaded = shared.ended.catch((error: unknown) => {
      throw isNoRoom(error) ? error : recoverable(errors.imageFailed({ image, reason: errorMessage(error) }, error));
    });
    waiters.add(user);
    try {
      await Promise.race([loaded, aborted(user.abort, image)]);
    } finally {
      waiters.delete(user);
      if (waiters.size === 0) abandoned.abort();
    }
  }

  async #record(tag: string, allocationId: string): Promise<string> {
    const id = (await inspectImage(this.options.engine, tag))?.Id;
    if (id === undefined) throw recoverable(errors.imageFailed({ image: tag, reason: "it is missing after the load" }));
    await this.options.cleaner?.add(id, tag, allocationId);
    return id;
  }

  async #enqueue(load: Load): Promise<void> {
    const blobs = await load.source.blobs(load.wanted);
    const { ended } = await this.#queue.run(async () => {
      const over = new AbortController();
      const ended = this.#load(load, blobs);
      ended.finally(() => over.abort()).catch(() => undefined);
      for (let seenBytes = -1; seenBytes < load.sentBytes && !over.signal.aborted;) {
        seenBytes = load.sentBytes;
        await pause(this.options.clock, STALL_MS, over.signal);
      }
      return { ended };
    }, load.abandoned.signal);
    await ended;
  }

  async #load(load: Load, blobs: readonly ImageBlob[]): Promise<void> {
    const { engine, space } = this.options;
    const { image, tag, wanted, waiters, abandoned } = load;
    // An abandoned load of the same image may have finished meanwhile.
    if (await inspectImage(engine, tag)) return;
    const layers = blobs.slice(1);
    const { own, baseIds, unpacked } = await this.#presentLayers(layers, wanted.tenant);
    const subject = layers.map(({ Digest }) => Digest).join();
    // An engine needs no file for a layer that it has. If it refuses such an archive, it gets all layers.
    for (let skipped = own, failures = 0; ;) {
      // The layers are not compressed. The engine stores the archive, and then unpacks it.
      const holeBytes = holesOf(load, layers.slice(unpacked));
      const neededBytes = sizeOf(distinct(layers.slice(skipped))) + sizeOf(layers.slice(unpacked)) + holeBytes;
      const isUnderestimated = (): boolean => holesOf(load, layers.slice(unpacked)) > holeBytes;
      const isForRelease = [...waiters].every(({ allocationId }) => allocationId === RELEASE);
      try {
        const transfer = { image, subject, neededBytes, isForRelease, baseIds };
        return await space.guard(transfer, (full) => this.#transfer(load, { blobs, skipped, isUnderestimated }, full));
      } catch (error) {
        if (isNoRoom(error) || abandoned.signal.aborted) throw error;
        if (isUnderestimated()) continue;
        if (skipped > 0 && !(error instanceof DownloadError)) skipped = 0;
        else if (++failures === ATTEMPTS) throw error;
      }
    }
  }

  async #transfer(load: Load, archive: Archive, full: AbortSignal): Promise<void> {
    const { engine, access } = this.options;
    const { tag, wanted } = load;
    // The namespace has uploaded each of these files.
    const owned = archive.blobs.map(({ Digest }) => Digest);
    const rights = { tenant: wanted.tenant, isPrivate: true, source: "", owned };
    await access.acquire({ ...rights, references: [tag], timeoutMs: ENGINE_IDLE_MS }, async () => {
      await this.#send(load, archive, full).catch(async (error: unknown) => {
        // The containerd store names an image before it unpacks it.
        await engine.json({ method: "DELETE", path: `/images/${encodeURIComponent(tag)}` }).catch(() => undefined);
        throw error;
      });
      await this.#record(tag, wanted.allocationId);
      return [];
    });
  }

  /** Compares the layers with those of the newest images, the namespace's own first. */
  async #presentLayers(layers: readonly ImageBlob[], tenant: string): Promise<PresentLayers> {
    const { engine } = this.options;
    const listed = (await listImages(engine)).map(({ Id, Created, RepoTags }) => ({
      id: Id,
      created: Number(Created),
      isOwn: RepoTags?.some((tag) => isStoredName(tag) && tag.includes(markOf(tenant))) === true,
    }));
    listed.sort((a, b) => Number(b.isOwn) - Number(a.isOwn) || b.created - a.created);
    let most: PresentLayers = { own: 0, baseIds: [], unpacked: 0 };
    for (const { id, isOwn } of listed.slice(0, COMPARED_IMAGES_MAX)) {
      const present = (await readLayers(engine, id)) ?? [];
      const first = layers.findIndex(({ Digest }, at) => Digest !== present[at]);
      const count = first < 0 ? layers.length : first;
      if (count > most.unpacked) most = { own: isOwn ? count : most.own, baseIds: [id], unpacked: count };
    }
    return most;
  }

  /**
   * An abandoned load ends only while the archive is sent. An engine goes on unpacking without its client, so the next
   * load has to wait for that, and the image has to be recorded for its removal.
   */
  async #send(load: Load, archive: Archive, full: AbortSignal): Promise<void> {
    const { source, wanted, tag, abandoned } = load;
    const stopped = AbortSignal.any([abandoned.signal, full]);
    stopped.throwIfAborted();
    const chunks = archiveOf(archive, tag, async (blob) =>
      measured(await source.read(wanted, blob, stopped), blob, load),
    );
    const body = Readable.from(counted(chunks, load), { objectMode: false });
    const cancel = new AbortController();
    abandoned.signal.addEventListener("abort", () => body.readableEnded || cancel.abort(), { once: true });
    try {
      const request = {
        method: "POST",
        path: "/images/load?quiet=1",
        headers: { "Content-Type": "application/x-tar" },
        body,
        timeoutMs: ENGINE_IDLE_MS,
        signal: AbortSignal.any([cancel.signal, full]),
      } as const;
      for await (const line of progressLines(await this.options.engine.stream(request))) {
        const failure = progressFailure(line) ?? /^Error unpacking.*/.exec(line.stream ?? "")?.[0];
        if (failure !== undefined) throw new Error(failure);
      }
    } catch (error) {
      // The request reports a failed download as an unreachable engine.
      throw body.errored ? new DownloadError(body.errored.message, { cause: body.errored }) : error;
    } finally {
      body.destroy();
    }
  }
}

/** The servers have failed, and not the engine. */
class DownloadError extends Error {}

async function* counted(chunks: AsyncIterable<Buffer>, load: Load): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    load.sentBytes += chunk.length;
    yield chunk;
  }
}

/** As `docker save` writes it, without the first `skipped` layers. The lists are last, so no part can be loaded. */
async function* archiveOf(
  { blobs, skipped, isUnderestimated }: Archive,
  tag: string,
  read: (blob: ImageBlob) => Promise<AsyncIterable<Buffer>>,
): AsyncGenerator<Buffer> {
  for (const blob of distinct(blobs.filter((_, at) => at === 0 || at > skipped)))
    yield* entry(pathOf(blob), blob.Bytes, async () => uncompressed(await read(blob)));
  if (isUnderestimated()) throw new Error("the layers have sparse files");
  for (const [path, text] of Object.entries(listsOf(blobs, tag)))
    yield* entry(path, text.length, () => [Buffer.from(text)]);
  yield Buffer.alloc(2 * BLOCK_BYTES);
}

/**
 * The room for a load is estimated from the sizes of its layers. An engine would unpack a compressed one to any size,
 * before it finds that the digest is wrong. The servers do not read the layers, so they accept such a file.
 */
async function* uncompressed(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (start.length < MAGIC_BYTES_MAX) start = Buffer.concat([start, chunk.subarray(0, MAGIC_BYTES_MAX)]);
    if (compressionOf(start))
      throw new Error("a stored layer is compressed twice: push the image again, as `docker save` writes it");
    yield chunk;
  }
}

/** Sparse files are rare, so the layers are not read in advance. A load that finds any begins again. */
async function* measured(chunks: AsyncIterable<Buffer>, { Digest }: ImageBlob, load: Load): AsyncGenerator<Buffer> {
  const holes = new LayerHoles();
  for await (const chunk of chunks) {
    holes.push(chunk);
    if (holes.bytes > (load.holeBytes.get(Digest) ?? 0)) load.holeBytes.set(Digest, holes.bytes);
    yield chunk;
  }
}

const holesOf = ({ holeBytes }: Load, layers: readonly ImageBlob[]): number =>
  layers.reduce((sum, { Digest }) => sum + (holeBytes.get(Digest) ?? 0), 0);

const distinct = (blobs: readonly ImageBlob[]): ImageBlob[] => [
  ...new Map(blobs.map((blob) => [blob.Digest, blob])).values(),
];

const sizeOf = (blobs: readonly ImageBlob[]): number => blobs.reduce((sum, { Bytes }) => sum + Bytes, 0);

const pathOf = ({ Digest }: ImageBlob): string => `blobs/${Digest.replace(":", "/")}`;

/** Docker's classic store reads `manifest.json`. Its containerd store and Podman read the OCI layout. All is ASCII. */
function listsOf(blobs: readonly ImageBlob[], tag: string): Record<string, string> {
  const describe = ({ Digest: digest, Bytes: size }: ImageBlob, type: string) => ({
    mediaType: OCI + type,
    digest,
    size,
  });
  const [config, ...layers] = blobs.map((blob, at) => describe(blob, at === 0 ? "config.v1+json" : "layer.v1.tar"));
  const manifest = JSON.stringify({ schemaVersion: 2, mediaType: `${OCI}manifest.v1+json`, config, layers });
  const own = { Digest: `sha256:${createHash("sha256").update(manifest).digest("hex")}`, Bytes: manifest.length };
  const annotations = { "io.containerd.image.name": tag, "org.opencontainers.image.ref.name": tag };
  const [Config, ...Layers] = blobs.map(pathOf);
  return {
    [pathOf(own)]: manifest,
    "oci-layout": JSON.stringify({ imageLayoutVersion: "1.0.0" }),
    "index.json": JSON.stringify({
      schemaVersion: 2,
      manifests: [{ ...describe(own, "manifest.v1+json"), annotations }],
    }),
    "manifest.json": JSON.stringify([{ Config, RepoTags: [tag], Layers }]),
  };
}

async function* entry(
  path: string,
  size: number,
  open: () => Buffer[] | Promise<AsyncIterable<Buffer>>,
): AsyncGenerator<Buffer> {
  const { Header } = await import("tar");
  const header = Buffer.alloc(BLOCK_BYTES);
  new Header({ path, type: "File", mode: 0o600, uid: 0, gid: 0, size, mtime: new Date(0) }).encode(header);
  yield header;
  let bytes = 0;
  for await (const chunk of await open()) {
    if ((bytes += chunk.length) > size) break;
    yield chunk;
  }
  if (bytes !== size) throw new Error("a server has sent a layer of the wrong length");
  if (size % BLOCK_BYTES > 0) yield Buffer.alloc(BLOCK_BYTES - (size % BLOCK_BYTES));
}

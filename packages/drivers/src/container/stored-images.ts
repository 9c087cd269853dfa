// Loads the images that the servers store into an engine.
//
// The node writes the archive itself, so a job cannot choose a name on the engine. The image's only name is a tag that
// says which namespace has loaded it. Neither a pull nor a task's own archive can create such a tag.
import { createHash } from "node:crypto";
import { Readable } from "node:stream";

import { errorMessage } from "@steppe/shared";
import { type ImageBlob, parseImageReference, STORED_IMAGE_PREFIX } from "@steppe/structs";

import type { TaskConfig } from "../contract/driver.js";
import type { ImageSource, TaskNamespace, WantedImage } from "../contract/image-source.js";
import { errors } from "../contract/errors.js";
import type { Engine } from "../engine/engine.js";
import { progressFailure, progressLines } from "../engine/progress.js";
import type { ImageAccess } from "./image-access.js";
import type { ImageCleaner } from "./image-cleaner.js";
import { inspectImage } from "./image-details.js";
import { aborted, recoverable } from "./images.js";
import { markOf, tenantOf } from "./tenants.js";

const OCI = "application/vnd.oci.image.";
const BLOCK_BYTES = 512;
/** A server deletes a file that it finds to be damaged, and then serves another server's. */
const ATTEMPTS = 3;
const COMPARED_IMAGES_MAX = 20;
/** For an engine that neither reads the archive nor responds. It is silent while it unpacks. */
const ENGINE_IDLE_MS = 30 * 60_000;

type ImageUser = TaskNamespace & Pick<TaskConfig, "allocationId" | "notify" | "abort">;
type Wanted = WantedImage & { readonly tenant: string };

export class StoredImages {
  readonly #loads = new Map<string, Promise<void>>();

  constructor(
    private readonly engine: Engine,
    private readonly source: ImageSource | undefined,
    private readonly cleaner: ImageCleaner | undefined,
    private readonly access: ImageAccess,
  ) {}

  /** Resolves with the ID. An image that the engine has needs no server. @throws `imageFailed` */
  async ensure(image: string, user: ImageUser): Promise<string> {
    const { namespace, allocationId, notify, abort } = user;
    const tenant = tenantOf(user);
    const { engine, source, cleaner } = this;
    const { Name, Digest: digest } = parseImageReference(image) ?? {};
    if (!Name || !digest || !source)
      throw errors.imageFailed({ image, reason: "it is not a reference that `steppe image push` has printed" });
    const tag = STORED_IMAGE_PREFIX + Name.replace(/:.*/, "") + markOf(tenant) + digest.replace("sha256:", "");
    await cleaner?.use(tag, allocationId);
    if (this.#loads.has(tag) || !(await inspectImage(engine, tag))) {
      notify("Downloading image from the servers");
      // The load goes on when this task is killed, because others may be waiting for it.
      const load =
        this.#loads.get(tag) ??
        this.#load(source, { namespace, tenant, digest, allocationId }, tag).finally(() => this.#loads.delete(tag));
      this.#loads.set(tag, load);
      const loaded = load.catch((error: unknown) => {
        throw recoverable(errors.imageFailed({ image, reason: errorMessage(error) }, error));
      });
      await Promise.race([loaded, aborted(abort, image)]);
    }
    return await this.#record(tag, allocationId);
  }

  async #record(tag: string, allocationId: string): Promise<string> {
    const id = (await inspectImage(this.engine, tag))?.Id;
    if (id === undefined) throw recoverable(errors.imageFailed({ image: tag, reason: "it is missing after the load" }));
    await this.cleaner?.add(id, tag, allocationId);
    return id;
  }

  async #load(source: ImageSource, wanted: Wanted, tag: string): Promise<void> {
    const blobs = await source.blobs(wanted);
    // The namespace has uploaded each of these files.
    const owned = blobs.map(({ Digest }) => Digest);
    const rights = { tenant: wanted.tenant, isPrivate: true, source: "", owned };
    await this.access.acquire({ ...rights, references: [tag], timeoutMs: ENGINE_IDLE_MS }, () =>
      this.#transfer(source, wanted, tag, blobs).then(() => []),
    );
  }

  async #transfer(source: ImageSource, wanted: Wanted, tag: string, blobs: readonly ImageBlob[]): Promise<void> {
    // An engine needs no file for a layer that it has. If it refuses such an archive, it gets all layers.
    let skipped = await this.#presentLayers(blobs.slice(1), wanted.tenant);
    for (let failures = 0; ; skipped = 0) {
      try {
        await this.#send(archiveOf(blobs, skipped, tag, (blob) => source.read(wanted, blob)));
        break;
      } catch (error) {
        // The containerd store names an image before it unpacks it.
        await this.engine.json({ method: "DELETE", path: `/images/${encodeURIComponent(tag)}` }).catch(() => undefined);
        if (skipped === 0 && ++failures === ATTEMPTS) throw error;
      }
    }
    await this.#record(tag, wanted.allocationId);
  }

  /** How many of the first layers the engine has in one of the namespace's newest images. */
  async #presentLayers(layers: readonly ImageBlob[], tenant: string): Promise<number> {
    const all = await this.engine.json<{ Id: string; Created: number; RepoTags?: string[] | null }[]>({
      path: "/images/json",
    });
    const own = all.filter(({ RepoTags }) =>
      RepoTags?.some((tag) => tag.startsWith(STORED_IMAGE_PREFIX) && tag.includes(markOf(tenant))),
    );
    let most = 0;
    for (const { Id } of own.sort((a, b) => b.Created - a.Created).slice(0, COMPARED_IMAGES_MAX)) {
      const present = (await inspectImage(this.engine, Id))?.RootFS?.Layers ?? [];
      const first = layers.findIndex(({ Digest }, at) => Digest !== present[at]);
      most = Math.max(most, first < 0 ? layers.length : first);
    }
    return most;
  }

  async #send(archive: AsyncIterable<Buffer>): Promise<void> {
    const body = Readable.from(archive, { objectMode: false });
    try {
      const headers = { "Content-Type": "application/x-tar" };
      const request = {
        method: "POST",
        path: "/images/load?quiet=1",
        headers,
        body,
        timeoutMs: ENGINE_IDLE_MS,
      } as const;
      for await (const line of progressLines(await this.engine.stream(request))) {
        const failure = progressFailure(line) ?? /^Error unpacking.*/.exec(line.stream ?? "")?.[0];
        if (failure !== undefined) throw new Error(failure);
      }
    } catch (error) {
      // The request reports a failed download as an unreachable engine.
      throw body.errored ?? error;
    } finally {
      body.destroy();
    }
  }
}

/** As `docker save` writes it, without the first `skipped` layers. The lists are last, so no part can be loaded. */
async function* archiveOf(
  blobs: readonly ImageBlob[],
  skipped: number,
  tag: string,
  read: (blob: ImageBlob) => Promise<AsyncIterable<Buffer>>,
): AsyncGenerator<Buffer> {
  const sent = new Map(blobs.filter((_, at) => at === 0 || at > skipped).map((blob) => [pathOf(blob), blob]));
  for (const [path, blob] of sent) yield* entry(path, blob.Bytes, () => read(blob));
  for (const [path, text] of Object.entries(listsOf(blobs, tag)))
    yield* entry(path, text.length, () => [Buffer.from(text)]);
  yield Buffer.alloc(2 * BLOCK_BYTES);
}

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

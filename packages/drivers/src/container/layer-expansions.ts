// Reads an image's layers from its registry, and stores none of them, to learn how early its pull must be aborted.
import { json } from "node:stream/consumers";

import type { Clock } from "@steppe/shared";

import type { Engine } from "../engine/engine.js";
import { LAYER_BYTES_MAX } from "./content-digests.js";
import type { Expansion } from "./image-space.js";
import { inspectImage, parseReference, repositoryOf } from "./image-details.js";
import {
  checked,
  DOCUMENT_BYTES_MAX,
  type Manifest,
  platformManifests,
  type PulledImage,
  Repository,
} from "./repository.js";
import { EXPANSION_BYTES_MAX, largestExpansion } from "./buffer-expansion.js";

const CACHED_LAYERS_MAX = 1000;
const PROXY_ADVICE =
  "The agent assumes the worst layer, because it cannot reach the registry: give the agent the engine's HTTPS_PROXY, with its login";

interface Pull extends Pick<PulledImage, "credentials" | "timeoutMs"> {
  readonly image: string;
  /** The engine's pull is repeated without the credentials if it fails. */
  readonly softFail: boolean;
}

interface Listing {
  readonly repository: Repository;
  readonly layers: NonNullable<Manifest["layers"]>;
}

export class LayerExpansions {
  /** By repository and digest, so that one registry cannot speak for another's layer. */
  readonly #cache = new Map<string, number>();

  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
    private readonly send: PulledImage["send"],
  ) {}

  /**
   * The `largestExpansion` of the image's layers. If only the engine can reach the registry, that is the worst of zstd.
   * If the manifest cannot be read for another reason, it is 0, so that the engine's pull reports that reason.
   */
  async largestOf(pull: Pull, ended: AbortSignal): Promise<Expansion> {
    const endMs = this.clock.monotonicMs() + pull.timeoutMs;
    const isOver = (): boolean => ended.aborted || this.clock.monotonicMs() >= endMs;
    const list = (credentials: Pull["credentials"]): Promise<Listing | "hidden" | undefined> =>
      this.#list({ ...pull, credentials }).catch(() => undefined);
    const listing =
      (await list(pull.credentials)) ?? (pull.softFail && pull.credentials ? await list(undefined) : undefined);
    if (!listing) return { bytes: 0 };
    if (listing === "hidden") return { bytes: EXPANSION_BYTES_MAX, advice: PROXY_ADVICE };
    let largest = 0;
    for (const { digest, mediaType } of listing.layers) {
      const key = `${repositoryOf(parseReference(pull.image).name)}@${digest}`;
      // The engine goes by a layer's first bytes, so the media type counts only if they cannot be read.
      const assumed = /zstd$/.test(String(mediaType)) ? EXPANSION_BYTES_MAX : 0;
      const bytes = this.#cache.get(key) ?? (await read(listing.repository, digest, isOver).catch(() => undefined));
      if (bytes !== undefined) this.#remember(key, bytes);
      largest = Math.max(largest, bytes ?? assumed);
    }
    return { bytes: largest };
  }

  /** The layers that the engine may unpack. It unpacks none of an image that it has. */
  async #list({ image, credentials, timeoutMs }: Pull): Promise<Listing | "hidden"> {
    const { engine, send } = this;
    const { name, tag } = parseReference(image);
    const repository = new Repository({ engine, send, name, tag, credentials, timeoutMs, skipsVerification: false });
    try {
      await repository.connect();
    } catch (error) {
      if (repository.needsProxyLogin) return "hidden";
      throw error;
    }
    const readManifest = async (path: string): Promise<Manifest> =>
      (await json(await repository.get(path, DOCUMENT_BYTES_MAX))) as Manifest;
    const { Arch } = await engine.json<{ Arch?: string }>({ path: "/version" });
    const fits = (architecture: string | undefined): boolean => (architecture ?? Arch) === Arch;
    let layers: Listing["layers"] = [];
    for await (const { config, layers: own = [] } of platformManifests(tag, readManifest, fits)) {
      if (await inspectImage(engine, checked(config?.digest))) continue;
      layers = layers.concat(own.map((layer) => ({ ...layer, digest: checked(layer.digest) })));
    }
    return { repository, layers };
  }

  #remember(key: string, bytes: number): void {
    const [oldest = ""] = this.#cache.keys();
    this.#cache.set(key, bytes);
    if (this.#cache.size > CACHED_LAYERS_MAX) this.#cache.delete(oldest);
  }
}

async function read(repository: Repository, digest: string, isOver: () => boolean): Promise<number | undefined> {
  if (isOver()) return undefined;
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const chunk of await repository.get(`blobs/${digest}`, LAYER_BYTES_MAX)) {
      if (isOver()) throw new Error("the layer is no longer needed");
      yield chunk as Buffer;
    }
  }
  return await largestExpansion(chunks());
}

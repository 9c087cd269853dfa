// Reads an image's layers from its registry, and stores none of them, to learn how early its pull must be aborted.
import { json } from "node:stream/consumers";

import { type Clock, errorMessage, Semaphore } from "@steppe/shared";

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
const READS_AT_ONCE = 4;
const ASSUMPTION = "The agent assumes the worst layer, because it cannot read the image in its registry";
const PROXY_ADVICE = "give the agent the engine's HTTPS_PROXY, with its login";

interface Pull extends Pick<PulledImage, "credentials" | "timeoutMs" | "send"> {
  readonly image: string;
  /** The engine's pull is repeated without the credentials if it fails. */
  readonly softFail: boolean;
}

interface Listing {
  readonly repository: Repository;
  /** Those of the layers. The engine goes by a layer's first bytes, so its media type says nothing. */
  readonly digests: readonly string[];
}

const assumeWorst = (error: unknown): Expansion => ({
  bytes: EXPANSION_BYTES_MAX,
  advice: `${ASSUMPTION}: ${errorMessage(error)}`,
});

export class LayerExpansions {
  /** By repository and digest, so that one registry cannot speak for another's layer. */
  readonly #cache = new Map<string, number>();

  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
  ) {}

  /**
   * The `largestExpansion` of the image's layers. A manifest or a layer that cannot be read counts as the worst of
   * zstd, because the engine may be able to read it. The worst of bzip2 would refuse the image on most nodes.
   */
  async largestOf(pull: Pull, ended: AbortSignal): Promise<Expansion> {
    const endMs = this.clock.monotonicMs() + pull.timeoutMs;
    const isOver = (): boolean => ended.aborted || this.clock.monotonicMs() >= endMs;
    const listing = await this.#list(pull)
      .catch((error: unknown) => {
        if (!pull.softFail || !pull.credentials) throw error;
        return this.#list({ ...pull, credentials: undefined });
      })
      .catch(assumeWorst);
    if ("bytes" in listing) return listing;
    const reads = new Semaphore(READS_AT_ONCE);
    const measure = async (digest: string): Promise<number> => {
      const key = `${repositoryOf(parseReference(pull.image).name)}@${digest}`;
      const bytes = this.#cache.get(key) ?? (await read(listing.repository, digest, isOver));
      this.#remember(key, bytes);
      return bytes;
    };
    const expansions = await Promise.all(
      listing.digests.map((digest) => reads.run(() => measure(digest)).then((bytes) => ({ bytes }), assumeWorst)),
    );
    return expansions.reduce((largest, each) => (each.bytes > largest.bytes ? each : largest), { bytes: 0 });
  }

  /** The layers that the engine may unpack. It unpacks none of an image that it has. */
  async #list({ image, credentials, timeoutMs, send }: Pull): Promise<Listing> {
    const { engine } = this;
    const { name, tag } = parseReference(image);
    const repository = new Repository({ engine, send, name, tag, credentials, timeoutMs, skipsVerification: false });
    try {
      await repository.connect();
    } catch (error) {
      throw repository.needsProxyLogin ? new Error(PROXY_ADVICE, { cause: error }) : error;
    }
    // A task with `latest` pulls at each start, mostly the image that the engine has.
    const current = await repository.digestOf(tag).catch(() => undefined);
    if (current !== undefined && (await inspectImage(engine, `${name}@${current}`))) return { repository, digests: [] };
    const readManifest = async (path: string): Promise<Manifest> =>
      (await json(await repository.get(path, DOCUMENT_BYTES_MAX))) as Manifest;
    const { Arch } = await engine.json<{ Arch?: string }>({ path: "/version" });
    const fits = (architecture: string | undefined): boolean => (architecture ?? Arch) === Arch;
    let digests: string[] = [];
    for await (const { config, layers = [] } of platformManifests(tag, readManifest, fits)) {
      if (await inspectImage(engine, checked(config?.digest))) continue;
      digests = digests.concat(layers.map(({ digest }) => checked(digest)));
    }
    return { repository, digests: [...new Set(digests)] };
  }

  #remember(key: string, bytes: number): void {
    const [oldest = ""] = this.#cache.keys();
    this.#cache.set(key, bytes);
    if (this.#cache.size > CACHED_LAYERS_MAX) this.#cache.delete(oldest);
  }
}

async function read(repository: Repository, digest: string, isOver: () => boolean): Promise<number> {
  const assertNeeded = (): void => {
    if (isOver()) throw new Error("the pull has ended, or has taken too long");
  };
  assertNeeded();
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const chunk of await repository.get(`blobs/${digest}`, LAYER_BYTES_MAX)) {
      assertNeeded();
      yield chunk as Buffer;
    }
  }
  return await largestExpansion(chunks());
}

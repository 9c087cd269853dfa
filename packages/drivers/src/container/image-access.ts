// Which namespaces may run the images of one engine.
//
// An engine finds any image by its ID, and takes a layer that it has without reading it again. So a name, an ID or the
// digest of a layer would be enough to read another team's code. The node therefore lists each image and layer that has
// come with one namespace's rights. Another namespace is added when it has shown that it can get the same content.
import { createHash } from "node:crypto";
import { mkdir, realpath } from "node:fs/promises";
import * as path from "node:path";

import { appendTo, type Clock, errorMessage, KeyedMutex, type Logger } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { STORED_IMAGE_PREFIX } from "@steppe/structs";

import { type Engine, engineStatus } from "../engine/engine.js";
import { type ImageDetails, inspectImage } from "./image-details.js";

/** No namespace has this name. */
const EVERYBODY = "*";
/** An engine may still finish a pull for a moment after its client has given up. */
const AFTERMATH_MS = 30_000;
const HASH_LENGTH = 32;
const NO_RIGHTS = '{"parts":{},"intentions":[],"count":0}';
export const ARCHIVE_SOURCE = "archive";
/** By file, because the drivers `docker` and `podman` can share an engine. */
const files = new KeyedMutex();

export interface Acquisition {
  readonly namespace: string;
  /** False if every job of the node could do the same. */
  readonly isPrivate: boolean;
  /** A repository, `ARCHIVE_SOURCE`, or "". A client that can pull from a repository can read all of its layers. */
  readonly source: string;
  /** Docker answers such a pull from its own cache, so its success shows no right to the repository. */
  readonly isByDigest?: boolean;
  /** The names or IDs under which the engine will have the images. */
  readonly references: readonly string[];
  readonly api?: string | undefined;
  /** The digests of content that the namespace is known to have. */
  readonly owned?: readonly string[];
  readonly timeoutMs: number;
}

/** Gets the digests that other namespaces have brought. Returns those that it has verified. */
export type Proof = (image: ImageDetails, foreign: ReadonlySet<string>) => Promise<ReadonlySet<string>>;

/** Written before the engine is called, so that no image counts as the operator's because the agent has died. */
interface Intention extends Acquisition {
  readonly number: number;
  readonly untilMs: number;
  /** The IDs and layers that the engine had, and the IDs of its images with a tag. */
  readonly before: readonly string[];
  readonly tagged: readonly string[];
}

interface Rights {
  /** By an image's ID or a layer's digest. What the operator or an earlier release has brought is not listed. */
  parts: Record<string, { users: string[]; readonly source: string }>;
  intentions: Intention[];
  count: number;
}

/** A part of the tag of a stored image. A namespace's name may have characters that a tag may not. */
export const markOf = (namespace: string): string => `:${shortHash(namespace)}-`;

const shortHash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, HASH_LENGTH);
const idOf = ({ Id }: ImageDetails): string => Id.replace(/^(?!sha256:)/, "sha256:");
const layersOf = (image: ImageDetails | undefined): readonly string[] => image?.RootFS?.Layers ?? [];
const isStoredName = (name: string): boolean => name.startsWith(STORED_IMAGE_PREFIX);
const hasTag = ({ RepoTags }: ImageDetails): boolean =>
  RepoTags?.some((tag) => !isStoredName(tag) && !tag.startsWith("<none>")) === true;

const foreignOf = ({ parts }: Rights, digests: readonly string[], user: string): string[] =>
  digests.filter((digest) => parts[digest]?.users.every((each) => each !== user && each !== EVERYBODY));

function grant({ parts }: Rights, digest: string, user: string): void {
  const part = parts[digest];
  if (part && !part.users.includes(user)) part.users.push(user);
}

/** One image or name that the engine cannot read must not stop all others. */
function skipUnreadable(error: unknown): undefined {
  if (engineStatus(error) === undefined) throw error;
}

export class ImageAccess {
  /** By image ID, which fixes them. */
  #layers = new Map<string, readonly string[]>();
  /** Stands for the file without a directory. */
  #text: string | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
    private readonly directory?: string,
    private readonly logger?: Logger,
  ) {}

  /** Needs neither a registry, nor a server, nor room on the disk. */
  allows(image: ImageDetails, namespace: string): Promise<boolean> {
    const decide = (rights: Rights): boolean => {
      if (rights.parts[idOf(image)]) return foreignOf(rights, [idOf(image)], namespace).length === 0;
      if (hasTag(image)) return true;
      const names = [...(image.RepoTags ?? []), ...(image.RepoDigests ?? [])];
      if (names.length > 0 && names.every(isStoredName)) return names.some((name) => name.includes(markOf(namespace)));
      return foreignOf(rights, layersOf(image), namespace).length === 0;
    };
    return this.#update(decide, { mustSave: false });
  }

  /**
   * Runs `fetch`, which has the engine pull or load images, and gives them to the namespace. `fetch` returns the
   * references that were not known before. @throws if an image has content of others that `prove` does not verify.
   * Without `prove`, `owned` must be all of the content.
   */
  async acquire(wanted: Acquisition, fetch: () => Promise<readonly string[]>, prove?: Proof): Promise<void> {
    const intention = await this.#update((rights) => this.#begin(rights, wanted));
    const end = (changes: Partial<Intention>): Promise<void> =>
      this.#update(async (rights) => {
        const others = rights.intentions.filter(({ number }) => number !== intention.number);
        rights.intentions = [...others, { ...intention, ...changes }];
        await this.#settle(rights);
      });
    const found = await fetch().catch(async (error: unknown) => {
      await end({ untilMs: this.clock.nowMs() + AFTERMATH_MS }).catch(() => undefined);
      throw error;
    });
    const references = [...wanted.references, ...found];
    await end({ references, untilMs: 0 });
    for (const image of await this.#imagesOf({ ...wanted, references })) await this.#admit(image, wanted, prove);
  }

  async #begin(rights: Rights, wanted: Acquisition): Promise<Intention> {
    const listed = await this.engine.json<ImageDetails[]>({ path: "/images/json" });
    const layers = new Map<string, readonly string[]>();
    for (const id of listed.map(idOf)) {
      const own = this.#layers.get(id) ?? (await inspectImage(this.engine, id).then(layersOf, skipUnreadable));
      if (own) layers.set(id, own);
    }
    const isComplete = listed.every((image) => layers.has(idOf(image)));
    this.#layers = layers;
    const before = new Set([...layers].flat(2));
    const kept = new Set([...before, ...rights.intentions.flatMap(({ owned = [] }) => owned)]);
    // The list lacks an image without a tag on which another one is built.
    for (const digest of Object.keys(rights.parts))
      if (!kept.has(digest) && (!isComplete || (await inspectImage(this.engine, digest).catch(() => true))))
        kept.add(digest);
    rights.parts = Object.fromEntries(Object.entries(rights.parts).filter(([digest]) => kept.has(digest)));
    for (const digest of wanted.owned ?? []) {
      if (!before.has(digest)) rights.parts[digest] ??= { users: [], source: wanted.source };
      grant(rights, digest, wanted.namespace);
    }
    const untilMs = this.clock.nowMs() + wanted.timeoutMs + AFTERMATH_MS;
    const tagged = listed.filter(hasTag).map(idOf);
    const intention = { ...wanted, number: ++rights.count, untilMs, before: [...before], tagged };
    rights.intentions.push(intention);
    return intention;
  }

  /** Lists what the open intentions have brought. What several namespaces may have brought belongs to none yet. */
  async #settle(rights: Rights): Promise<void> {
    const claims = new Map<string, Intention[]>();
    const arrived: [ImageDetails, Intention][] = [];
    const open: Intention[] = [];
    for (const intention of rights.intentions) {
      const images = await this.#imagesOf(intention).catch(skipUnreadable);
      if (!images || intention.untilMs > this.clock.nowMs()) open.push(intention);
      for (const image of images ?? []) {
        if (rights.parts[idOf(image)] || intention.tagged.includes(idOf(image))) continue;
        arrived.push([image, intention]);
        for (const digest of [idOf(image), ...layersOf(image)])
          if (!intention.before.includes(digest)) appendTo(claims, digest, intention);
      }
    }
    for (const [digest, all] of claims) {
      const { namespace, source = "" } = all.find(({ isPrivate }) => isPrivate) ?? {};
      if (namespace === undefined) continue;
      rights.parts[digest] ??= {
        users: all.every((each) => each.namespace === namespace) ? [namespace] : [],
        source: all.every((each) => each.source === source) ? source : "",
      };
    }
    for (const [image, { namespace, source }] of arrived) {
      if (foreignOf(rights, layersOf(image), EVERYBODY).length === 0) continue;
      const part = (rights.parts[idOf(image)] ??= { users: [namespace], source });
      part.users = part.users.filter((user) => foreignOf(rights, layersOf(image), user).length === 0);
    }
    rights.intentions = open;
  }

  async #admit(
    image: ImageDetails,
    { namespace, isPrivate, source, isByDigest }: Acquisition,
    prove?: Proof,
  ): Promise<void> {
    const [id, user] = [idOf(image), isPrivate ? namespace : EVERYBODY];
    const isOfSource = ({ parts }: Rights, digest: string): boolean =>
      !isByDigest && source !== "" && parts[digest]?.source === source && (digest === id || source !== ARCHIVE_SOURCE);
    const foreign = await this.#update((rights) => {
      const isOpen = foreignOf(rights, [id], namespace).length === 0;
      const lacking = isOpen ? [] : foreignOf(rights, [id, ...layersOf(image)], namespace);
      return new Set(prove ? lacking.filter((digest) => !isOfSource(rights, digest)) : []);
    });
    const reason = "it shares content with a private image of another namespace on this node";
    const refuse = (error: unknown): never => {
      throw new Error(`${reason}, and the agent cannot read that from its source: ${errorMessage(error)}`);
    };
    const proven = foreign.size > 0 ? await prove?.(image, foreign).catch(refuse) : undefined;
    if ([...foreign].some((digest) => !proven?.has(digest))) throw new Error(`${reason}, which its source lacks`);
    await this.#update((rights) => {
      for (const layer of layersOf(image))
        if (foreign.has(layer) || isOfSource(rights, layer)) grant(rights, layer, user);
      // This keeps the image usable if a private one turns out to have brought the same layers.
      if (source !== "") rights.parts[id] ??= { users: [EVERYBODY], source };
      const isShown = foreign.has(id) || isOfSource(rights, id);
      grant(rights, id, isShown && foreignOf(rights, layersOf(image), user).length === 0 ? user : namespace);
    });
  }

  async #imagesOf({ references, api }: Acquisition): Promise<ImageDetails[]> {
    const images = await Promise.all(references.map((each) => inspectImage(this.engine, each, api)));
    return images.filter((image) => image !== undefined);
  }

  async #update<T>(change: (rights: Rights) => T | Promise<T>, { mustSave = true } = {}): Promise<T> {
    const { directory, engine } = this;
    const socket = await realpath(engine.endpoint.replace("unix://", "")).catch(() => engine.endpoint);
    const file = path.join(directory ?? "", `image-access-${shortHash(socket)}`);
    return await files.run(file, async () => {
      const copies = directory ? [file, `${file}.copy`] : [];
      const saved = directory
        ? await Promise.all(copies.map((each) => readIfExists(each).catch(ignoreDamage)))
        : [this.#text];
      const whole = saved.find((each) => each !== undefined && each === sealed(each.slice(HASH_LENGTH)));
      if (!whole && saved.some((each) => each !== undefined))
        this.logger?.error("both lists of private images are damaged: remove the node's unused images", { file });
      const rights = JSON.parse(whole?.slice(HASH_LENGTH) ?? NO_RIGHTS) as Rights;
      await this.#settle(rights);
      const result = await change(rights);
      const text = (this.#text = sealed(JSON.stringify(rights)));
      try {
        for (const copy of copies.filter((_, at) => text !== (saved[at] ?? sealed(NO_RIGHTS)))) {
          await mkdir(path.dirname(copy), { recursive: true });
          await writeDurably(copy, text);
        }
      } catch (error) {
        if (mustSave) throw error;
      }
      return result;
    });
  }
}

/** The hash shows any damage, and the other copy then takes the file's place. */
const sealed = (json: string): string => shortHash(json) + json;

function ignoreDamage(error: NodeJS.ErrnoException): string {
  if (error.code !== "EIO") throw error;
  return "";
}

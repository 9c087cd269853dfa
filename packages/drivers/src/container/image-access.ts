// Which namespaces may run the images of one engine.
//
// An engine finds any image by its ID, and takes a layer that it has without reading it again. So a name, an ID or the
// digest of a layer would be enough to read another team's code. The node therefore lists each image and layer that has
// come with one namespace's rights. Another namespace is added when it has shown that it can get the same content.
import { mkdir, realpath } from "node:fs/promises";
import * as path from "node:path";

import { appendTo, type Clock, errorMessage, KeyedMutex, type Logger } from "@steppe/shared";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import type { ImageHistory } from "../contract/image-source.js";
import type { Engine } from "../engine/engine.js";
import {
  idOf,
  type ImageDetails,
  inspectImage,
  isStoredName,
  layersOf,
  listImages,
  namesOf,
  readLayers,
  skipUnreadable,
} from "./image-details.js";
import {
  addOrigin,
  ARCHIVE_SOURCE,
  BEGUN,
  decideOrigins,
  decideParts,
  inheritedOrigins,
  type Parts,
  readOrigins,
  rebuildParts,
  REFUSED,
  UNDECIDED,
  usesOf,
} from "./image-owners.js";
import { EVERYBODY, isSameTenant, markOf, shortHash } from "./tenants.js";

/** An engine may still finish a pull for a moment after its client has given up. */
const AFTERMATH_MS = 30_000;
const UNFINISHED_MAX = 100;
/** By file, because the drivers `docker` and `podman` can share an engine. */
const files = new KeyedMutex();

export interface Acquisition {
  readonly tenant: string;
  /** False if every job of the node could do the same. */
  readonly isPrivate: boolean;
  /** A repository, `ARCHIVE_SOURCE`, or "". A client that can pull from a repository can read all of its layers. */
  readonly source: string;
  /** Docker answers such a pull from its own cache, so its success shows no right to the repository. */
  readonly isByDigest?: boolean;
  /** The names or IDs under which the engine will have the images. */
  readonly references: readonly string[];
  /** The same for each attempt to get the same images. By default the first reference. */
  readonly subject?: string;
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
  /** Undefined while the engine may have layers of it that are in no image. */
  outcome?: "finished" | "refused" | "repeated";
  /** The IDs and layers that the engine had, and the IDs of its images with a tag. */
  readonly before: readonly string[];
  readonly tagged: readonly string[];
}

type Claim = Pick<Acquisition, "tenant" | "source" | "isPrivate">;

interface Rights {
  /** What the operator has brought is not listed. */
  parts: Parts;
  intentions: Intention[];
  /** Private pulls and loads that have ended halfway. An engine can keep their layers, and lists them nowhere. */
  unfinished: (Claim & { readonly subject: string })[];
  /** The image that a tag has last meant for a tenant. `isMoved`: another tenant has got a newer one since. */
  tags: { readonly tenant: string; readonly name: string; readonly id: string; isMoved?: boolean }[];
  count: number;
  /** Whether `UNDECIDED` stands in the parts or in the origins. */
  isUndecided?: boolean;
}

interface AccessOptions {
  readonly stateDirectory?: string | undefined;
  readonly imageSource?: ImageHistory | undefined;
  readonly logger?: Logger;
}

const subjectOf = ({ subject, references }: Acquisition): string => shortHash(subject ?? references[0] ?? "");
const hasTag = ({ RepoTags }: ImageDetails): boolean =>
  RepoTags?.some((tag) => !isStoredName(tag) && !tag.startsWith("<none>")) === true;

const foreignOf = ({ parts }: Rights, digests: readonly string[], user: string): string[] =>
  digests.filter((digest) =>
    parts[digest]?.users.every((each) => !isSameTenant(each, user) && each !== EVERYBODY && each !== UNDECIDED),
  );

function grant({ parts }: Rights, digest: string, user: string): void {
  const part = parts[digest];
  if (part && !part.users.some((each) => isSameTenant(each, user))) part.users.push(user);
}

function allows(rights: Rights, image: ImageDetails, tenant: string): boolean {
  if (rights.parts[idOf(image)]) return foreignOf(rights, [idOf(image)], tenant).length === 0;
  if (hasTag(image)) return true;
  const names = namesOf(image);
  if (names.length > 0 && names.every(isStoredName)) return names.some((name) => name.includes(markOf(tenant)));
  return foreignOf(rights, layersOf(image), tenant).length === 0;
}

function recordTag(rights: Rights, tenant: string, name: string, id: string): void {
  if (name.includes("@") || id.startsWith(idOf({ Id: name }))) return;
  for (const tag of rights.tags) if (tag.name === name && tag.id !== id) tag.isMoved = true;
  const at = rights.tags.findIndex((tag) => tag.name === name && isSameTenant(tag.tenant, tenant));
  rights.tags[at < 0 ? rights.tags.length : at] = { tenant, name, id };
}

/** The other tenants whose layers the engine may have given to this acquisition before they were listed. */
const rivalsOf = ({ intentions, unfinished }: Rights, { tenant }: Acquisition): Claim[] =>
  [...intentions.filter(({ outcome, owned }) => !outcome && !owned), ...unfinished].filter(
    (each) => each.isPrivate && !isSameTenant(each.tenant, tenant),
  );

function recordEnd(rights: Rights, intention: Intention): void {
  const { tenant, source, isPrivate, outcome } = intention;
  if (!isPrivate || outcome === "refused" || outcome === "repeated") return;
  // No success ends an entry without a subject, which stands for any number of the tenant's.
  const subject = !outcome && rights.unfinished.length >= UNFINISHED_MAX ? "" : subjectOf(intention);
  rights.unfinished = rights.unfinished.filter(
    (each) => each.subject !== subject || !isSameTenant(each.tenant, tenant),
  );
  if (!outcome) rights.unfinished.push({ tenant, source: subject && source, isPrivate, subject });
  else
    for (const earlier of rights.intentions)
      if (subjectOf(earlier) === subject && isSameTenant(earlier.tenant, tenant)) earlier.outcome ??= "repeated";
}

export class ImageAccess {
  /** By image ID, which fixes them. */
  #layers = new Map<string, readonly string[]>();
  /** Stands for the file without a directory. */
  #text: string | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
    private readonly options: AccessOptions = {},
  ) {}

  /** Writes the list if the node has none. Resolves with whether the images of an earlier release have their owners. */
  open(): Promise<boolean> {
    return this.#update(({ isUndecided }) => !isUndecided);
  }

  /**
   * Returns `found`, the engine's image of this name, if the tenant may run it. If another tenant's pull has moved the
   * name, returns the image that it has meant before. Needs neither a registry, nor a server, nor room on the disk.
   */
  resolve(name: string, found: ImageDetails | undefined, tenant: string): Promise<ImageDetails | undefined> {
    const decide = async (rights: Rights): Promise<ImageDetails | undefined> => {
      if (found && allows(rights, found, tenant)) {
        recordTag(rights, tenant, name, idOf(found));
        return found;
      }
      const tag = rights.tags.find((each) => each.name === name && isSameTenant(each.tenant, tenant));
      const earlier = tag && (found ?? tag.isMoved) ? await inspectImage(this.engine, tag.id) : undefined;
      return earlier && allows(rights, earlier, tenant) ? earlier : undefined;
    };
    return this.#update(decide, { mustSave: false });
  }

  /**
   * Runs `fetch`, which has the engine pull or load images, and gives them to the namespace. `fetch` returns the
   * references that were not known before. @throws if an image has content of others that `prove` does not verify.
   * Without `prove`, `owned` must be all of the content. `fetch` calls `onRefusal` if it fails before any layer.
   */
  async acquire(
    wanted: Acquisition,
    fetch: (onRefusal: () => void) => Promise<readonly string[]>,
    prove?: Proof,
  ): Promise<void> {
    const intention = await this.#update((rights) => this.#begin(rights, wanted));
    if (wanted.isPrivate) await this.#addOrigin(wanted.tenant, BEGUN);
    const end = (changes: Partial<Intention>): Promise<void> =>
      this.#update(async (rights) => {
        const others = rights.intentions.filter(({ number }) => number !== intention.number);
        rights.intentions = [...others, { ...intention, ...changes }];
        await this.#settle(rights);
      });
    let refusal: Partial<Intention> | undefined;
    const onRefusal = (): void => void (refusal = { outcome: "refused", untilMs: 0 });
    const found = await fetch(onRefusal).catch(async (error: unknown) => {
      await end(refusal ?? { untilMs: this.clock.nowMs() + AFTERMATH_MS }).catch(() => undefined);
      throw error;
    });
    const references = [...wanted.references, ...found];
    await end({ references, outcome: "finished", untilMs: 0 });
    for (const image of await this.#imagesOf({ ...wanted, references })) {
      const isPrivate = await this.#admit(image, wanted, prove).catch(async (error: unknown) => {
        const users = await this.#update(({ parts }) => parts[idOf(image)]?.users, { mustSave: false });
        if (users?.length === 0) await this.#addOrigin(REFUSED, shortHash(idOf(image)));
        throw error;
      });
      if (isPrivate) await this.#addOrigin(wanted.tenant, shortHash(wanted.source));
    }
  }

  async #begin(rights: Rights, wanted: Acquisition): Promise<Intention> {
    const listed = await listImages(this.engine);
    const layers = new Map<string, readonly string[]>();
    for (const id of listed.map(idOf)) {
      const own = this.#layers.get(id) ?? (await readLayers(this.engine, id));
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
    rights.tags = rights.tags.filter(({ id }) => kept.has(id));
    for (const digest of wanted.owned ?? []) {
      if (!before.has(digest)) rights.parts[digest] ??= { users: [], source: wanted.source };
      grant(rights, digest, wanted.tenant);
    }
    const untilMs = this.clock.nowMs() + wanted.timeoutMs + AFTERMATH_MS;
    const tagged = listed.filter(hasTag).map(idOf);
    const intention = { ...wanted, number: ++rights.count, untilMs, before: [...before], tagged };
    rights.intentions.push(intention);
    return intention;
  }

  /** Lists what the open intentions have brought. What several namespaces may have brought belongs to none yet. */
  async #settle(rights: Rights): Promise<void> {
    const claims = new Map<string, Claim[]>();
    const arrived: [ImageDetails, Intention][] = [];
    const open: Intention[] = [];
    for (const intention of rights.intentions) {
      const images = await this.#arrivalsOf(intention).catch(skipUnreadable);
      if (!images || intention.untilMs > this.clock.nowMs()) open.push(intention);
      const claimants = [intention, ...rivalsOf(rights, intention)];
      for (const image of images ?? []) {
        if (rights.parts[idOf(image)] || intention.tagged.includes(idOf(image))) continue;
        arrived.push([image, intention]);
        for (const digest of [idOf(image), ...layersOf(image)])
          if (!intention.before.includes(digest)) for (const each of claimants) appendTo(claims, digest, each);
      }
    }
    for (const [digest, all] of claims) {
      const { tenant, source = "" } = all.find(({ isPrivate }) => isPrivate) ?? {};
      if (tenant === undefined) continue;
      rights.parts[digest] ??= {
        users: all.every((each) => isSameTenant(each.tenant, tenant)) ? [tenant] : [],
        source: all.every((each) => each.source === source) ? source : "",
      };
    }
    for (const [image, { tenant, source }] of arrived) {
      if (foreignOf(rights, layersOf(image), EVERYBODY).length === 0) continue;
      const part = (rights.parts[idOf(image)] ??= { users: [tenant], source });
      part.users = part.users.filter((user) => foreignOf(rights, layersOf(image), user).length === 0);
    }
    for (const intention of rights.intentions) if (!open.includes(intention)) recordEnd(rights, intention);
    rights.intentions = open;
  }

  /** Resolves with whether the image is closed to others. */
  async #admit(
    image: ImageDetails,
    { tenant, isPrivate, source, isByDigest }: Acquisition,
    prove?: Proof,
  ): Promise<boolean> {
    const [id, user] = [idOf(image), isPrivate ? tenant : EVERYBODY];
    const isOfSource = ({ parts }: Rights, digest: string): boolean =>
      !isByDigest && source !== "" && parts[digest]?.source === source && (digest === id || source !== ARCHIVE_SOURCE);
    const foreign = await this.#update((rights) => {
      const isOpen = foreignOf(rights, [id], tenant).length === 0;
      const lacking = isOpen ? [] : foreignOf(rights, [id, ...layersOf(image)], tenant);
      return new Set(prove ? lacking.filter((digest) => !isOfSource(rights, digest)) : []);
    });
    const reason = "it shares content with a private image of another namespace on this node";
    const refuse = (error: unknown): never => {
      throw new Error(`${reason}, and the agent cannot read that from its source: ${errorMessage(error)}`);
    };
    const proven = foreign.size > 0 ? await prove?.(image, foreign).catch(refuse) : undefined;
    if ([...foreign].some((digest) => !proven?.has(digest))) throw new Error(`${reason}, which its source lacks`);
    return await this.#update((rights) => {
      for (const layer of layersOf(image))
        if (foreign.has(layer) || isOfSource(rights, layer)) grant(rights, layer, user);
      // This keeps the image usable if a private one turns out to have brought the same layers.
      if (source !== "") rights.parts[id] ??= { users: [EVERYBODY], source };
      const isShown = foreign.has(id) || isOfSource(rights, id);
      grant(rights, id, isShown && foreignOf(rights, layersOf(image), user).length === 0 ? user : tenant);
      return foreignOf(rights, [id], EVERYBODY).length > 0;
    });
  }

  async #imagesOf({ references, api }: Acquisition): Promise<ImageDetails[]> {
    const images = await Promise.all(references.map((each) => inspectImage(this.engine, each, api)));
    return images.filter((image) => image !== undefined);
  }

  /** Until the engine has reported the images of an archive, any new one without a name may be among them. */
  async #arrivalsOf(intention: Intention): Promise<ImageDetails[]> {
    if (intention.source !== ARCHIVE_SOURCE || intention.outcome) return await this.#imagesOf(intention);
    const nameless = (await listImages(this.engine)).filter((image) => namesOf(image).length === 0).map(idOf);
    return await this.#imagesOf({ ...intention, references: nameless.filter((id) => !intention.before.includes(id)) });
  }

  async #file(): Promise<string> {
    const { endpoint } = this.engine;
    const socket = await realpath(endpoint.replace("unix://", "")).catch(() => endpoint);
    return path.join(this.options.stateDirectory ?? "", `image-access-${shortHash(socket)}`);
  }

  /** Only a damaged list needs the origins, so a full disk does not fail the task. */
  async #addOrigin(tenant: string, hash: string): Promise<void> {
    if (this.options.stateDirectory)
      await addOrigin(`${await this.#file()}.origins`, { tenant, hash }).catch(() => undefined);
  }

  async #rebuild(file: string, isDamaged: boolean): Promise<Rights> {
    const { stateDirectory, imageSource, logger } = this.options;
    if (isDamaged) logger?.warn("both lists of private images are damaged, and are rebuilt", { file });
    const uses = await usesOf(this.engine, imageSource?.startedTasks() ?? []);
    const inherits = !isDamaged && (uses.length > 0 || imageSource?.isUpgraded);
    const inherited = inherits ? await inheritedOrigins(this.engine, uses) : [];
    const origins = [...inherited, ...(stateDirectory ? await readOrigins(`${file}.origins`) : [])];
    for (const { tenant, hash } of inherited) await this.#addOrigin(tenant, hash);
    const parts = await rebuildParts(this.engine, origins, uses);
    // Nothing shows any more which of these have ended halfway.
    const unfinished = origins
      .filter(({ hash }) => hash === BEGUN)
      .map(({ tenant }) => ({ tenant, source: "", isPrivate: true, subject: "" }));
    const isUndecided = origins.some(({ tenant }) => tenant === UNDECIDED);
    const rights: Rights = { parts, intentions: [], unfinished, tags: [], count: 0, isUndecided };
    for (const { tenant, name, image } of uses)
      if (image && namesOf(image).length > 0) recordTag(rights, tenant, name, idOf(image));
    return rights;
  }

  /** A tenant keeps the images that it has run in the meantime. */
  async #decide(rights: Rights, file: string): Promise<void> {
    const onlyTenant = rights.isUndecided ? this.options.imageSource?.onlyTenant() : undefined;
    if (onlyTenant === undefined) return;
    for (const { image, tenant } of await usesOf(this.engine, this.options.imageSource?.startedTasks() ?? []))
      if (image && rights.parts[idOf(image)]?.users.includes(UNDECIDED)) grant(rights, idOf(image), tenant);
    decideParts(rights.parts, onlyTenant);
    rights.isUndecided = await decideOrigins(`${file}.origins`, onlyTenant).then(
      () => false,
      () => true,
    );
  }

  async #update<T>(change: (rights: Rights) => T | Promise<T>, { mustSave = true } = {}): Promise<T> {
    const file = await this.#file();
    return await files.run(file, async () => {
      const copies = this.options.stateDirectory ? [file, `${file}.copy`] : [];
      const saved = await Promise.all(copies.map((each) => readIfExists(each).catch(ignoreDamage)));
      const texts = (copies.length > 0 ? saved : [this.#text]).filter((each) => each !== undefined);
      const rights =
        texts.reduce<Rights | undefined>((whole, each) => whole ?? parseChecked(each), undefined) ??
        (await this.#rebuild(file, texts.length > 0));
      await this.#decide(rights, file);
      await this.#settle(rights);
      const result = await change(rights);
      const text = (this.#text = withChecksum(rights));
      try {
        for (const copy of copies.filter((_, at) => text !== saved[at])) {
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

function ignoreDamage(error: NodeJS.ErrnoException): string {
  if (error.code !== "EIO") throw error;
  return "";
}

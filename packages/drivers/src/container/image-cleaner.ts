import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, Mutex, type Timer } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { configuredMs, isFalse, isTrue, type Setting, textOf } from "../config/driver-settings.js";
import { type Engine, engineStatus } from "../engine/engine.js";

const NOT_FOUND = 404;
const CONFLICT = 409;
/** The delay if `gc.image` is not set: enough for a rollback after a weekend, and for a daily job, without a pull. */
const DEFAULT_DELAY_MS = 72 * 3_600_000;
/** The delay with `gc.image = true`, as in Nomad. */
const ENABLED_DELAY_MS = 3 * 60_000;
/** Even a filling disk keeps an image this long, because the replacement of its allocation may be about to start. */
const SHORTEST_DELAY_MS = 30_000;
/** A release starts its tasks when all nodes have all of its images. */
const RELEASE_WAIT_MS = 15 * 60_000;

/** Stands for the allocation in a pull for a release. The image counts as unused until one starts with it. */
export const RELEASE = "release";

export interface ImageRules {
  /** How long an image is kept after its last use. */
  readonly delayMs: number;
  /** The file that lists the images which this node has pulled or loaded. Without it they are known only in memory. */
  readonly file?: string | undefined;
  /** Use Podman's own API, which resolves short names as its pulls do. */
  readonly libpod?: boolean;
}

/** Reads a driver's settings. A development agent shares its engine with its user, and by default removes nothing. */
export function imageDelayMs(setting: Setting, devMode: boolean): number | undefined {
  const enabled = setting("gc.image") ?? setting("cleanup.image");
  if (isFalse(enabled) || (devMode && !isTrue(enabled))) return undefined;
  const delay = textOf(setting("gc.image_delay") ?? setting("cleanup.image.delay"));
  return configuredMs(delay, isTrue(enabled) ? ENABLED_DELAY_MS : DEFAULT_DELAY_MS);
}

/** An image that the engine has only because of this node. */
interface OwnImage {
  readonly id: string;
  /** The name under which it was pulled. Empty for an image from an archive. */
  readonly name: string;
  /** The allocations that have used it, and were not known to have ended at the last check. */
  users: string[];
  unusedSinceMs: number | null;
  /** When a release has asked for it, unless an allocation has used it since. */
  requestedAtMs?: number | undefined;
}

interface InspectedImage {
  readonly Id: string;
  readonly RepoTags?: readonly string[] | null;
  readonly RepoDigests?: readonly string[] | null;
}

/**
 * Removes the images that this node has pulled or loaded, some time after the last allocation that used them has ended.
 * An allocation keeps its image between restarts and over a reboot, when the registry may be unreachable. Any other
 * image may exist nowhere else, and is never removed. The engine refuses to remove the image of a container.
 */
export class ImageCleaner {
  /** Whether an allocation has not ended. Set when the agent knows its allocations. */
  isLive: ((allocationId: string) => boolean) | undefined;
  readonly #rules: ImageRules;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Every access to the list is serialized, so that no image is removed after a task has begun to use it. */
  readonly #mutex = new Mutex();
  #images: OwnImage[] | undefined;
  #saved = "[]";
  #timer: Timer | undefined;

  constructor(rules: ImageRules, clock: Clock, logger: Logger) {
    this.#rules = rules;
    this.#clock = clock;
    this.#logger = logger;
  }

  async hasImages(): Promise<boolean> {
    return (this.#images ?? (await this.#update((images) => images))).length > 0;
  }

  /** Whether the node has got the image from a registry. */
  hasPulled(id: string): Promise<boolean> {
    return this.#update((images) => images.some((image) => image.id === id && image.name !== ""));
  }

  /** Records an image that a pull under this name, or an archive if the name is empty, has added to the engine. */
  add(id: string, name: string, allocationId: string): Promise<void> {
    return this.#update((images) => {
      if (!images.some((image) => image.id === id && image.name === name))
        images.push({ id, name, users: [], unusedSinceMs: null });
      addUser(images, id, allocationId, this.#clock.nowMs());
    });
  }

  /** Keeps the image with this name or ID until the allocation has ended. */
  use(reference: string, allocationId: string): Promise<void> {
    return this.#update((images) => addUser(images, reference, allocationId, this.#clock.nowMs()));
  }

  /** Call this when the name that was given to `use` has led to this image, which may be newer than it was then. */
  useResolved(name: string, id: string, allocationId: string): Promise<void> {
    return this.#update((images) => {
      for (const image of images)
        if (image.name === name) image.users = image.users.filter((one) => one !== allocationId);
      addUser(images, id, allocationId, this.#clock.nowMs());
    });
  }

  /** Call this when a container of the allocation has been removed. */
  async release(engine: Engine, allocationId: string): Promise<void> {
    await this.#update((images) => {
      for (const image of images.filter(({ users }) => users.includes(allocationId))) {
        // An allocation that has not ended needs the image for its next start.
        if (!this.isLive?.(allocationId)) image.users = image.users.filter((id) => id !== allocationId);
        image.unusedSinceMs = this.#clock.nowMs();
      }
    });
    this.#timer?.clear();
    // One millisecond more, because a timer can fire that much before its time on the wall clock.
    this.#timer = this.#clock.after(
      this.#rules.delayMs + 1,
      () => inBackground(this.removeExpired(engine)),
      BACKGROUND,
    );
  }

  /** Removes the images whose delay has passed. */
  async removeExpired(engine: Engine): Promise<void> {
    while (await this.#removeOldest(engine, this.#rules.delayMs));
  }

  /** Removes the longest unused image before its delay has passed. Returns false if there is none. */
  removeEarly(engine: Engine): Promise<boolean> {
    return this.#removeOldest(engine, Math.min(this.#rules.delayMs, SHORTEST_DELAY_MS));
  }

  /** The same, to make room for another image. One image of a release must not push out the one before it. */
  removeForRoom(engine: Engine, keptIds: readonly string[]): Promise<boolean> {
    const isKept = ({ id, requestedAtMs = -Infinity }: OwnImage): boolean =>
      keptIds.includes(id) || Math.abs(this.#clock.nowMs() - requestedAtMs) < RELEASE_WAIT_MS;
    return this.#removeOldest(engine, Math.min(this.#rules.delayMs, SHORTEST_DELAY_MS), isKept);
  }

  #removeOldest(engine: Engine, delayMs: number, isKept?: (image: OwnImage) => boolean): Promise<boolean> {
    return this.#update(async (images) => {
      const nowMs = this.#clock.nowMs();
      for (const image of images) {
        image.users = image.users.filter((id) => this.isLive?.(id) ?? true);
        // A time in the future was recorded while the wall clock was wrong.
        image.unusedSinceMs = image.users.length > 0 ? null : Math.min(image.unusedSinceMs ?? nowMs, nowMs);
      }
      const unusedMs = ({ unusedSinceMs }: OwnImage): number => (unusedSinceMs === null ? -1 : nowMs - unusedSinceMs);
      const due = images.filter((image) => unusedMs(image) >= delayMs).sort((a, b) => unusedMs(b) - unusedMs(a));
      for (const image of due) {
        if (isKept?.(image)) continue;
        try {
          await this.#remove(engine, image);
          images.splice(images.indexOf(image), 1);
          return true;
        } catch (error) {
          // The driver's fingerprint reports an unreachable engine.
          if (engineStatus(error) === undefined) return false;
          image.unusedSinceMs = nowMs;
          if (engineStatus(error) !== CONFLICT)
            this.#logger.warn("cannot remove an image", { image: image.name || image.id, error: errorMessage(error) });
        }
      }
      return false;
    });
  }

  /** Removes only the name that the node has added. A removal by ID would also remove those that others have given. */
  async #remove(engine: Engine, { id, name }: OwnImage): Promise<void> {
    const pathOf = (reference: string): string =>
      `${this.#rules.libpod ? "/libpod" : ""}/images/${encodeURIComponent(reference)}`;
    const inspect = (reference: string): Promise<InspectedImage | undefined> =>
      engine.json<InspectedImage>({ path: `${pathOf(reference)}/json` }).catch((error: unknown) => {
        if (engineStatus(error) === NOT_FOUND) return undefined;
        throw error;
      });
    const hasItsName = name !== "" && (await inspect(name))?.Id === id;
    if (!hasItsName) {
      const found = await inspect(id);
      // A pulled image keeps its digest when a newer one takes its tag.
      if (!found || found.RepoTags?.length || (name === "" && found.RepoDigests?.length)) return;
    }
    await engine.json({ method: "DELETE", path: pathOf(hasItsName ? name : id) });
    this.#logger.info("removed an unused image", { image: name || id });
  }

  /** Runs `change` on the list, and saves the list if it differs. A failed write is repeated by the next call. */
  #update<T>(change: (images: OwnImage[]) => T | Promise<T>): Promise<T> {
    const { file } = this.#rules;
    return this.#mutex.run(async () => {
      const images = (this.#images ??= await this.#load());
      const result = await change(images);
      const text = JSON.stringify(images);
      if (file === undefined || text === this.#saved) return result;
      try {
        await mkdir(path.dirname(file), { recursive: true });
        await writeDurably(file, text);
        this.#saved = text;
      } catch (error) {
        this.#logger.warn("cannot save the list of pulled images", { file, error: errorMessage(error) });
      }
      return result;
    });
  }

  async #load(): Promise<OwnImage[]> {
    const { file } = this.#rules;
    try {
      this.#saved = (file && (await readIfExists(file))) ?? "[]";
      return (JSON.parse(this.#saved) as OwnImage[]).map((image) => ({ ...image, users: [...image.users] }));
    } catch (error) {
      this.#logger.warn("the list of pulled images is lost, so these images stay", {
        file,
        error: errorMessage(error),
      });
      return [];
    }
  }
}

function addUser(images: readonly OwnImage[], reference: string, allocationId: string, nowMs: number): void {
  for (const image of images) {
    if (image.id !== reference && image.name !== reference) continue;
    if (!image.users.includes(allocationId)) image.users.push(allocationId);
    image.unusedSinceMs = null;
    image.requestedAtMs = allocationId === RELEASE ? nowMs : undefined;
  }
}

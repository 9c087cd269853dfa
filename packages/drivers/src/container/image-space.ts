// Keeps pulls and loads from filling the engine's disk, on which running tasks have their volumes too.
import { diskSpace } from "@steppe/linux";
import { type Clock, errorMessage, pause } from "@steppe/shared";

import { errors } from "../contract/errors.js";
import type { DiskThresholds } from "../contract/image-source.js";

const MIB = 1024 * 1024;
/** As often as the node checks its disks. */
const CHECK_INTERVAL_MS = 50;
/** The cause may have been another writer, so a shortage is trusted for longer only when it has repeated. */
const SHORTAGE_MS = { first: 60_000, factor: 4, max: 3_600_000 };
const SHORTAGES_MAX = 100;
const ENGINE_LACKS_SPACE = /no space left on device|disk quota exceeded/i;

export interface Transfer {
  readonly image: string;
  /** The same for transfers of the same content. By default the image. */
  readonly subject?: string;
  /** What the engine writes before it deletes its temporary files. Unknown for a pull. */
  readonly neededBytes?: number;
  /** No task waits for the image, so a refusal takes nothing down. */
  readonly isForRelease?: boolean | undefined;
  /** The ID of an image whose layers the transfer relies on. */
  readonly baseId?: string | undefined;
}

export interface ImageSpaceOptions {
  /** Undefined if the engine is on another machine. */
  readonly directory: () => Promise<string | undefined>;
  readonly thresholds?: DiskThresholds | undefined;
  /** Removes an unused image other than this one. Returns false if there is none. */
  readonly removeUnused: (keptId: string | undefined) => Promise<boolean>;
  readonly measure?: (directory: string) => Promise<{ total: number; available: number }>;
  readonly clock: Clock;
}

interface Room {
  readonly directory: string;
  readonly freeBytes: number;
  /** What a transfer must be expected to leave free. It is aborted when half of that is left. */
  readonly marginBytes: number;
}

/** A transfer that has run out of space, and how much it had by then. */
interface Shortage {
  readonly bytes: number;
  readonly atMs: number;
  readonly lastsMs: number;
}

const megabytes = (bytes: number): string => `${Math.round(bytes / MIB)} MB`;

export class ImageSpace {
  readonly #shortages = new Map<string, Shortage>();

  constructor(private readonly options: ImageSpaceOptions) {}

  /** Runs `fetch` if the disk has room, and aborts its signal before the disk is full. @throws `noRoomForImage` */
  async guard<T>(transfer: Transfer, fetch: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { image, subject = image } = transfer;
    const room = await this.#makeRoom(transfer);
    const [full, ended] = [new AbortController(), new AbortController()];
    const watch = room && this.#watch(room, full, ended.signal);
    try {
      return await fetch(full.signal);
    } catch (error) {
      if (!full.signal.aborted && !ENGINE_LACKS_SPACE.test(errorMessage(error))) throw error;
      if (room) this.#recordShortage(subject, room);
      const reason =
        room && full.signal.aborted
          ? `it was stopped before it filled the disk of ${room.directory}, which had ${megabytes(room.freeBytes)} free`
          : errorMessage(error);
      throw errors.noRoomForImage({ image, reason }, error);
    } finally {
      ended.abort();
      await watch;
    }
  }

  async #makeRoom(transfer: Transfer): Promise<Room | undefined> {
    const { image, subject = image, neededBytes: estimate = 0, baseId } = transfer;
    const last = this.#shortages.get(subject);
    const learned = last && this.options.clock.monotonicMs() - last.atMs < last.lastsMs ? last.bytes : 0;
    const neededBytes = Math.max(estimate, learned);
    for (;;) {
      const room = await this.#findRoom(transfer);
      if (!room || neededBytes + room.marginBytes <= room.freeBytes) return room;
      if (await this.options.removeUnused(baseId)) continue;
      const need =
        learned > estimate
          ? `the last attempt has needed more than ${megabytes(learned)}`
          : `the load needs ${megabytes(estimate)}`;
      const disk = `the disk of ${room.directory} has ${megabytes(room.freeBytes)} free`;
      const reason = `${need}, ${disk}, and ${megabytes(room.marginBytes)} must stay free for the running tasks`;
      throw errors.noRoomForImage({ image, reason });
    }
  }

  /** Undefined if the node keeps no space free, or cannot see the disk, as an agent in a container cannot. */
  async #findRoom({ isForRelease }: Transfer): Promise<Room | undefined> {
    const { thresholds } = this.options;
    const directory = thresholds && (await this.options.directory());
    const space = directory ? await this.#measure(directory) : undefined;
    if (!thresholds || !directory || !space) return undefined;
    const { minFree, critical } = thresholds(space.total);
    if (minFree === 0) return undefined;
    // A task may replace one of a dead machine, so it is refused only if it would come close to filling the disk.
    // Half of the free space is always allowed, so that a small image still reaches a nearly full node.
    const marginBytes = Math.min(isForRelease ? minFree : 2 * critical, space.available / 2);
    return { directory, freeBytes: space.available, marginBytes };
  }

  async #watch({ directory, marginBytes }: Room, full: AbortController, ended: AbortSignal): Promise<void> {
    while (!ended.aborted) {
      const space = await this.#measure(directory);
      if (space && space.available < marginBytes / 2) return full.abort(new Error("the disk is nearly full"));
      await pause(this.options.clock, CHECK_INTERVAL_MS, ended);
    }
  }

  #recordShortage(subject: string, { freeBytes, marginBytes }: Room): void {
    const { first, factor, max } = SHORTAGE_MS;
    const [last, atMs] = [this.#shortages.get(subject), this.options.clock.monotonicMs()];
    const lastsMs = last && atMs - last.atMs < 2 * max ? Math.min(last.lastsMs * factor, max) : first;
    const [oldest = ""] = this.#shortages.keys();
    if (this.#shortages.size >= SHORTAGES_MAX) this.#shortages.delete(oldest);
    this.#shortages.set(subject, { bytes: freeBytes - marginBytes / 2, atMs, lastsMs });
  }

  #measure(directory: string): Promise<{ total: number; available: number } | undefined> {
    const { measure = async (): Promise<{ total: number; available: number }> => (await diskSpace(directory)).bytes } =
      this.options;
    return measure(directory).catch(() => undefined);
  }
}

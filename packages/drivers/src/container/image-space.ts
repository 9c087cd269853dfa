// Keeps pulls and loads from filling the engine's disk, on which running tasks have their volumes too.
import { diskSpace } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, pause } from "@steppe/shared";

import { errors } from "../contract/errors.js";
import type { DiskThresholds } from "../contract/image-source.js";
import { EXPANSION_BYTES_MAX } from "./buffer-expansion.js";

const MIB = 1024 * 1024;
const CHECK_INTERVAL_MS = 10;
const WAIT_INTERVAL_MS = 250;
/**
 * What an engine may write of a pull after the disk has passed the limit. It unpacks the 160 KB in its buffers even
 * after an abort, and gzip expands them up to a thousand times. The rest covers a late check. Neither the layers'
 * compressed sizes nor the rate of the writes predict this amount.
 */
const OVERRUN_BYTES_MAX = 256 * MIB;
/** The part of the overrun that is for the buffers. What a layer needs beyond it is a pull's `extraBytes`. */
const BUFFERED_BYTES = 160 * MIB;
/** A pull's layers are examined once the disk is this close to the limit that the worst zstd layer would need. */
const EXAMINE_WITHIN_BYTES = 2048 * MIB;
/** The engine does not report when it has ended an aborted transfer. This is the time for each `BUFFERED_BYTES`. */
const WIND_DOWN_MS = 5000;
/** A bzip2 layer can promise more than any disk has, and the engine ends when that is full. */
const WIND_DOWN_MAX_MS = 120_000;
const NEVER = new AbortController().signal;
/** The cause may have been another writer, so a shortage is trusted for longer only when it has repeated. */
const SHORTAGE_MS = { first: 60_000, factor: 4, max: 3_600_000 };
const SHORTAGES_MAX = 100;
const ENGINE_LACKS_SPACE = /no space left on device|disk quota exceeded/i;

export interface Expansion {
  readonly bytes: number;
  /** For a refusal, if `bytes` is only assumed. */
  readonly advice?: string;
}

export interface Transfer {
  readonly image: string;
  /** The same for transfers of the same content. By default the image. */
  readonly subject?: string;
  /** What the engine writes before it deletes its temporary files. Unknown for a pull. */
  readonly neededBytes?: number;
  /** A pull is unpacked without a known size. It can be aborted and begun again, to let other transfers finish. */
  readonly isPull?: boolean;
  /** Of a pull: what the classic image store may unpack from its buffer. It can cost a download, and never rejects. */
  readonly findExpansion?: ((signal: AbortSignal) => Promise<Expansion>) | undefined;
  /** No task waits for the image, so a refusal takes nothing down. */
  readonly isForRelease?: boolean | undefined;
  /** The IDs of the images whose layers `neededBytes` relies on. */
  readonly baseIds?: readonly string[];
}

export interface ImageSpaceOptions {
  /** Undefined if the engine is on another machine. */
  readonly directory: () => Promise<string | undefined>;
  readonly thresholds?: DiskThresholds | undefined;
  /** Removes an unused image other than these. Returns false if there is none. */
  readonly removeUnused: (keptIds: readonly string[]) => Promise<boolean>;
  /** Removes what the engine keeps of aborted transfers. That would break a running one. */
  readonly removeAborted?: () => Promise<void>;
  readonly hasClassicStore?: () => Promise<boolean>;
  readonly measure?: (directory: string) => Promise<{ total: number; available: number }>;
  readonly clock: Clock;
}

interface Room {
  readonly directory: string;
  readonly freeBytes: number;
  /** What a transfer must be expected to leave free. */
  readonly marginBytes: number;
  /** The transfer is aborted when less than this and its `extraBytes` are free. */
  readonly limitBytes: number;
  /** See `OVERRUN_BYTES_MAX`. It is less on a node that keeps less free. */
  readonly overrunBytes: number;
}

/** A transfer that waits, runs or winds down. */
interface Claim extends Transfer {
  isWriting: boolean;
  /** What the engine may write beyond the usual overrun. Until the layers have been examined, the most for zstd. */
  extraBytes: number;
  isExamined: boolean;
  advice?: string | undefined;
  /** Finds `extraBytes`, at its first call. */
  readonly examine: () => Promise<void>;
}

/** A transfer that has run out of space, and how much it had by then. */
interface Shortage {
  readonly bytes: number;
  readonly atMs: number;
  readonly lastsMs: number;
}

const extraBytesFor = (expansionBytes: number): number => Math.max(0, expansionBytes - BUFFERED_BYTES);

function claimFor(transfer: Transfer, ended: AbortSignal): Claim {
  const { findExpansion } = transfer;
  let examination: Promise<void> | undefined;
  const examine = async (): Promise<void> => {
    if (claim.isExamined || !findExpansion) return;
    const { bytes, advice } = await findExpansion(ended);
    Object.assign(claim, { extraBytes: extraBytesFor(bytes), advice, isExamined: true });
  };
  const claim: Claim = {
    ...transfer,
    isWriting: false,
    extraBytes: findExpansion ? extraBytesFor(EXPANSION_BYTES_MAX) : 0,
    isExamined: !findExpansion,
    examine: () => (examination ??= examine()),
  };
  return claim;
}

const megabytes = (bytes: number): string => `${Math.round(bytes / MIB)} MB`;

const withAdvice = (reason: string, { advice }: Claim): string => (advice ? `${reason}. ${advice}` : reason);

function describeNeed({ neededBytes = 0, extraBytes, isPull }: Claim, learnedBytes: number): string {
  if (learnedBytes > neededBytes) return `the last attempt has needed more than ${megabytes(learnedBytes)}`;
  if (extraBytes > 0)
    return `the engine could not be stopped while it unpacks up to ${megabytes(extraBytes + BUFFERED_BYTES)} of one layer`;
  return isPull ? "the size of a pull is not known in advance" : `the load needs ${megabytes(neededBytes)}`;
}

export class ImageSpace {
  readonly #shortages = new Map<string, Shortage>();
  /** In the order of their arrival. */
  readonly #claims = new Set<Claim>();
  #hasAborted = false;
  #removal: Promise<unknown> | undefined;

  constructor(private readonly options: ImageSpaceOptions) {}

  /** Runs `fetch` if the disk has room, and aborts its signal before the disk is full. @throws `noRoomForImage` */
  async guard<T>(transfer: Transfer, fetch: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const ended = new AbortController();
    const claim = claimFor(transfer, ended.signal);
    this.#claims.add(claim);
    try {
      if (!claim.isExamined) await this.#examineIfShort(claim);
      for (;;) {
        await this.#waitForOthers(claim);
        const finished = await this.#attempt(claim, fetch);
        if (finished) return finished.result;
        await claim.examine();
        await this.#windDown(claim);
      }
    } finally {
      ended.abort();
      inBackground(this.#windDown(claim).finally(() => this.#claims.delete(claim)));
    }
  }

  /** With plenty of room, the worst case costs nothing, and the registry gets no additional request. */
  async #examineIfShort(claim: Claim): Promise<void> {
    const room = await this.#findRoom(claim);
    if (!room || !(await this.options.hasClassicStore?.())) {
      Object.assign(claim, { extraBytes: 0, isExamined: true });
      return;
    }
    const wantedBytes = room.marginBytes + claim.extraBytes + this.#bytesOfOthers(claim, room) + EXAMINE_WITHIN_BYTES;
    if (room.freeBytes < wantedBytes || this.#shortages.has(claim.subject ?? claim.image)) await claim.examine();
  }

  /**
   * Undefined if the transfer was aborted to leave the room to others, or for a worst case that may not apply to it.
   * After any abort, `isWriting` stays set.
   */
  async #attempt<T>(claim: Claim, fetch: (signal: AbortSignal) => Promise<T>): Promise<{ result: T } | undefined> {
    const { image, subject = image } = claim;
    const room = await this.#makeRoom(claim);
    claim.isWriting = true;
    await this.#removal;
    const [full, ended] = [new AbortController(), new AbortController()];
    const watch = room && this.#watch(claim, room, full, ended.signal);
    let lacksRoom = false;
    try {
      return { result: await fetch(full.signal) };
    } catch (error) {
      lacksRoom = full.signal.aborted || ENGINE_LACKS_SPACE.test(errorMessage(error));
      if (!lacksRoom) throw error;
      if (full.signal.aborted && (await watch) === "again") return undefined;
      if (room) this.#recordShortage(subject, room.freeBytes - room.limitBytes - claim.extraBytes);
      const reason =
        room && full.signal.aborted
          ? `it was stopped because it does not fit on the disk of ${room.directory}, which had ${megabytes(room.freeBytes)} free`
          : errorMessage(error);
      throw errors.noRoomForImage({ image, reason: withAdvice(reason, claim) }, error);
    } finally {
      claim.isWriting = lacksRoom;
      ended.abort();
      await watch;
    }
  }

  /** The last transfer that stops writing removes the files of all aborted ones. */
  async #windDown(claim: Claim): Promise<void> {
    if (claim.isWriting) {
      const delayMs = Math.ceil(WIND_DOWN_MS * (1 + claim.extraBytes / BUFFERED_BYTES));
      await pause(this.options.clock, Math.min(delayMs, WIND_DOWN_MAX_MS), NEVER);
      claim.isWriting = false;
      this.#hasAborted = true;
    }
    if (!this.#hasAborted || [...this.#claims].some(({ isWriting }) => isWriting)) return;
    this.#hasAborted = false;
    await (this.#removal = this.options.removeAborted?.().catch(() => (this.#hasAborted = true)));
  }

  /** What a pull leaves to the earlier pulls, and to all loads, which an engine finishes even after an abort. */
  #bytesOfOthers(claim: Claim, { overrunBytes }: Room): number {
    if (!claim.isPull) return 0;
    const claims = [...this.#claims];
    const earlierPulls = claims.slice(0, claims.indexOf(claim)).filter(({ isPull }) => isPull);
    const pullBytes = earlierPulls.reduce((sum, { extraBytes }) => sum + overrunBytes + extraBytes, 0);
    return claims.reduce((sum, { neededBytes = 0 }) => sum + neededBytes, pullBytes);
  }

  #bytesOfEarlierLoads(claim: Claim): number {
    const claims = [...this.#claims];
    return claims.slice(0, claims.indexOf(claim)).reduce((sum, { neededBytes = 0 }) => sum + neededBytes, 0);
  }

  async #waitForOthers(claim: Claim): Promise<void> {
    while (this.#claims.size > 1) {
      const room = await this.#findRoom(claim);
      const othersBytes = room && (claim.isPull ? this.#bytesOfOthers(claim, room) : this.#bytesOfEarlierLoads(claim));
      const ownBytes = (claim.neededBytes ?? 0) + claim.extraBytes;
      if (!othersBytes || room.marginBytes + othersBytes + ownBytes <= room.freeBytes) return;
      await pause(this.options.clock, WAIT_INTERVAL_MS, NEVER);
    }
  }

  async #makeRoom(transfer: Claim): Promise<Room | undefined> {
    const { image, subject = image, neededBytes: estimate = 0, extraBytes } = transfer;
    const last = this.#shortages.get(subject);
    const learned = last && this.options.clock.monotonicMs() - last.atMs < last.lastsMs ? last.bytes : 0;
    const neededBytes = Math.max(estimate, learned);
    for (;;) {
      const room = await this.#findRoom(transfer);
      if (!room || neededBytes + extraBytes + room.marginBytes <= room.freeBytes) return room;
      // A transfer that waits has made its estimate already.
      if (await this.options.removeUnused([...this.#claims].flatMap(({ baseIds = [] }) => baseIds))) continue;
      const need = describeNeed(transfer, learned);
      const disk = `the disk of ${room.directory} has ${megabytes(room.freeBytes)} free`;
      const reason = `${need}, ${disk}, and ${megabytes(room.marginBytes + extraBytes)} must stay free for the running tasks`;
      throw errors.noRoomForImage({ image, reason: withAdvice(reason, transfer) });
    }
  }

  /** Undefined if the node keeps no space free, or cannot see the disk, as an agent in a container cannot. */
  async #findRoom({ isForRelease, isPull }: Transfer): Promise<Room | undefined> {
    const { thresholds } = this.options;
    const directory = thresholds && (await this.options.directory());
    const space = directory ? await this.#measure(directory) : undefined;
    if (!thresholds || !directory || !space) return undefined;
    const { minFree, critical } = thresholds(space.total);
    if (minFree === 0) return undefined;
    // A task may replace one of a dead machine, so it is refused only if it would come close to filling the disk.
    // Half of the free space is always allowed, so that a small load still reaches a nearly full node.
    const marginBytes = Math.min(isForRelease ? minFree : 2 * critical, space.available / 2);
    const overrunBytes = Math.min(minFree, OVERRUN_BYTES_MAX);
    const room = { directory, freeBytes: space.available, marginBytes, limitBytes: marginBytes / 2, overrunBytes };
    if (!isPull) return room;
    const limitBytes = Math.max(room.limitBytes, overrunBytes);
    return { ...room, limitBytes, marginBytes: Math.max(marginBytes, limitBytes + critical) };
  }

  /** After an abort, resolves with whether the transfer may fit if it begins again. */
  async #watch(
    claim: Claim,
    room: Room,
    full: AbortController,
    ended: AbortSignal,
  ): Promise<"final" | "again" | undefined> {
    while (!ended.aborted) {
      const space = await this.#measure(room.directory);
      const othersBytes = this.#bytesOfOthers(claim, room);
      const spareBytes = (space?.available ?? Infinity) - room.limitBytes - claim.extraBytes - othersBytes;
      if (spareBytes < EXAMINE_WITHIN_BYTES && !claim.isExamined) inBackground(claim.examine());
      if (spareBytes < 0) {
        full.abort(new Error("the disk is nearly full"));
        return othersBytes > 0 || !claim.isExamined ? "again" : "final";
      }
      await pause(this.options.clock, CHECK_INTERVAL_MS, ended);
    }
    return undefined;
  }

  #recordShortage(subject: string, bytes: number): void {
    const { first, factor, max } = SHORTAGE_MS;
    const [last, atMs] = [this.#shortages.get(subject), this.options.clock.monotonicMs()];
    const lastsMs = last && atMs - last.atMs < 2 * max ? Math.min(last.lastsMs * factor, max) : first;
    const [oldest = ""] = this.#shortages.keys();
    if (this.#shortages.size >= SHORTAGES_MAX) this.#shortages.delete(oldest);
    this.#shortages.set(subject, { bytes, atMs, lastsMs });
  }

  #measure(directory: string): Promise<{ total: number; available: number } | undefined> {
    const { measure = async (): Promise<{ total: number; available: number }> => (await diskSpace(directory)).bytes } =
      this.options;
    return measure(directory).catch(() => undefined);
  }
}

import * as path from "node:path";
import { crc32 } from "node:zlib";

import { diskSpace, type DiskSpace, type DiskUnit, instantDiskSpace, locateFile, readMountTable } from "@steppe/linux";
import { BACKGROUND, errorMessage, inBackground, type Timer } from "@steppe/shared";

import { diskLimits, reserveBytes } from "../config/disk-limits.js";
import { DiskRelief, type ReliefOptions } from "./disk-relief.js";
import { DiskReserve } from "./disk-reserve.js";
import { UsageBaselines } from "./usage-baselines.js";

const UNITS: readonly DiskUnit[] = ["bytes", "inodes"];
/** A task can take all free space with one call, however much that is. A check costs one `statfs`. */
const INTERVAL_MS = 50;
const SEARCH_INTERVAL_MS = 1000;
/** Free space counts as unchanged while this share of it is left. */
const UNCHANGED_SHARE = 0.99;

type ReadSpace = () => Record<DiskUnit, DiskSpace>;

export interface DiskPressureOptions extends ReliefOptions {
  /** The agent's data directory, which gets the reserve. */
  readonly dataDir: string;
  /** The directory for what must outlast the agent. */
  readonly stateDirectory: string;
  /** The other directories whose file systems all tasks or the agent need. */
  readonly directories: () => Promise<readonly string[]>;
  /** Called each second and after a change, with a directory whose file system is nearly full, if there is one. */
  readonly onCheck: (lowDirectory: string | undefined) => void;
}

/**
 * Watches the file systems that the agent and the container engines write to. A volume on a file system of its own is
 * not watched, because only its users notice when it is full.
 */
export class DiskPressure {
  readonly #options: DiskPressureOptions;
  readonly #stop = new AbortController();
  readonly #reliefs: DiskRelief[] = [];
  readonly #known = new Set<string>();
  readonly #checks = new Set<Promise<void>>();
  /** For each watched file system, whether it is known to have so much room that its check can wait for a second. */
  readonly #roomTests: (() => boolean)[] = [];
  /** By directory, for the file systems that can be read without the thread pool. */
  readonly #instantReads = new Map<string, ReadSpace | undefined>();
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #searchAtMs = 0;
  #isSearching = false;
  #lowDirectory: string | undefined;
  #lastFailure = "";

  constructor(options: DiskPressureOptions) {
    this.#options = options;
  }

  /** Resolves when it is known whether the disk of the data directory is nearly full. */
  async start(): Promise<void> {
    const { dataDir, minFreeMB } = this.#options;
    if (minFreeMB === 0) return;
    const limits = diskLimits("bytes", (await diskSpace(dataDir)).bytes.total, minFreeMB);
    await this.#watch(dataDir, await DiskReserve.open(path.join(dataDir, "reserve"), reserveBytes(limits)));
    for (const relief of this.#reliefs) await relief.begin();
    this.#report();
    if (this.#stop.signal.aborted) return;
    this.#timer = this.#options.clock.every(INTERVAL_MS, () => this.#tick(), BACKGROUND);
    this.#tick();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#timer?.clear();
    for (const relief of this.#reliefs) relief.stop();
    await this.#round;
    for (const relief of this.#reliefs) relief.stop();
    await Promise.all(this.#checks);
  }

  #tick(): void {
    if (this.#round) return;
    const nowMs = this.#options.clock.monotonicMs();
    const isSearchDue = nowMs >= this.#searchAtMs;
    if (isSearchDue) {
      this.#searchAtMs = nowMs + SEARCH_INTERVAL_MS;
      this.#findDirectories();
    } else if (this.#roomTests.every((hasRoom) => hasRoom())) return;
    const round = async (): Promise<void> => {
      await this.#check().catch((error: unknown) => this.#warn(error));
      if (isSearchDue && !this.#stop.signal.aborted) this.#report();
    };
    inBackground((this.#round = round().finally(() => (this.#round = undefined))));
  }

  /** Does not wait for what the checks do, which can take seconds. */
  async #check(): Promise<void> {
    for (const [directory, reliefs] of Map.groupBy(this.#reliefs, ({ disk }) => disk.directory)) {
      const space = this.#instantReads.get(directory)?.() ?? (await diskSpace(directory));
      for (const relief of reliefs) {
        const wasLow = relief.isLow;
        const check = relief
          .check(space[relief.disk.unit])
          .catch((error: unknown) => this.#warn(error))
          .then(() => {
            this.#checks.delete(check);
            if (relief.isLow !== wasLow && !this.#stop.signal.aborted) this.#report();
          });
        this.#checks.add(check);
      }
    }
  }

  /** The checks do not wait for this, because an engine can hang. */
  #findDirectories(): void {
    if (this.#isSearching) return;
    this.#isSearching = true;
    const search = async (): Promise<void> => {
      for (const directory of await this.#options.directories()) await this.#watch(directory);
    };
    inBackground(search().finally(() => (this.#isSearching = false)));
  }

  async #watch(directory: string, reserve?: DiskReserve): Promise<void> {
    if (this.#known.has(directory)) return;
    const { device } = (await locateFile(directory, await readMountTable())) ?? {};
    // A directory that does not exist yet is looked for again.
    if (device === undefined) return;
    this.#known.add(directory);
    if (this.#reliefs.some(({ disk }) => disk.device === device)) return;
    const read = await instantDiskSpace(directory).catch(() => undefined);
    this.#instantReads.set(directory, read);
    this.#roomTests.push(read ? roomTest(read, this.#options.minFreeMB) : () => false);
    for (const unit of UNITS) {
      // A device can have another number after a reboot.
      const file = path.join(this.#options.stateDirectory, `disk-${unit}-${crc32(directory).toString(16)}.json`);
      const baselines = await UsageBaselines.open(file);
      this.#reliefs.push(new DiskRelief(this.#options, { directory, device, unit }, baselines, reserve));
    }
  }

  #report(): void {
    const { logger, onCheck } = this.#options;
    const { directory, unit } = this.#reliefs.find(({ isLow }) => isLow)?.disk ?? {};
    if (directory !== this.#lowDirectory) {
      if (directory === undefined) logger.info("the disk has room again: this node takes additional work");
      else logger.error("the disk is nearly full: this node takes no additional work", { directory, lacking: unit });
    }
    this.#lowDirectory = directory;
    onCheck(directory);
  }

  #warn(error: unknown): void {
    const reason = errorMessage(error);
    if (reason !== this.#lastFailure) this.#options.logger.warn("cannot watch the disk", { error: reason });
    this.#lastFailure = reason;
  }
}

/** The test passes while the file system is far from full, and has lost no noticeable space since it last failed. */
function roomTest(read: ReadSpace, minFreeMB: DiskPressureOptions["minFreeMB"]): () => boolean {
  let floor = { bytes: Infinity, inodes: Infinity };
  return () => {
    try {
      const space = read();
      if (space.bytes.available >= floor.bytes && space.inodes.available >= floor.inodes) return true;
      const floorOf = (unit: DiskUnit): number =>
        Math.max(space[unit].available * UNCHANGED_SHARE, 2 * diskLimits(unit, space[unit].total, minFreeMB).minFree);
      floor = { bytes: floorOf("bytes"), inodes: floorOf("inodes") };
    } catch {
      // The check that follows reports the error.
    }
    return false;
  };
}

import * as path from "node:path";

import { diskSpace, type DiskUnit, locateFile, readMountTable } from "@steppe/linux";
import { errorMessage, inBackground, pause } from "@steppe/shared";

import { diskLimits, MIB, reserveBytes } from "../config/disk-limits.js";
import { DiskRelief, type ReliefOptions } from "./disk-relief.js";
import { DiskReserve } from "./disk-reserve.js";

const UNITS: readonly DiskUnit[] = ["bytes", "inodes"];
/** The next check is early enough for a task that writes this much in a millisecond. */
const FASTEST_PER_MS: Readonly<Record<DiskUnit, number>> = { bytes: 4 * MIB, inodes: 200 };
const INTERVAL_MIN_MS = 50;
const INTERVAL_MAX_MS = 1000;

export interface DiskPressureOptions extends ReliefOptions {
  /** The agent's data directory, which gets the reserve. */
  readonly dataDir: string;
  /** The other directories whose file systems all tasks or the agent need. */
  readonly directories: () => Promise<readonly string[]>;
  /** Called after each check, with a directory whose file system is nearly full, if there is one. */
  readonly onCheck: (lowDirectory: string | undefined) => void;
}

/**
 * Watches the file systems that the agent and the container engines write to, more often the fuller they are. A volume
 * on a file system of its own is not watched, because only its users notice when it is full.
 */
export class DiskPressure {
  readonly #options: DiskPressureOptions;
  readonly #stop = new AbortController();
  readonly #reliefs: DiskRelief[] = [];
  readonly #known = new Set<string>();
  #loop: Promise<void> | undefined;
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
    this.#loop = this.#run().catch((error: unknown) => this.#warn(error));
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    for (const relief of this.#reliefs) relief.stop();
    await this.#loop;
    for (const relief of this.#reliefs) relief.stop();
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      this.#findDirectories();
      const delaysMs = await Promise.all(this.#reliefs.map((relief) => this.#check(relief)));
      if (signal.aborted) return;
      this.#report();
      await pause(clock, Math.max(INTERVAL_MIN_MS, Math.min(INTERVAL_MAX_MS, ...delaysMs)), signal);
    }
  }

  /** Returns the time until the next check. */
  async #check(relief: DiskRelief): Promise<number> {
    try {
      return (await relief.check()) / FASTEST_PER_MS[relief.disk.unit];
    } catch (error) {
      this.#warn(error);
      return Infinity;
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
    for (const unit of UNITS) this.#reliefs.push(new DiskRelief(this.#options, { directory, device, unit }, reserve));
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

import type { ImageStore } from "@steppe/drivers";
import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, type Timer } from "@steppe/shared";

/** How full a file system is, in percent. */
export interface DiskUse {
  readonly UsedPercent: number;
  readonly InodesUsedPercent: number;
  /** In bytes. */
  readonly Available: number;
  readonly Size: number;
}

/** The disk counts as full below this much free space. It needs twice as much to recover, so that it does not flap. */
const FULL_BYTES = 1024 * 1024;

export interface DiskGuardOptions {
  readonly intervalMs: number;
  readonly diskThreshold: number;
  readonly inodeThreshold: number;
  /** Below this much free space garbage is removed whatever the thresholds, because tasks would be stopped next. */
  readonly wantedBytes?: (sizeBytes: number) => number;
  /** Measures the file system of a directory, by default that of the allocations. */
  readonly measure: (directory?: string) => Promise<DiskUse>;
  /** Garbage-collects the oldest terminal allocation. Returns false if none is eligible. */
  readonly collectOldest: () => Promise<boolean>;
  readonly imageStores?: () => Promise<readonly ImageStore[]>;
  /** Called when the disk is full even after garbage collection, and when it has recovered. */
  readonly onFull?: (full: boolean) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Removes garbage from a disk that fills up: terminal allocations, and then unused images, the oldest first. */
export class DiskGuard {
  readonly #options: DiskGuardOptions;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #stopped = false;
  #full = false;

  constructor(options: DiskGuardOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.every(this.#options.intervalMs, () => inBackground(this.check()), BACKGROUND);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.clear();
    await this.#round;
  }

  /** Checks the disk once. Concurrent calls share one check. */
  check(): Promise<void> {
    return (this.#round ??= this.#makeRoom().finally(() => (this.#round = undefined)));
  }

  async #makeRoom(): Promise<void> {
    const { measure, collectOldest, imageStores, logger } = this.#options;
    try {
      await this.#collect("terminal allocations", undefined, collectOldest);
      this.#report(await measure());
      for (const { directory, removeOldest } of (await imageStores?.()) ?? [])
        await this.#collect("unused images", directory, removeOldest);
    } catch (error) {
      logger.warn("cannot make room on the disk", { error: errorMessage(error) });
    }
  }

  async #collect(garbage: string, directory: string | undefined, removeOldest: () => Promise<boolean>): Promise<void> {
    const { measure, diskThreshold, inodeThreshold, wantedBytes, logger } = this.#options;
    for (let removed = 0; !this.#stopped; removed++) {
      // An agent in a container does not see the engine's directory.
      const use = await (directory === undefined ? measure() : measure(directory).catch(() => undefined));
      if (!use) return;
      const { UsedPercent: disk, InodesUsedPercent: inodes, Available, Size } = use;
      const isFilling = disk > diskThreshold || inodes > inodeThreshold || Available < (wantedBytes?.(Size) ?? 0);
      if (!isFilling || !(await removeOldest())) return;
      if (removed === 0) logger.info(`the disk is filling up: removing ${garbage}`, { disk, inodes });
    }
  }

  #report({ Available, InodesUsedPercent }: DiskUse): void {
    const { logger, onFull } = this.#options;
    const full = Available < FULL_BYTES * (this.#full ? 2 : 1) || InodesUsedPercent >= 100;
    if (full === this.#full) return;
    this.#full = full;
    if (full)
      logger.error("the disk of the allocations is full: this node takes no new work until you free some space");
    else logger.info("the disk of the allocations has room again: this node takes new work");
    onFull?.(full);
  }
}

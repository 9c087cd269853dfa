import * as path from "node:path";

import type { Driver, ImageStore } from "@steppe/drivers";
import { type Clock, inBackground, type Logger } from "@steppe/shared";
import { DISK_ATTRIBUTES, type Node } from "@steppe/structs";

import { diskLimits } from "../config/disk-limits.js";
import type { ClientSettings } from "../config/settings.js";
import { DiskGuard } from "../disk/disk-guard.js";
import { DiskPressure } from "../disk/disk-pressure.js";
import { diskStatistics } from "../usage/host-statistics.js";
import type { AllocationSet } from "./allocation-set.js";
import { KeptDiskAttributes } from "./kept-disks.js";

export interface DiskMonitorOptions {
  readonly settings: ClientSettings;
  readonly dataDir: string;
  readonly clientDirectory: string;
  readonly allocationsDirectory: string;
  readonly allocations: AllocationSet;
  readonly drivers: ReadonlyMap<string, Driver>;
  readonly node: { readonly row: Node };
  readonly changeNode: (row: Node) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Connects the garbage collection and the watch for a nearly full disk, and shows their findings in the node's row. */
export class DiskMonitor {
  readonly #options: DiskMonitorOptions;
  readonly #guard: DiskGuard;
  readonly #pressure: DiskPressure;
  readonly #kept: KeptDiskAttributes;
  readonly #diskMB: number;
  #isFull = false;
  #lowDirectory: string | undefined;

  constructor(options: DiskMonitorOptions) {
    const { settings, dataDir, clientDirectory, allocationsDirectory, allocations, node, clock, logger } = options;
    const minFreeMB = settings.disk_min_free_mb;
    this.#options = options;
    this.#diskMB = node.row.NodeResources.Disk.DiskMB;
    this.#kept = new KeptDiskAttributes(options);
    this.#guard = new DiskGuard({
      intervalMs: settings.gc_interval,
      diskThreshold: settings.gc_disk_usage_threshold,
      inodeThreshold: settings.gc_inode_usage_threshold,
      wantedBytes: (sizeBytes) => diskLimits("bytes", sizeBytes, minFreeMB).recovered,
      measure: (directory = allocationsDirectory) => diskStatistics(directory, "", ""),
      collectOldest: () => allocations.collectOldest(),
      imageStores: () => this.#imageStores(),
      onFull: (isFull) => {
        this.#isFull = isFull;
        this.#describe();
      },
      clock,
      logger,
    });
    this.#pressure = new DiskPressure({
      dataDir,
      stateDirectory: path.join(clientDirectory, "state"),
      minFreeMB,
      directories: async () => [
        allocationsDirectory,
        clientDirectory,
        ...(await this.#imageStores()).map(({ directory }) => directory),
      ],
      allocations: () => allocations.values(),
      node: () => node.row,
      collectGarbage: () => this.#guard.check(),
      onCheck: (lowDirectory) => {
        // Otherwise the node would count as full until the next `gc_interval`.
        if (this.#isFull && this.#lowDirectory !== undefined && lowDirectory === undefined) inBackground(this.check());
        this.#lowDirectory = lowDirectory;
        this.#describe();
      },
      clock,
      logger,
    });
  }

  /** Call this before the node registers. */
  async start(): Promise<void> {
    this.#guard.start();
    await this.#kept.start();
    await this.#pressure.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#pressure.stop(), this.#guard.stop(), this.#kept.stop()]);
  }

  /** Removes garbage now, if the disk is filling up. */
  check(): Promise<void> {
    return this.#guard.check();
  }

  async #imageStores(): Promise<ImageStore[]> {
    const drivers = [...this.#options.drivers.values()];
    return (await Promise.all(drivers.flatMap((driver) => driver.imageStores?.() ?? []))).flat();
  }

  #describe(): void {
    const { node, changeNode } = this.#options;
    const { [DISK_ATTRIBUTES.full]: full, [DISK_ATTRIBUTES.low]: low, ...others } = node.row.Attributes;
    // Offering no disk keeps all new allocations away and, unlike an unhealthy driver, stops none that is running.
    const DiskMB = this.#isFull ? node.row.ReservedResources.Disk.DiskMB : this.#diskMB;
    const isSame = (full !== undefined) === this.#isFull && low === this.#lowDirectory;
    if (isSame && DiskMB === node.row.NodeResources.Disk.DiskMB) return;
    const Attributes = {
      ...others,
      ...(this.#isFull && { [DISK_ATTRIBUTES.full]: "true" }),
      ...(this.#lowDirectory !== undefined && { [DISK_ATTRIBUTES.low]: this.#lowDirectory }),
    };
    changeNode({ ...node.row, Attributes, NodeResources: { ...node.row.NodeResources, Disk: { DiskMB } } });
  }
}

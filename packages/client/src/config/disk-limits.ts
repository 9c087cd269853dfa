import type { DiskUnit } from "@steppe/linux";

export const MIB = 1024 * 1024;
const SHARE = 0.05;
/** A fast task writes this much in the time that the agent needs to find and stop it. */
const MIN_FREE_BYTES_LOWEST = 256 * MIB;
const MIN_FREE_BYTES_HIGHEST = 2048 * MIB;
const MIN_FREE_INODES_HIGHEST = 100_000;
const RESERVE_BYTES_MAX = 128 * MIB;
export const RESERVE_INODES = 128;
const CRITICAL_MAX: Readonly<Record<DiskUnit, number>> = { bytes: RESERVE_BYTES_MAX / 4, inodes: RESERVE_INODES / 4 };

/** Amounts of free space on one file system, in one unit. All are 0 if the node keeps no space free. */
export interface DiskLimits {
  /** Below this the disk is nearly full: the node takes no additional work, and may stop allocations. */
  readonly minFree: number;
  /** From this amount on it has room again. The gap keeps the node's state from flapping. */
  readonly recovered: number;
  /** Below this the agent needs its reserve. */
  readonly critical: number;
}

/** `minFreeMB` is the setting `disk_min_free_mb`. */
export function diskLimits(unit: DiskUnit, total: number, minFreeMB: number | undefined): DiskLimits {
  const minFree = minFreeMB === 0 || total === 0 ? 0 : Math.floor(minFreeOf(unit, total, minFreeMB));
  return { minFree, recovered: minFree * 1.25, critical: Math.min(minFree / 8, CRITICAL_MAX[unit]) };
}

function minFreeOf(unit: DiskUnit, total: number, minFreeMB: number | undefined): number {
  if (unit === "inodes") return Math.min(total * SHARE, MIN_FREE_INODES_HIGHEST);
  if (minFreeMB !== undefined) return minFreeMB * MIB;
  return Math.min(Math.max(total * SHARE, MIN_FREE_BYTES_LOWEST), MIN_FREE_BYTES_HIGHEST, total / 4);
}

/** The size of the agent's reserve. */
export const reserveBytes = ({ minFree }: DiskLimits): number => Math.floor(Math.min(minFree / 2, RESERVE_BYTES_MAX));

/**
 * The default of `reserved.disk`: what tasks cannot use without being stopped. What `disk_total_mb` withholds from the
 * scheduler is a part of that.
 */
export function reservedDiskMB(diskMB: number, minFreeMB: number | undefined, offeredMB = diskMB): number {
  const limits = diskLimits("bytes", diskMB * MIB, minFreeMB);
  const withheldMB = Math.max(0, diskMB - offeredMB);
  return Math.max(0, Math.ceil((limits.minFree + reserveBytes(limits)) / MIB) - withheldMB);
}

// Which allocation to stop when a file system is nearly full. All amounts are in one unit, bytes or inodes.
import type { DiskLimits } from "../config/disk-limits.js";

/** An allocation that would use up the free space within this time is stopped at once. */
const TIME_TO_FULL_MS = 10_000;
/** Allocations count as the cause of a disk's growth if they account for this share of it. */
const SHARE_MIN = 0.5;
/** An allocation with a smaller share of the disk's growth counts as idle. */
const ACTIVE_MIN = 0.05;
/** Allocations are not measured at the same moment, so this share of the largest growth counts as the same. */
const SIMILAR = 0.8;
/** An allocation is seen to append if its open files account for this share of its growth. */
const APPENDED_MIN = 0.5;

/** What one allocation held on the file system at one time. */
export interface UsageSample {
  /** What stopping the allocation frees. */
  readonly ephemeral: number;
  /** Its writable volumes and its sticky disk, which are never deleted. */
  readonly kept: number;
  /** A counter of what its processes have written. Undefined if that is not known. */
  readonly written: number | undefined;
  /** A counter of the growth of the files that its processes have open for writing. */
  readonly appended: number;
  /** What all users of the file system held, apart from the agent's reserve. */
  readonly diskUsed: number;
  readonly available: number;
  /** A counter of what all processes of the machine have written. Undefined if that is not known. */
  readonly machineWritten: number | undefined;
  readonly atMs: number;
}

export type Baseline = Pick<UsageSample, "ephemeral" | "diskUsed">;

export interface AllocationUsage {
  readonly id: string;
  /** The size of its ephemeral disk. */
  readonly requested: number;
  /** From the last time that the disk had room. */
  readonly baseline: Baseline;
  /** The last sample before the disk was nearly full, or before the agent last released a part of its reserve. */
  readonly first: UsageSample;
  readonly previous: UsageSample;
  readonly latest: UsageSample;
}

export interface Eviction {
  readonly usage: AllocationUsage;
  /** `excess`: it holds more than it has requested. `growth`: it keeps adding to the disk. */
  readonly cause: "excess" | "growth";
  readonly amount: number;
}

/**
 * The allocation to stop now. `isFreeing` says that space is being freed, which may be enough for an excess.
 *
 * A sample is always older than `available`, and another program can have taken the space in between. So the free space
 * that the allocation's own sample saw must justify the stop too. If it does not, its next sample decides.
 */
export function chooseEviction(
  usages: readonly AllocationUsage[],
  available: number,
  limits: DiskLimits,
  isFreeing: boolean,
): Eviction | undefined {
  const chooseAt = (free: number): Eviction | undefined => {
    if (free >= limits.minFree) return undefined;
    return (isFreeing ? undefined : largestExcess(usages, free, limits)) ?? fastestGrowth(usages, free, limits);
  };
  const eviction = chooseAt(available);
  if (!eviction) return undefined;
  const confirmed = chooseAt(Math.max(available, eviction.usage.latest.available));
  return confirmed?.usage === eviction.usage ? eviction : undefined;
}

/**
 * Of the allocations that have filled the disk, the one that most exceeds its ephemeral disk, provided that the disk
 * would have room if none of them did. Size alone is no reason: stopping an allocation deletes its files, and does not
 * keep another program from taking that space too.
 */
export function largestExcess(
  usages: readonly AllocationUsage[],
  available: number,
  limits: DiskLimits,
): Eviction | undefined {
  const growing = usages.flatMap((usage) => {
    const { baseline, latest } = usage;
    const amount = excessOf(usage, latest);
    const [growth, diskGrowth] = [amount - excessOf(usage, baseline), latest.diskUsed - baseline.diskUsed];
    const share = growth / diskGrowth;
    return diskGrowth > 0 && share >= ACTIVE_MIN ? [{ usage, amount, growth, share }] : [];
  });
  const sum = (field: "amount" | "growth" | "share"): number => growing.reduce((total, one) => total + one[field], 0);
  const [largest] = growing.sort((a, b) => b.amount - a.amount);
  if (!largest || sum("share") < SHARE_MIN || sum("growth") < limits.critical / 4) return undefined;
  if (available + sum("amount") < limits.recovered) return undefined;
  return { usage: largest.usage, amount: largest.amount, cause: "excess" };
}

/**
 * The allocation that adds most to the disk, when little time or space is left. Stopping it may free nothing, so a slow
 * writer runs for as long as there is space. The size of a volume never counts, only its growth.
 */
export function fastestGrowth(
  usages: readonly AllocationUsage[],
  available: number,
  limits: DiskLimits,
): Eviction | undefined {
  const recent = growthSince(usages, "previous", limits);
  if (recent && recent.perMs * TIME_TO_FULL_MS >= available) return recent.eviction;
  if (available >= limits.critical) return undefined;
  const active = usages.filter((usage) => {
    const { amount, share } = growthOf(usage, usage.previous, limits);
    return amount > 0 && share >= ACTIVE_MIN;
  });
  return growthSince(active, "first", limits)?.eviction;
}

/** Undefined unless allocations have caused most of the disk's growth. */
function growthSince(
  usages: readonly AllocationUsage[],
  start: "first" | "previous",
  limits: DiskLimits,
): { eviction: Eviction; perMs: number } | undefined {
  const growths = usages.map((usage) => growthOf(usage, usage[start], limits)).filter(({ amount }) => amount > 0);
  // Several allocations can mount one volume. First come those whose own files have grown, then those that are known to
  // have written, and last those that may have.
  const proven = growths.filter(({ isProven }) => isProven);
  for (const writers of [proven.filter(({ hasAppended }) => hasAppended), proven, growths]) {
    const sum = (field: "amount" | "share" | "perMs"): number => writers.reduce((total, one) => total + one[field], 0);
    const most = Math.max(...writers.map(({ amount }) => amount));
    // The users of one volume have the same growth. A database overwrites its files, so it has written far more.
    const [largest] = writers
      .filter(({ amount }) => amount >= most * SIMILAR)
      .sort((a, b) => a.surplus - b.surplus || b.amount - a.amount);
    if (!largest || sum("share") < SHARE_MIN || sum("amount") < limits.critical / 4) continue;
    return { eviction: { usage: largest.usage, cause: "growth", amount: largest.amount }, perMs: sum("perMs") };
  }
  return undefined;
}

interface Growth {
  readonly usage: AllocationUsage;
  readonly amount: number;
  /** Its part of the disk's growth in the same time. */
  readonly share: number;
  readonly perMs: number;
  readonly isProven: boolean;
  readonly hasAppended: boolean;
  /** What it has written without growing. */
  readonly surplus: number;
}

function growthOf(usage: AllocationUsage, start: UsageSample, limits: DiskLimits): Growth {
  const { latest } = usage;
  const counted = (latest.written ?? NaN) - (start.written ?? NaN);
  const appended = latest.appended - start.appended;
  const keptGrowth = latest.kept - start.kept;
  // No counter shows a `fallocate`. One that takes the last space of a full disk is put down to the volume's users.
  const byMachine = (latest.machineWritten ?? NaN) - (start.machineWritten ?? NaN);
  const isAllocated = start.available < limits.critical && byMachine < keptGrowth * SHARE_MIN;
  // The counter falls when a task starts again.
  const isProven = isAllocated ? counted > 0 || appended > 0 : counted >= 0;
  // Other programs can write into a volume too.
  const kept = Math.min(keptGrowth, isProven && !isAllocated ? counted : Infinity);
  const diskGrowth = latest.diskUsed - start.diskUsed;
  // Files that were moved here have not made the disk fuller.
  const amount = Math.min(kept + excessOf(usage, latest) - excessOf(usage, start), diskGrowth);
  const share = amount / diskGrowth;
  const surplus = counted > 0 ? Math.max(0, counted - (isAllocated ? 0 : amount)) : 0;
  const hasAppended = appended >= amount * APPENDED_MIN;
  const perMs = amount / Math.max(1, latest.atMs - start.atMs);
  return { usage, amount, share, surplus, perMs, isProven, hasAppended };
}

const excessOf = ({ requested }: AllocationUsage, { ephemeral }: Baseline): number =>
  Math.max(0, ephemeral - requested);

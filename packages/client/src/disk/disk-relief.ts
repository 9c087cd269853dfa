import { type DiskSpace, diskSpace, type DiskUnit } from "@steppe/linux";
import { errorMessage, inBackground } from "@steppe/shared";

import { type DiskLimits, diskLimits, MIB } from "../config/disk-limits.js";
import * as events from "../tasks/task-events.js";
import type { MeasuredDisk } from "./allocation-files.js";
import type { DiskReserve } from "./disk-reserve.js";
import { type Eviction, fastestGrowth, largestExcess } from "./eviction-choice.js";
import { type SurveyOptions, UsageSurvey } from "./usage-survey.js";

/** A nearly full disk that does not change is measured this rarely. */
const REMEASURE_MS = 5 * 60_000;
/** How long the removal of garbage, or of a stopped allocation's files, can delay the next choice. */
const REMOVAL_WAIT_MS = 60_000;
/** A task that takes what the reserve has released shows within this time. */
const RELEASE_INTERVAL_MS = 3000;
const FILL_RETRY_MS = 3_600_000;

export interface ReliefOptions extends SurveyOptions {
  /** The setting `disk_min_free_mb`. */
  readonly minFreeMB: number | undefined;
  /** Removes finished allocations and unused images. */
  readonly collectGarbage: () => Promise<void>;
}

/**
 * Keeps one file system from running out of one unit. From the cheapest step to the most expensive one, it removes
 * garbage, stops the allocation that is the cause, and releases the agent's reserve.
 */
export class DiskRelief {
  readonly disk: MeasuredDisk;
  /** The disk is nearly full, and removing garbage has not changed that. */
  isLow = false;
  readonly #options: ReliefOptions;
  readonly #reserve: DiskReserve | undefined;
  /** Exists while less than twice the limit is free, so that growth is known when the limit is reached. */
  #survey: UsageSurvey | undefined;
  #measured = { used: 0, atMs: 0, wasBelowLimit: false };
  #collectingSinceMs: number | undefined;
  readonly #evictingSinceMs = new Map<string, number>();
  #isDecided = true;
  /** Since the disk last had room, an allocation was stopped whose volumes or sticky disk remain. */
  #hasStoppedWriter = false;
  #releaseAtMs = 0;
  #fillAtMs = 0;

  constructor(options: ReliefOptions, disk: MeasuredDisk, reserve: DiskReserve | undefined) {
    this.#options = options;
    this.disk = disk;
    this.#reserve = reserve;
  }

  /** A node that was nearly full before the agent's restart must not take work meanwhile. */
  async begin(): Promise<void> {
    const { total, available } = await this.#space();
    this.isLow = available < diskLimits(this.disk.unit, total, this.#options.minFreeMB).minFree;
  }

  /** Takes the next step. Returns how much can be used up before the allocations have to be measured. */
  async check(): Promise<number> {
    let space = await this.#space();
    const limits = diskLimits(this.disk.unit, space.total, this.#options.minFreeMB);
    if (limits.minFree === 0) return Infinity;
    if (space.available >= 2 * limits.minFree) this.stop();
    else {
      const survey = (this.#survey ??= this.#beginSurvey());
      if (this.#isMeasurementDue(space, limits)) {
        await this.#measure(survey, space, limits);
        space = await this.#space();
      }
      if (space.available < limits.minFree) await this.#relieve(survey, space, limits);
    }
    if (space.available >= limits.recovered) this.isLow = this.#hasStoppedWriter = false;
    await this.#fillReserve(space, limits);
    return space.available - 2 * limits.minFree;
  }

  stop(): void {
    this.#survey?.stop();
    this.#survey = undefined;
  }

  #beginSurvey(): UsageSurvey {
    this.#measured = { used: -Infinity, atMs: 0, wasBelowLimit: false };
    return new UsageSurvey(this.#options, this.disk, () => this.#reserved);
  }

  /** A measurement is expensive, so the next one waits until an eighth of the free space has been used up. */
  #isMeasurementDue({ used, available }: DiskSpace, { minFree, critical }: DiskLimits): boolean {
    const last = this.#measured;
    last.used = Math.min(last.used, used - this.#reserved);
    if (used - this.#reserved - last.used >= Math.max(available / 8, critical / 4)) return true;
    return available < minFree && (!last.wasBelowLimit || this.#nowMs - last.atMs >= REMEASURE_MS);
  }

  async #measure(survey: UsageSurvey, { used, available }: DiskSpace, { minFree }: DiskLimits): Promise<void> {
    this.#measured = { used: used - this.#reserved, atMs: this.#nowMs, wasBelowLimit: available < minFree };
    this.#isDecided = false;
    if (this.#collectingSinceMs === undefined) {
      this.#collectingSinceMs = this.#nowMs;
      inBackground(this.#options.collectGarbage().finally(() => (this.#collectingSinceMs = undefined)));
    }
    await survey.measure();
  }

  async #relieve(survey: UsageSurvey, { available }: DiskSpace, limits: DiskLimits): Promise<void> {
    const isRecent = (sinceMs = -Infinity): boolean => this.#nowMs - sinceMs < REMOVAL_WAIT_MS;
    const isCollecting = isRecent(this.#collectingSinceMs);
    // A fast task would fill the disk before a large amount of garbage is gone.
    if (isCollecting && available >= limits.minFree / 2) return;
    this.isLow = true;
    const isEvicting = [...this.#evictingSinceMs.values()].some((sinceMs) => isRecent(sinceMs));
    const isCritical = available < limits.critical;
    if (survey.hasNews || !this.#isDecided || isCritical) {
      const usages = survey.usages();
      // The space that is being freed may be enough.
      const isFreeing = isEvicting || isCollecting;
      const excess = isFreeing ? undefined : largestExcess(usages, available, limits, this.#hasStoppedWriter);
      const eviction = excess ?? fastestGrowth(usages, available, limits);
      this.#isDecided = !isFreeing;
      if (eviction) return this.#evict(eviction, available, survey);
    }
    if (isCritical && !isEvicting) await this.#releaseReserve(survey);
  }

  #evict(eviction: Eviction, available: number, survey: UsageSurvey): void {
    const { allocations, logger } = this.#options;
    const { id } = eviction.usage;
    const runner = [...allocations()].find((one) => one.id === id);
    if (!runner) return;
    const reason = describeEviction(eviction, this.disk, available);
    logger.error("stopping an allocation that fills the disk", {
      allocation: id,
      job: runner.allocation.JobID,
      reason,
    });
    this.#hasStoppedWriter ||= leavesItsGrowth(eviction);
    // What the other allocations have added meanwhile must not be compared with the space that is left now.
    survey.restart();
    this.#evictingSinceMs.set(id, this.#nowMs);
    const stopped = runner.evict(events.evicted(reason, runner.allocation.AllocatedResources.Shared.DiskMB));
    inBackground(
      survey.exclude(id, stopped).then(() => {
        this.#evictingSinceMs.delete(id);
        this.#measured.wasBelowLimit = false;
      }),
    );
  }

  async #releaseReserve(survey: UsageSurvey): Promise<void> {
    const { unit, directory } = this.disk;
    const reserve = this.#reserve;
    if (!reserve || reserve.held[unit] === 0 || this.#nowMs < this.#releaseAtMs) return;
    // The second half is kept until it is known that no task would take it.
    if (!survey.isComplete && reserve.held[unit] < reserve.size[unit]) return;
    this.#releaseAtMs = this.#nowMs + RELEASE_INTERVAL_MS;
    survey.restart();
    await reserve.releaseHalf(unit);
    const left = amountText(reserve.held[unit], unit);
    this.#options.logger.error("the disk is full: the agent uses its reserve. Free some space", { directory, left });
  }

  async #fillReserve({ available }: DiskSpace, { minFree }: DiskLimits): Promise<void> {
    const { unit, directory } = this.disk;
    const reserve = this.#reserve;
    const missing = reserve ? reserve.size[unit] - reserve.held[unit] : 0;
    if (!reserve || missing <= 0 || available - missing < minFree / 2 || this.#nowMs < this.#fillAtMs) return;
    await reserve
      .fill(unit)
      .catch((error: unknown) =>
        this.#options.logger.warn("cannot reserve disk space for the agent", { directory, error: errorMessage(error) }),
      );
    // Some file systems allocate nothing in advance.
    if (reserve.held[unit] < reserve.size[unit]) this.#fillAtMs = this.#nowMs + FILL_RETRY_MS;
  }

  async #space(): Promise<DiskSpace> {
    return (await diskSpace(this.disk.directory))[this.disk.unit];
  }

  get #reserved(): number {
    return this.#reserve?.held[this.disk.unit] ?? 0;
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

const leavesItsGrowth = ({ usage, cause }: Eviction): boolean =>
  cause === "growth" && usage.latest.kept > usage.first.kept;

function describeEviction(eviction: Eviction, { unit }: MeasuredDisk, available: number): string {
  const { usage, amount } = eviction;
  const text = (value: number): string => amountText(value, unit);
  const start = `Stopped because the node's disk had only ${text(available)} free`;
  const used = `${text(usage.latest.ephemeral)}, and its ephemeral_disk allows ${text(usage.requested)}`;
  if (!leavesItsGrowth(eviction))
    return `${start}. The allocation used ${used}. These files are deleted, except for the end of its logs`;
  const kept = `Its volumes or its sticky disk hold ${text(usage.latest.kept)}`;
  const fate = "These files stay, and the job waits until this node has room";
  return `${start}. The allocation was filling it, and had just added ${text(amount)}. ${kept}. ${fate}`;
}

const amountText = (amount: number, unit: DiskUnit): string =>
  unit === "bytes" ? `${Math.round(amount / MIB)} MB` : `${amount} inodes`;

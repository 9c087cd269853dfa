import { type DiskSpace, diskSpace } from "@steppe/linux";
import { errorMessage, inBackground } from "@steppe/shared";

import { type DiskLimits, diskLimits } from "../config/disk-limits.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import * as events from "../tasks/task-events.js";
import type { MeasuredDisk } from "./allocation-files.js";
import type { DiskReserve } from "./disk-reserve.js";
import { chooseEviction, type Eviction } from "./eviction-choice.js";
import { amountText, describeEviction } from "./eviction-reason.js";
import type { UsageBaselines } from "./usage-baselines.js";
import { type SurveyOptions, UsageSurvey } from "./usage-survey.js";

/** A nearly full disk that does not change is measured this rarely. */
const REMEASURE_MS = 5 * 60_000;
/** Near the limit, a small change is measured after this time, so that it is not blamed for another program's. */
const SETTLE_MS = 30_000;
/** How long the removal of garbage, or of a stopped allocation's files, can delay the next choice. */
const REMOVAL_WAIT_MS = 60_000;
/** A task that takes what the reserve has released shows within this time. */
const RELEASE_INTERVAL_MS = 3000;
const FILL_RETRY_MS = 3_600_000;

export interface ReliefOptions extends SurveyOptions {
  /** Removes finished allocations and unused images. */
  readonly collectGarbage: () => Promise<void>;
}

/**
 * Keeps one file system from running out of one unit. From the cheapest step to the most expensive one, it removes
 * garbage, stops the allocation that is the cause, and releases the agent's reserve. If writes already fail, it begins
 * with a part of the reserve.
 */
export class DiskRelief {
  readonly disk: MeasuredDisk;
  /** The disk is nearly full, and removing garbage has not changed that. */
  isLow = false;
  readonly #options: ReliefOptions;
  readonly #reserve: DiskReserve | undefined;
  readonly #baselines: UsageBaselines;
  readonly #survey: UsageSurvey;
  /** `available` is set to Infinity to get the next measurement of a nearly full disk at once. */
  #measured: { used: number; available: number; atMs: number };
  #collectingSinceMs: number | undefined;
  readonly #evictingSinceMs = new Map<AllocationRunner, number>();
  #isDecided = true;
  #isStepping = false;
  /** A part of the reserve was released since the free space fell below `critical`. */
  #hasReleased = false;
  #releaseAtMs = 0;
  #fillAtMs = 0;

  constructor(options: ReliefOptions, disk: MeasuredDisk, baselines: UsageBaselines, reserve?: DiskReserve) {
    this.#options = options;
    this.disk = disk;
    this.#reserve = reserve;
    this.#baselines = baselines;
    this.#survey = new UsageSurvey(options, disk, baselines, () => this.#reserved);
    this.#measured = { used: baselines.diskUsed ?? -Infinity, available: Infinity, atMs: this.#nowMs };
  }

  /** A node that was nearly full before the agent's restart must not take work meanwhile. */
  async begin(): Promise<void> {
    const { total, available } = await this.#space();
    this.isLow = available < diskLimits(this.disk.unit, total, this.#options.minFreeMB).minFree;
  }

  /** Takes the next step, unless one is under way. Calls may overlap, so that no step delays the first release. */
  async check(space: DiskSpace): Promise<void> {
    const limits = diskLimits(this.disk.unit, space.total, this.#options.minFreeMB);
    if (limits.minFree === 0) return;
    if (space.available >= limits.critical) this.#hasReleased = false;
    else if (space.available < limits.critical / 4 && !this.#hasReleased) await this.#release();
    if (this.#isStepping) return;
    this.#isStepping = true;
    await this.#step(space, limits).finally(() => (this.#isStepping = false));
  }

  stop(): void {
    this.#survey.stop();
  }

  async #step(space: DiskSpace, limits: DiskLimits): Promise<void> {
    if (this.#isMeasurementDue(space, limits)) {
      await this.#measure(space, limits);
      space = await this.#space();
    }
    if (this.#survey.isStopped) return;
    if (space.available < limits.minFree) await this.#relieve(space, limits);
    if (space.available >= limits.recovered) this.isLow = false;
    await this.#fillReserve(space, limits);
  }

  /** A measurement is expensive, so the next one waits until the free space changes by an eighth or passes a limit. */
  #isMeasurementDue(space: DiskSpace, { minFree, critical }: DiskLimits): boolean {
    const [last, used, { available }] = [this.#measured, space.used - this.#reserved, space];
    const ageMs = this.#nowMs - last.atMs;
    last.used = Math.min(last.used, used);
    const isSettling = available < 2 * minFree && ageMs >= SETTLE_MS;
    const step = isSettling ? critical / 4 : Math.max(available / 8, critical / 4);
    if (used - last.used >= step) return true;
    if (available >= minFree) return (this.#baselines.diskUsed ?? 0) - used >= step;
    const hasPassedLimit = last.available >= (available < critical ? critical : minFree);
    return hasPassedLimit || ageMs >= REMEASURE_MS;
  }

  async #measure(space: DiskSpace, { minFree }: DiskLimits): Promise<void> {
    const { used, available } = space;
    this.#measured = { used: used - this.#reserved, available, atMs: this.#nowMs };
    this.#isDecided = false;
    if (available < 2 * minFree && this.#collectingSinceMs === undefined) {
      this.#collectingSinceMs = this.#nowMs;
      inBackground(this.#options.collectGarbage().finally(() => (this.#collectingSinceMs = undefined)));
    }
    await this.#survey.measure(space);
  }

  async #relieve({ available }: DiskSpace, limits: DiskLimits): Promise<void> {
    const survey = this.#survey;
    const isRecent = (sinceMs = -Infinity): boolean => this.#nowMs - sinceMs < REMOVAL_WAIT_MS;
    const isCollecting = isRecent(this.#collectingSinceMs);
    // A fast task would fill the disk before a large amount of garbage is gone.
    if (isCollecting && available >= limits.minFree / 2) return;
    this.isLow = true;
    const evicting = [...this.#evictingSinceMs].flatMap(([runner, sinceMs]) => (isRecent(sinceMs) ? [runner] : []));
    const isCritical = available < limits.critical;
    if (survey.hasNews || !this.#isDecided || isCritical) {
      const isFreeing = evicting.length > 0 || isCollecting;
      const eviction = chooseEviction(survey.usages(), available, limits, isFreeing);
      this.#isDecided = !isFreeing;
      if (eviction) return this.#evict(eviction, available, limits);
    }
    // A task that still runs would take what is released.
    const isWriting = evicting.some(({ tasks }) => [...tasks.values()].some(({ handle }) => handle));
    if (!isCritical || isWriting || !this.#mayRelease()) return;
    survey.restart();
    await this.#release();
  }

  #evict(eviction: Eviction, available: number, limits: DiskLimits): void {
    const { allocations, logger } = this.#options;
    const { id } = eviction.usage;
    const runner = [...allocations()].find((one) => one.id === id);
    if (!runner) return;
    const reason = describeEviction(eviction, runner, this.disk.unit, available, limits);
    logger.error("stopping an allocation that fills the disk", {
      allocation: id,
      job: runner.allocation.JobID,
      reason,
    });
    // What the other allocations have added meanwhile must not be compared with the space that is left now.
    this.#survey.restart();
    this.#evictingSinceMs.set(runner, this.#nowMs);
    this.#releaseAtMs = 0;
    const stopped = runner.evict(events.evicted(reason, runner.allocation.AllocatedResources.Shared.DiskMB));
    inBackground(
      this.#survey.exclude(id, stopped).then(() => {
        this.#evictingSinceMs.delete(runner);
        this.#measured.available = Infinity;
      }),
    );
  }

  /** The second half goes slowly, and only when it is known that no task would take it. */
  #mayRelease(): boolean {
    if (this.#reserved > (this.#reserve?.size[this.disk.unit] ?? 0) / 2) return true;
    return this.#reserved > 0 && this.#survey.isComplete && this.#nowMs >= this.#releaseAtMs;
  }

  async #release(): Promise<void> {
    const { unit, directory } = this.disk;
    if (!this.#reserve || this.#reserved === 0) return;
    this.#hasReleased = true;
    this.#releaseAtMs = this.#nowMs + RELEASE_INTERVAL_MS;
    await this.#reserve.releasePart(unit);
    // The next measurement shows who takes it.
    this.#measured.available = Infinity;
    const left = amountText(this.#reserved, unit);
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

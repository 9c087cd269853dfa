import { setMaxListeners } from "node:events";
import { isDeepStrictEqual } from "node:util";

import { diskSpace, type DiskSpace, isWithin, machineWrittenBytes, ProcessTable, readMountTable } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, pause, Semaphore } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import { diskLimits, MIB } from "../config/disk-limits.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import { type AllocationFiles, type MachineView, measureAllocation, type MeasuredDisk } from "./allocation-files.js";
import type { AllocationUsage, UsageSample } from "./eviction-choice.js";
import { FileGrowth } from "./file-growth.js";
import type { UsageBaselines } from "./usage-baselines.js";

const WALKS_AT_ONCE = 8;
/** How long a round waits for slow walks. Their results count when they arrive. */
const ROUND_MS = 1000;
const RECOVERY_WAIT_MS = 10_000;

export interface SurveyOptions {
  /** The setting `disk_min_free_mb`. */
  readonly minFreeMB: number | undefined;
  readonly allocations: () => Iterable<AllocationRunner>;
  readonly node: () => Node;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Measures the running allocations on a file system, and keeps the samples that show growth. */
export class UsageSurvey {
  /** A sample has arrived since `usages` was last called. */
  hasNews = false;
  readonly #options: SurveyOptions;
  readonly #disk: MeasuredDisk;
  readonly #reserved: () => number;
  readonly #baselines: UsageBaselines;
  readonly #usages = new Map<string, AllocationUsage & Pick<AllocationFiles, "keptPaths">>();
  /** The volumes of allocations that are being stopped, by allocation. */
  readonly #unsettled = new Map<string, readonly string[]>();
  readonly #growths = new WeakMap<AllocationRunner, FileGrowth>();
  readonly #measuring = new Set<string>();
  readonly #walks = new Semaphore(WALKS_AT_ONCE);
  readonly #stop = new AbortController();

  /** `reserved` is what the agent's reserve holds on this file system. */
  constructor(options: SurveyOptions, disk: MeasuredDisk, baselines: UsageBaselines, reserved: () => number) {
    this.#options = options;
    this.#disk = disk;
    this.#baselines = baselines;
    this.#reserved = reserved;
    // The measurement of each allocation listens.
    setMaxListeners(0, this.#stop.signal);
  }

  get isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  get isComplete(): boolean {
    return this.#measuring.size === 0;
  }

  /** The allocations that can still be stopped. */
  usages(): AllocationUsage[] {
    this.hasNews = false;
    this.#dropEnded();
    const unsettled = [...this.#unsettled.values()].flat();
    return [...this.#usages.values()].filter(({ keptPaths }) => !overlap(keptPaths, unsettled));
  }

  /** Until `stopped` resolves, the allocation still writes. That must not count for other users of its volumes. */
  async exclude(id: string, stopped: Promise<void>): Promise<void> {
    const paths = this.#usages.get(id)?.keptPaths ?? [];
    this.#unsettled.set(id, paths);
    await stopped;
    this.#unsettled.delete(id);
    for (const [other, { keptPaths }] of this.#usages) if (overlap(keptPaths, paths)) this.#usages.delete(other);
  }

  /** Counts growth from the latest samples on. */
  restart(): void {
    for (const [id, usage] of this.#usages)
      this.#usages.set(id, { ...usage, first: usage.latest, previous: usage.latest });
  }

  /** Takes a sample of each allocation whose last one is complete. `space` is the present state of the disk. */
  async measure(space: DiskSpace): Promise<void> {
    const { node, clock } = this.#options;
    const baselines = this.#baselines;
    const isRenewed = this.#hasRoom(space) || baselines.diskUsed === undefined;
    const running = this.#dropEnded();
    if (isRenewed) baselines.renew([...running], space.used - this.#reserved());
    const runners = this.#running().filter(({ id }) => !this.#measuring.has(id));
    if (runners.length > 0) {
      const [mounts, processes] = await Promise.all([readMountTable(), ProcessTable.read()]);
      const samples = Promise.all(runners.map((runner) => this.#sample(runner, { node: node(), mounts, processes })));
      await pause(clock, ROUND_MS, this.#stop.signal, samples.then());
    }
    // The disk may be full by now. The earlier file is still true.
    if (isRenewed) await baselines.save().catch(() => undefined);
  }

  stop(): void {
    this.#stop.abort();
  }

  #hasRoom({ total, available }: DiskSpace): boolean {
    return available >= diskLimits(this.#disk.unit, total, this.#options.minFreeMB).minFree;
  }

  /** Returns the IDs of the running allocations. */
  #dropEnded(): Set<string> {
    const running = new Set(this.#running().map(({ id }) => id));
    for (const id of this.#usages.keys()) if (!running.has(id)) this.#usages.delete(id);
    return running;
  }

  /** Those that have grown most come first, so that a fast writer is not measured after hundreds of others. */
  #running(): AllocationRunner[] {
    const growth = ({ id }: AllocationRunner): number => {
      const { latest, previous } = this.#usages.get(id) ?? {};
      return latest && previous ? latest.ephemeral + latest.kept - previous.ephemeral - previous.kept : 0;
    };
    const running = [...this.#options.allocations()].filter((runner) => !runner.terminal && !runner.evicted);
    return running.sort((a, b) => growth(b) - growth(a));
  }

  async #sample(runner: AllocationRunner, view: MachineView): Promise<void> {
    const { clock, logger } = this.#options;
    const { directory, unit } = this.#disk;
    const { signal } = this.#stop;
    this.#measuring.add(runner.id);
    try {
      // Right after the agent's start, the driver has not yet found the task's container.
      await pause(clock, RECOVERY_WAIT_MS, signal, runner.recovered);
      const { keptPaths, openFiles, ...amounts } = await this.#walks.run(
        () => measureAllocation(runner, this.#disk, view, signal),
        signal,
      );
      const [space, machineWritten] = await Promise.all([
        diskSpace(directory),
        unit === "bytes" ? machineWrittenBytes() : undefined,
      ]);
      const growth = this.#growths.get(runner) ?? new FileGrowth();
      this.#growths.set(runner, growth);
      const latest: UsageSample = {
        ...amounts,
        appended: growth.add(openFiles, clock.nowMs()),
        diskUsed: space[unit].used - this.#reserved(),
        available: space[unit].available,
        machineWritten,
        atMs: clock.monotonicMs(),
      };
      const known = this.#usages.get(runner.id);
      // A volume that a task has mounted since the last sample has not grown by its size.
      const { first = latest, latest: previous = latest } =
        known && isDeepStrictEqual(known.keptPaths, keptPaths) ? known : {};
      const requested = requestedAmount(runner, space[unit], space.bytes);
      const hadRoom = ({ available }: UsageSample): boolean => this.#hasRoom({ ...space[unit], available });
      const baseline = this.#baselines.add(runner.id, latest, hadRoom(latest));
      const samples = { baseline, first: hadRoom(previous) ? previous : first, previous, latest };
      this.#usages.set(runner.id, { id: runner.id, requested, ...samples, keptPaths });
      this.hasNews = true;
    } catch (error) {
      this.#usages.delete(runner.id);
      if (!signal.aborted)
        logger.warn("cannot measure an allocation's files", { allocation: runner.id, error: errorMessage(error) });
    } finally {
      this.#measuring.delete(runner.id);
    }
  }
}

const overlap = (some: readonly string[], others: readonly string[]): boolean =>
  some.some((one) => others.some((other) => isWithin(one, other) || isWithin(other, one)));

/** No job requests inodes, so an allocation is entitled to the same share of them as of the bytes. */
const requestedAmount = ({ allocation }: AllocationRunner, space: DiskSpace, bytes: DiskSpace): number =>
  Math.round(allocation.AllocatedResources.Shared.DiskMB * MIB * (space.total / bytes.total));

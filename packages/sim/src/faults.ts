import type { Random } from "@steppe/shared";

import type { SimulationOptions } from "./options.js";

/**
 * Random faults for single messages and writes. `quiet` turns them off at the end of a run, so that the cluster can
 * recover.
 */
export class Faults {
  readonly options: SimulationOptions;
  quiet = false;

  constructor(options: SimulationOptions) {
    this.options = options;
  }

  /** True with this probability. It always draws a number, so that later draws do not depend on `percent`. */
  chance(random: Random, percent: number): boolean {
    return random.next() * 100 < percent && !this.quiet;
  }

  /** A message's network latency. */
  messageDelayMs(random: Random): number {
    const { networkDelayMs, reorderPercent, reorderMs } = this.options;
    const late = this.chance(random, reorderPercent) ? random.next() * reorderMs : 0;
    return late + exponential(random, networkDelayMs);
  }

  writeDelayMs(random: Random, sync: boolean): number {
    const { writeMs, slowSyncPercent, slowSyncMs } = this.options;
    const slow = this.chance(random, slowSyncPercent) ? random.next() * slowSyncMs : 0;
    return sync ? slow + exponential(random, writeMs) : exponential(random, writeMs / 10);
  }

  failsWrite(random: Random): boolean {
    return this.chance(random, this.options.failedWritePercent);
  }
}

/** An exponentially distributed delay: the time between independent events. */
export function exponential(random: Random, mean: number): number {
  return -Math.log(1 - random.next()) * mean;
}

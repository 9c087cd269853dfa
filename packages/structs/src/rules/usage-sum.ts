// Apart from the schemas, so that the web interface can import it without them.
import { NS_PER_MS } from "@steppe/shared/clock";

import type { UsageHistory } from "../objects/allocations/usage-history.js";

/** Nodes sample usage once a minute and keep 12 hours, so that the night's samples are still there in the morning. */
export const USAGE_SLOT_MS = 60_000;
export const USAGE_SLOTS = 720;

/** Adds up histories until `nowMs`. Samples outside that window, as from a node with a wrong clock, are ignored. */
export function sumUsageHistories(histories: readonly UsageHistory[], nowMs: number): UsageHistory {
  const last = Math.floor(nowMs / USAGE_SLOT_MS);
  const starts = histories.map(({ Start }) => Math.round(Start / NS_PER_MS / USAGE_SLOT_MS));
  const earliest = starts.reduce((first, start) => Math.min(first, start), last);
  const first = Math.max(earliest, last - USAGE_SLOTS + 1);
  const sum = (name: "CPU" | "Memory"): (number | null)[] => {
    const sums = new Array<number | null>(last - first + 1).fill(null);
    for (const [at, history] of histories.entries()) {
      const values = history[name] ?? [];
      const offset = (starts[at] ?? first) - first;
      for (let slot = Math.max(0, offset); slot < sums.length && slot - offset <= values.length; slot++) {
        // Nodes do not sample at the same moment, so a missing sample falls back to the previous one.
        const value = values[slot - offset] ?? values[slot - offset - 1] ?? null;
        if (value !== null) sums[slot] = (sums[slot] ?? 0) + value;
      }
    }
    return sums;
  };
  const interval = USAGE_SLOT_MS * NS_PER_MS;
  return { Start: first * interval, Interval: interval, CPU: sum("CPU"), Memory: sum("Memory") };
}

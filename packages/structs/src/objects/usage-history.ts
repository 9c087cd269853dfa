import type { Static } from "@sinclair/typebox";

import { duration, float, list, map, nanos, ptr, struct, uint } from "../schema/builders.js";

/** How often nodes look, and how many values they keep: what happened at night is still there in the morning. */
export const USAGE_SLOT_MS = 60_000;
export const USAGE_SLOTS = 720;

const history = {
  /** Of the first value. */
  Start: nanos(),
  Interval: duration(),
  /** MHz and bytes; null where nothing was measured. */
  CPU: list(ptr(float())),
  Memory: list(ptr(float())),
};

/** What was used in the last hours. Steppe's own. */
export const UsageHistorySchema = struct("UsageHistory", history);
export interface UsageHistory extends Static<typeof UsageHistorySchema> {}

export const AllocUsageHistorySchema = struct("AllocUsageHistory", { ...history, Tasks: map(UsageHistorySchema) });
export interface AllocUsageHistory extends Static<typeof AllocUsageHistorySchema> {}

/** Of all nodes together: how many have told theirs, and how many that should run have not. */
export const ClusterUsageHistorySchema = struct("ClusterUsageHistory", { ...history, Nodes: uint(), Silent: uint() });
export interface ClusterUsageHistory extends Static<typeof ClusterUsageHistorySchema> {}

/** What several have used together, up to `nowMs`. What a wrong clock has put elsewhere is left out. */
export function sumUsageHistories(histories: readonly UsageHistory[], nowMs: number): UsageHistory {
  const last = Math.floor(nowMs / USAGE_SLOT_MS);
  const starts = histories.map(({ Start }) => Math.round(Start / 1e6 / USAGE_SLOT_MS));
  const earliest = starts.reduce((first, start) => Math.min(first, start), last);
  const first = Math.max(earliest, last - USAGE_SLOTS + 1);
  const sum = (name: "CPU" | "Memory"): (number | null)[] => {
    const sums = new Array<number | null>(last - first + 1).fill(null);
    for (const [at, history] of histories.entries()) {
      const values = history[name] ?? [];
      const offset = (starts[at] ?? first) - first;
      for (let slot = Math.max(0, offset); slot < sums.length && slot - offset <= values.length; slot++) {
        // Not all look at the same moment: a value counts until the next one is due.
        const value = values[slot - offset] ?? values[slot - offset - 1] ?? null;
        if (value !== null) sums[slot] = (sums[slot] ?? 0) + value;
      }
    }
    return sums;
  };
  const interval = USAGE_SLOT_MS * 1e6;
  return { Start: first * interval, Interval: interval, CPU: sum("CPU"), Memory: sum("Memory") };
}

import type { Static } from "@sinclair/typebox";

import { duration, float, list, map, nanos, ptr, struct, uint } from "../../schema/builders.js";

const history = {
  /** The time of the first sample. */
  Start: nanos(),
  Interval: duration(),
  /** MHz and bytes; null where nothing was measured. */
  CPU: list(ptr(float())),
  Memory: list(ptr(float())),
};

/** Resource usage over the last hours. A Steppe extension. */
export const UsageHistorySchema = struct("UsageHistory", history);
export interface UsageHistory extends Static<typeof UsageHistorySchema> {}

export const AllocUsageHistorySchema = struct("AllocUsageHistory", { ...history, Tasks: map(UsageHistorySchema) });
export interface AllocUsageHistory extends Static<typeof AllocUsageHistorySchema> {}

/** The total over all nodes. `Nodes` counts those that responded, and `Silent` those that should have but did not. */
export const ClusterUsageHistorySchema = struct("ClusterUsageHistory", { ...history, Nodes: uint(), Silent: uint() });
export interface ClusterUsageHistory extends Static<typeof ClusterUsageHistorySchema> {}

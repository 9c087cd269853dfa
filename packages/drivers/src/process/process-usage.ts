import { type CgroupUsage, ProcessTable } from "@steppe/linux";

import type { TaskUsage } from "../contract/driver.js";

/** Usage requests for many tasks within this time share one scan of /proc. */
const TABLE_AGE_MS = 100;
let shared: { readonly table: Promise<ProcessTable>; readonly atMs: number } | undefined;

/**
 * The total usage of a process and its descendants. What their cgroup was `charged` takes precedence, because a sum
 * counts shared pages once for each process, and misses the time of processes that have exited.
 */
export async function processUsage(root: number, charged?: CgroupUsage): Promise<TaskUsage | undefined> {
  const nowMs = performance.now();
  if (!shared || nowMs - shared.atMs > TABLE_AGE_MS) shared = { table: ProcessTable.read(), atMs: nowMs };
  const pids = await (await shared.table).usageOf(root);
  const all = Object.values(pids);
  if (all.length === 0) return undefined;
  const sum = (field: "userSeconds" | "systemSeconds" | "residentBytes" | "swapBytes"): number =>
    all.reduce((total, usage) => total + usage[field], 0);
  const measured = ["RSS", "Swap"];
  if (charged?.memory) measured.push("Cache", "Mapped File");
  if (charged?.memory?.usageBytes) measured.push("Usage");
  if (charged?.memory?.maxUsageBytes) measured.push("Max Usage");
  return {
    cpu: {
      userSeconds: sum("userSeconds"),
      systemSeconds: sum("systemSeconds"),
      throttledPeriods: 0,
      throttledNs: 0,
      ...charged?.cpu,
    },
    memory: charged?.memory ?? {
      rssBytes: sum("residentBytes"),
      cacheBytes: 0,
      swapBytes: sum("swapBytes"),
      mappedFileBytes: 0,
      usageBytes: 0,
      maxUsageBytes: 0,
    },
    measured: { cpu: ["System Mode", "User Mode", "Percent"], memory: measured },
    pids,
  };
}

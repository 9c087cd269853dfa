import { ProcessTable } from "@steppe/linux";

import type { TaskUsage } from "../contract/driver.js";

/** Usage requests for many tasks within this time share one scan of /proc. */
const TABLE_AGE_MS = 100;
let shared: { readonly table: Promise<ProcessTable>; readonly atMs: number } | undefined;

/** The total usage of a process and its descendants. */
export async function processUsage(root: number): Promise<TaskUsage | undefined> {
  const nowMs = performance.now();
  if (!shared || nowMs - shared.atMs > TABLE_AGE_MS) shared = { table: ProcessTable.read(), atMs: nowMs };
  const pids = await (await shared.table).usageOf(root);
  const all = Object.values(pids);
  if (all.length === 0) return undefined;
  const sum = (field: "userSeconds" | "systemSeconds" | "residentBytes" | "swapBytes"): number =>
    all.reduce((total, usage) => total + usage[field], 0);
  return {
    cpu: {
      userSeconds: sum("userSeconds"),
      systemSeconds: sum("systemSeconds"),
      throttledPeriods: 0,
      throttledNs: 0,
    },
    memory: {
      rssBytes: sum("residentBytes"),
      cacheBytes: 0,
      swapBytes: sum("swapBytes"),
      mappedFileBytes: 0,
      usageBytes: 0,
      maxUsageBytes: 0,
    },
    measured: { cpu: ["System Mode", "User Mode", "Percent"], memory: ["RSS", "Swap"] },
    pids,
  };
}

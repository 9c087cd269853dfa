import { ProcessTable } from "@steppe/linux";

import type { TaskUsage } from "../contract/driver.js";

/** Questions about many tasks in the same breath share one look at the processes. */
const TABLE_AGE_MS = 100;
let shared: { readonly table: Promise<ProcessTable>; readonly atMs: number } | undefined;

/** What a process and everything that it has started use. */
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

import { readFile } from "node:fs/promises";
import * as path from "node:path";

/** What the kernel has charged to a cgroup. A part is undefined if the cgroup lacks its controller. */
export interface CgroupUsage {
  /** Includes the processes that have exited. */
  readonly cpu: { readonly userSeconds: number; readonly systemSeconds: number } | undefined;
  readonly memory: CgroupMemory | undefined;
}

interface CgroupMemory {
  /** Includes shared memory, such as a database's buffers. The kernel lists that as cache, but cannot drop it. */
  readonly rssBytes: number;
  readonly cacheBytes: number;
  readonly swapBytes: number;
  readonly mappedFileBytes: number;
  /** What the limit applies to. */
  readonly usageBytes: number;
  readonly maxUsageBytes: number;
}

const TICKS_PER_SECOND = 100;

const read = (group: string, file: string): Promise<string> => readFile(path.join(group, file), "utf8").catch(() => "");

/** Reads a file with a name and a number on each line. */
async function readFields(group: string, file: string): Promise<((name: string) => number) | undefined> {
  const text = await read(group, file);
  return text === "" ? undefined : (name) => Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1] ?? 0);
}

export async function usageInV2(group: string): Promise<CgroupUsage> {
  const [cpu, memory] = await Promise.all([readFields(group, "cpu.stat"), readFields(group, "memory.stat")]);
  return {
    cpu: cpu && { userSeconds: cpu("user_usec") / 1e6, systemSeconds: cpu("system_usec") / 1e6 },
    memory: memory && {
      rssBytes: memory("anon") + memory("shmem"),
      cacheBytes: Math.max(0, memory("file") - memory("shmem")),
      swapBytes: Number(await read(group, "memory.swap.current")),
      mappedFileBytes: memory("file_mapped"),
      usageBytes: Number(await read(group, "memory.current")),
      maxUsageBytes: Number(await read(group, "memory.peak")),
    },
  };
}

export async function usageInV1({ cpuacct, memory: group }: { cpuacct: string; memory: string }): Promise<CgroupUsage> {
  const [cpu, memory] = await Promise.all([readFields(cpuacct, "cpuacct.stat"), readFields(group, "memory.stat")]);
  return {
    cpu: cpu && { userSeconds: cpu("user") / TICKS_PER_SECOND, systemSeconds: cpu("system") / TICKS_PER_SECOND },
    memory: memory && {
      rssBytes: memory("total_rss") + memory("total_shmem"),
      cacheBytes: Math.max(0, memory("total_cache") - memory("total_shmem")),
      swapBytes: memory("total_swap"),
      mappedFileBytes: memory("total_mapped_file"),
      usageBytes: Number(await read(group, "memory.usage_in_bytes")),
      maxUsageBytes: Number(await read(group, "memory.max_usage_in_bytes")),
    },
  };
}

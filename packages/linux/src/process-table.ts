import { readdir, readFile } from "node:fs/promises";

import { appendTo } from "@steppe/shared";

import { type ProcessStat, readProcessStat } from "./process-stat.js";

/** The resource usage of one process. */
export interface ProcessUsage {
  readonly userSeconds: number;
  readonly systemSeconds: number;
  readonly residentBytes: number;
  readonly swapBytes: number;
}

/** The kernel's clock ticks: 100 a second on every Linux that Node runs on. */
const TICKS_PER_SECOND = 100;
const READS_AT_ONCE = 64;

/** A snapshot of all processes, indexed by parent and session, for finding those that belong to a task. */
export class ProcessTable {
  readonly #children = new Map<number, number[]>();
  readonly #sessions = new Map<number, number[]>();
  readonly #stats = new Map<number, ProcessStat>();

  private constructor() {
    // Use `read`.
  }

  /** Reads every process in /proc. */
  static async read(): Promise<ProcessTable> {
    const table = new ProcessTable();
    const pids = await listPids();
    for (let from = 0; from < pids.length; from += READS_AT_ONCE)
      await Promise.all(pids.slice(from, from + READS_AT_ONCE).map((pid) => table.#add(pid)));
    return table;
  }

  /** All descendants of a process, excluding the process itself. */
  descendantsOf(root: number): ProcessStat[] {
    return this.#tree([...(this.#children.get(root) ?? [])]);
  }

  /** Usage by PID of a process, its descendants, and the members of its session, which include orphaned children. */
  async usageOf(root: number): Promise<Record<string, ProcessUsage>> {
    const usages: Record<string, ProcessUsage> = {};
    for (const { pid, userTicks, systemTicks } of this.#tree([root, ...(this.#sessions.get(root) ?? [])])) {
      const times = { userSeconds: userTicks / TICKS_PER_SECOND, systemSeconds: systemTicks / TICKS_PER_SECOND };
      usages[String(pid)] = { ...times, ...(await memoryOf(pid)) };
    }
    return usages;
  }

  /** These processes and their descendants, without duplicates, sorted by PID. */
  #tree(stack: number[]): ProcessStat[] {
    const found = new Map<number, ProcessStat>();
    for (let pid = stack.pop(); pid !== undefined; pid = stack.pop()) {
      const stat = this.#stats.get(pid);
      if (found.has(pid) || !stat) continue;
      found.set(pid, stat);
      stack.push(...(this.#children.get(pid) ?? []));
    }
    return [...found.values()].sort((a, b) => a.pid - b.pid);
  }

  async #add(pid: number): Promise<void> {
    // A process that has exited meanwhile is skipped.
    const stat = await readProcessStat(pid).catch(() => undefined);
    if (!stat || stat.state === "Z") return;
    appendTo(this.#children, stat.parent, pid);
    appendTo(this.#sessions, stat.session, pid);
    this.#stats.set(pid, stat);
  }
}

/** The PIDs of all running processes. */
export async function listPids(): Promise<number[]> {
  const names = await readdir("/proc").catch(() => []);
  return names.filter((name) => /^\d+$/.test(name)).map(Number);
}

/**
 * The children of a process's first `threadsMax` threads, the oldest first. Unlike `ProcessTable`, this reads no other
 * process, and includes the children that have exited and are not reaped yet.
 */
export async function childrenOf(pid: number, threadsMax: number = Infinity): Promise<number[]> {
  const threads = (await readdir(`/proc/${pid}/task`).catch(() => [])).slice(0, threadsMax);
  const lists = await Promise.all(
    threads.map((thread) => readFile(`/proc/${pid}/task/${thread}/children`, "utf8").catch(() => "")),
  );
  return (lists.join(" ").match(/\d+/g) ?? []).map(Number);
}

/** Reads `status`, which is in kilobytes. `stat` and `statm` count pages, whose size differs between machines. */
async function memoryOf(pid: number): Promise<Pick<ProcessUsage, "residentBytes" | "swapBytes">> {
  const text = await readFile(`/proc/${pid}/status`, "utf8").catch(() => "");
  const bytes = (field: string): number =>
    Number(new RegExp(`^${field}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? 0) * 1024;
  return { residentBytes: bytes("VmRSS"), swapBytes: bytes("VmSwap") };
}

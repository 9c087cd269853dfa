import { readdir, readFile } from "node:fs/promises";

import { type ProcessStat, readProcessStat } from "./process-stat.js";

/** What one process has used so far. */
export interface ProcessUsage {
  readonly userSeconds: number;
  readonly systemSeconds: number;
  readonly residentBytes: number;
  readonly swapBytes: number;
}

/** The kernel's clock ticks: 100 a second on every Linux that Node runs on. */
const TICKS_PER_SECOND = 100;
const READS_AT_ONCE = 64;

/** All processes by their parents, for those who want to know what belongs to a task. */
export class ProcessTable {
  readonly #children = new Map<number, number[]>();
  readonly #sessions = new Map<number, number[]>();
  readonly #stats = new Map<number, ProcessStat>();

  private constructor() {
    // Made by `read`.
  }

  /** Looks at every process of the machine once. */
  static async read(): Promise<ProcessTable> {
    const table = new ProcessTable();
    const pids = await processNumbers();
    for (let from = 0; from < pids.length; from += READS_AT_ONCE)
      await Promise.all(pids.slice(from, from + READS_AT_ONCE).map((pid) => table.#add(pid)));
    return table;
  }

  /** All that descend from a process, without itself. */
  descendantsOf(root: number): ProcessStat[] {
    return this.#tree([...(this.#children.get(root) ?? [])]);
  }

  /** The process, its descendants, and the members of the session that it leads: children may outlive their parent in it. */
  async usageOf(root: number): Promise<Record<string, ProcessUsage>> {
    const usages: Record<string, ProcessUsage> = {};
    for (const { pid, userTicks, systemTicks } of this.#tree([root, ...(this.#sessions.get(root) ?? [])])) {
      const times = { userSeconds: userTicks / TICKS_PER_SECOND, systemSeconds: systemTicks / TICKS_PER_SECOND };
      usages[String(pid)] = { ...times, ...(await memoryOf(pid)) };
    }
    return usages;
  }

  /** These and all below them, each once, by their numbers. */
  #tree(waiting: number[]): ProcessStat[] {
    const found = new Map<number, ProcessStat>();
    for (let pid = waiting.pop(); pid !== undefined; pid = waiting.pop()) {
      const stat = this.#stats.get(pid);
      if (found.has(pid) || !stat) continue;
      found.set(pid, stat);
      waiting.push(...(this.#children.get(pid) ?? []));
    }
    return [...found.values()].sort((a, b) => a.pid - b.pid);
  }

  async #add(pid: number): Promise<void> {
    // A process may end at any moment: it is left out then.
    const stat = await readProcessStat(pid).catch(() => undefined);
    if (!stat || stat.state === "Z") return;
    push(this.#children, stat.parent, pid);
    push(this.#sessions, stat.session, pid);
    this.#stats.set(pid, stat);
  }
}

/** Of all processes that run now. */
export async function processNumbers(): Promise<number[]> {
  const names = await readdir("/proc").catch(() => []);
  return names.filter((name) => /^\d+$/.test(name)).map(Number);
}

/** The kernel says it in kilobytes here, and elsewhere in pages, whose size differs between machines. */
async function memoryOf(pid: number): Promise<Pick<ProcessUsage, "residentBytes" | "swapBytes">> {
  const text = await readFile(`/proc/${pid}/status`, "utf8").catch(() => "");
  const bytes = (field: string): number =>
    Number(new RegExp(`^${field}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? 0) * 1024;
  return { residentBytes: bytes("VmRSS"), swapBytes: bytes("VmSwap") };
}

function push(map: Map<number, number[]>, key: number, value: number): void {
  const list = map.get(key);
  if (list) list.push(value);
  else map.set(key, [value]);
}

import { readFile, statfs } from "node:fs/promises";

import { type Clock, nowNs, sleep } from "@steppe/shared";

/** The minimum time between two CPU samples. */
const MIN_INTERVAL_MS = 200;
const MAX_AGE_MS = 60_000;

/** The ticks that one processor has spent in each mode. */
interface CoreTicks {
  readonly name: string;
  readonly user: number;
  readonly system: number;
  readonly idle: number;
  readonly total: number;
}

interface DiskStatistics {
  Available: number;
  Device: string;
  InodesUsedPercent: number;
  Mountpoint: string;
  Size: number;
  Used: number;
  UsedPercent: number;
}

/** Matches block devices, to skip virtual file systems. */
const REAL_DEVICE = /^\/dev\//;

/** Measures the machine's resource usage in the format of `/v1/client/stats`. Sizes are in bytes, ticks in MHz. */
export class HostStatistics {
  readonly #clock: Clock;
  readonly #coreMHz: () => number;
  readonly #allocationsDirectory: string;
  readonly #maxAgeMs: number;
  #last: { readonly cores: readonly CoreTicks[]; readonly atMs: number } | undefined;

  constructor(options: { clock: Clock; coreMHz: () => number; allocationsDirectory: string; maxAgeMs?: number }) {
    this.#clock = options.clock;
    this.#coreMHz = options.coreMHz;
    this.#allocationsDirectory = options.allocationsDirectory;
    this.#maxAgeMs = options.maxAgeMs ?? MAX_AGE_MS;
  }

  /** The current memory use, and the mean CPU use since the last sample. */
  async load(): Promise<{ cpuMHz: number; memoryBytes: number }> {
    const [cores, { Used }] = await Promise.all([this.#cores(), memory()]);
    return { cpuMHz: cores.reduce((sum, core) => sum + core.TotalTicks, 0), memoryBytes: Used };
  }

  async read() {
    const cpu = await this.#cores();
    return {
      AllocDirStats: await diskStatistics(this.#allocationsDirectory, "", ""),
      CPU: cpu,
      CPUTicksConsumed: cpu.reduce((sum, core) => sum + core.TotalTicks, 0),
      DeviceStats: null,
      DiskStats: await mountedDisks(),
      Memory: await memory(),
      Timestamp: nowNs(this.#clock),
      Uptime: Math.floor(Number((await readFile("/proc/uptime", "utf8")).split(" ")[0])),
    };
  }

  async #cores() {
    let before = this.#last;
    if (!before || this.#clock.monotonicMs() - before.atMs > this.#maxAgeMs)
      before = { cores: await coreTicks(), atMs: this.#clock.monotonicMs() };
    if (this.#clock.monotonicMs() - before.atMs < MIN_INTERVAL_MS) await sleep(this.#clock, MIN_INTERVAL_MS);
    const cores = await coreTicks();
    this.#last = { cores, atMs: this.#clock.monotonicMs() };
    return cores.map((now, position) => {
      const then = before.cores[position] ?? now;
      const total = Math.max(1, now.total - then.total);
      const percent = (part: "user" | "system" | "idle"): number => ((now[part] - then[part]) / total) * 100;
      const idle = percent("idle");
      return {
        CPU: now.name,
        Idle: idle,
        System: percent("system"),
        TotalPercent: 100 - idle,
        TotalTicks: ((100 - idle) / 100) * this.#coreMHz(),
        User: percent("user"),
      };
    });
  }
}

async function coreTicks(): Promise<CoreTicks[]> {
  const lines = (await readFile("/proc/stat", "utf8")).split("\n").filter((line) => /^cpu\d+ /.test(line));
  return lines.map((line) => {
    const [name = "", ...fields] = line.split(/\s+/);
    const [user = 0, nice = 0, system = 0, idle = 0, wait = 0, irq = 0, soft = 0, steal = 0] = fields.map(Number);
    const total = user + nice + system + idle + wait + irq + soft + steal;
    return { name, user: user + nice, system: system + irq + soft, idle: idle + wait, total };
  });
}

async function memory() {
  const text = await readFile("/proc/meminfo", "utf8");
  const bytes = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? 0) * 1024;
  const [total, free, available] = [bytes("MemTotal"), bytes("MemFree"), bytes("MemAvailable")];
  const used = total - free - bytes("Buffers") - bytes("Cached") - bytes("SReclaimable");
  return { Available: available, Free: free, Total: total, Used: Math.max(0, used) };
}

async function mountedDisks(): Promise<DiskStatistics[]> {
  const lines = (await readFile("/proc/self/mounts", "utf8")).split("\n").map((line) => line.split(" "));
  const disks: DiskStatistics[] = [];
  for (const [device = "", mountpoint = ""] of lines) {
    if (!REAL_DEVICE.test(device)) continue;
    const plain = mountpoint.replace(/\\(\d{3})/g, (_, octal: string) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    const found = await diskStatistics(plain, device, plain).catch(() => undefined);
    if (found) disks.push(found);
  }
  return disks;
}

/** Measures the usage of a file system. */
export async function diskStatistics(path: string, device: string, mountpoint: string): Promise<DiskStatistics> {
  const found = await statfs(path);
  const [size, available] = [found.blocks * found.bsize, found.bavail * found.bsize];
  const used = (found.blocks - found.bfree) * found.bsize;
  return {
    Available: available,
    Device: device,
    // Some file systems have no fixed number of inodes.
    InodesUsedPercent: found.files === 0 ? 0 : ((found.files - found.ffree) / found.files) * 100,
    Mountpoint: mountpoint,
    Size: size,
    Used: used,
    UsedPercent: used + available === 0 ? 0 : (used / (used + available)) * 100,
  };
}

import { readdir, readFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

export interface Processor {
  readonly id: number;
  /** The base frequency, which does not vary with load. */
  readonly baseMHz: number;
  /** 0 if unknown. */
  readonly maxMHz: number;
  /** Its NUMA node. */
  readonly node: number;
  readonly socket: number;
}

/** Used if the machine does not report its frequency at all. */
const FALLBACK_MHZ = 1_000;

/** Lists the online processors. The parameters are the paths of the kernel's files. */
export async function readProcessors(
  system = "/sys/devices/system",
  cpuInfo = "/proc/cpuinfo",
): Promise<readonly Processor[]> {
  const read = (...parts: string[]): Promise<string> =>
    readFile(path.join(system, ...parts), "utf8").then(
      (text) => text.trim(),
      () => "",
    );
  const listed = parseRanges(await read("cpu/online"));
  const ids = listed.length > 0 ? listed : os.cpus().map((_, id) => id);
  const nodes = await readNodes(system, read);
  const common = listedMHz(await readFile(cpuInfo, "utf8").catch(() => ""));
  return await Promise.all(
    ids.map(async (id) => {
      const mhz = async (file: string): Promise<number> =>
        Math.round(Number(await read(`cpu/cpu${id}/cpufreq`, file)) / 1_000);
      const maxMHz = await mhz("cpuinfo_max_freq");
      return {
        id,
        baseMHz: (await mhz("base_frequency")) || maxMHz || common || FALLBACK_MHZ,
        maxMHz,
        node: nodes.get(id) ?? 0,
        socket: Math.max(0, Number(await read(`cpu/cpu${id}/topology/physical_package_id`))),
      };
    }),
  );
}

async function readNodes(system: string, read: (...parts: string[]) => Promise<string>): Promise<Map<number, number>> {
  const nodes = new Map<number, number>();
  for (const name of await readdir(path.join(system, "node")).catch(() => [])) {
    const node = /^node(\d+)$/.exec(name)?.[1];
    if (node === undefined) continue;
    for (const id of parseRanges(await read("node", name, "cpulist"))) nodes.set(id, Number(node));
  }
  return nodes;
}

/**
 * Virtual machines have no frequencies in /sys, and "cpu MHz" in /proc/cpuinfo can vary with load. On x86, half of
 * "bogomips" is the rate of the time stamp counter, which is constant, so it is preferred.
 */
function listedMHz(cpuInfo: string): number {
  const highest = (field: string): number =>
    Math.max(
      0,
      ...[...cpuInfo.matchAll(new RegExp(`^${field}\\s*:\\s*([\\d.]+)`, "gm"))].map((match) => Number(match[1])),
    );
  return Math.round(highest("bogomips") / 2 || highest("cpu MHz"));
}

/** `0-2,7` -> [0, 1, 2, 7]. */
export function parseRanges(text: string): number[] {
  const numbers: number[] = [];
  for (const part of text.split(",").filter((item) => item.trim() !== "")) {
    const [first, last] = part.split("-").map(Number);
    for (let n = first ?? 0; n <= (last ?? first ?? -1); n++) numbers.push(n);
  }
  return numbers;
}

/** [0, 1, 2, 7] -> `0-2,7`. */
export function formatRanges(numbers: readonly number[]): string {
  const ranges: [number, number][] = [];
  for (const number of numbers) {
    const last = ranges.at(-1);
    if (last && number === last[1] + 1) last[1] = number;
    else ranges.push([number, number]);
  }
  return ranges.map(([first, last]) => (first === last ? String(first) : `${first}-${last}`)).join(",");
}

// How much of a file system is free, and how much of it directories and processes hold.
import { execFile } from "node:child_process";
import { type StatsFs, statfsSync } from "node:fs";
import { readFile, realpath, statfs } from "node:fs/promises";

import { mountAt, type MountEntry } from "./mount-table.js";

/** A file system can run out of either. */
export type DiskUnit = "bytes" | "inodes";

export interface DiskSpace {
  /** 0 if the file system has no fixed size in this unit. */
  readonly total: number;
  readonly used: number;
  /** Without the blocks that the file system keeps for root. */
  readonly available: number;
}

const EXT4_TYPE = 0xef53;
const DU_TIMEOUT_MS = 5 * 60_000;
/** A request to one of these file systems can block a thread for as long as its server is unreachable. */
const REMOTE_TYPES = /^(nfs|cifs|smb|ceph|9p|lustre|fuse)/;

export async function diskSpace(directory: string): Promise<Record<DiskUnit, DiskSpace>> {
  return spaceOf(await statfs(directory));
}

/**
 * Returns a synchronous `diskSpace` for a directory on ext4, which answers from counters in memory. The thread pool
 * costs several times as much as that call. Other file systems can wait for a lock or for their disk.
 */
export async function instantDiskSpace(directory: string): Promise<(() => Record<DiskUnit, DiskSpace>) | undefined> {
  return (await statfs(directory)).type === EXT4_TYPE ? () => spaceOf(statfsSync(directory)) : undefined;
}

function spaceOf({ bsize, blocks, bfree, bavail, files, ffree }: StatsFs): Record<DiskUnit, DiskSpace> {
  return {
    bytes: { total: blocks * bsize, used: (blocks - bfree) * bsize, available: bavail * bsize },
    inodes: { total: files, used: files - ffree, available: ffree },
  };
}

/** The real path of a file and its file system's device. Undefined if the file is missing or on another machine. */
export async function locateFile(
  file: string,
  mounts: readonly MountEntry[],
): Promise<{ path: string; device: string } | undefined> {
  if (REMOTE_TYPES.test(mountAt(mounts, file)?.type ?? "")) return undefined;
  const path = await realpath(file).catch(() => undefined);
  const mount = path === undefined ? undefined : mountAt(mounts, path);
  return path === undefined || mount === undefined ? undefined : { path, device: mount.device };
}

/**
 * What each of these directories holds on its own file system. What several of them contain counts for the first, and a
 * missing one holds 0. This runs `du`, because a walk in this process would occupy the threads that write Raft's log.
 */
export function measureDirectories(paths: readonly string[], unit: DiskUnit, signal?: AbortSignal): Promise<number[]> {
  if (paths.length === 0) return Promise.resolve([]);
  const flags = ["-s", "-x", unit === "bytes" ? "-k" : "--inodes"];
  const options = { timeout: DU_TIMEOUT_MS, signal, env: { PATH: "/usr/bin:/bin" } };
  return new Promise((resolve, reject) => {
    // Files vanish during the walk, so the errors can be many, and the exit code 1 is no failure.
    execFile(
      "/bin/sh",
      ["-c", 'exec du "$@" 2>/dev/null', "du", ...flags, "--", ...paths],
      options,
      (error, output) => {
        if (error && error.code !== 1) return reject(new Error(`du has failed: ${error.signal ?? error.code}`));
        const amounts = new Map([...output.matchAll(/^(\d+)\t(.*)$/gm)].map(([, size, path]) => [path, Number(size)]));
        const scale = unit === "bytes" ? 1024 : 1;
        resolve(paths.map((path, at) => (paths.indexOf(path) === at ? (amounts.get(path) ?? 0) * scale : 0)));
      },
    );
  });
}

/**
 * An upper bound of the bytes that these processes, and the children that they have waited for, have written to files.
 * Undefined if the kernel does not tell this user.
 */
export async function writtenBytes(pids: readonly number[]): Promise<number | undefined> {
  let sum: number | undefined;
  for (const pid of pids) {
    const text = await readFile(`/proc/${pid}/io`, "utf8").catch(() => "");
    // `wchar` misses memory maps, and `write_bytes` misses file systems without a block device.
    const counts = [...text.matchAll(/^(?:wchar|write_bytes): (\d+)$/gm)].map(([, count]) => Number(count));
    if (counts.length > 0) sum = (sum ?? 0) + Math.max(...counts);
  }
  return sum;
}

let pageBytes: number | undefined;

/** A counter of the bytes that all processes of the machine have written to files. Undefined if it is not known. */
export async function machineWrittenBytes(): Promise<number | undefined> {
  const read = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
  const pages = /^nr_dirtied (\d+)$/m.exec(await read("/proc/vmstat"))?.[1];
  // Node does not tell the size of a page, but both of these are the resident size of this process.
  pageBytes ??=
    2 ** Math.round(Math.log2(process.memoryUsage.rss() / Number((await read("/proc/self/statm")).split(" ")[1])));
  return Number(pages) * pageBytes || undefined;
}

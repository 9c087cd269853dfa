// How much of a file system is free, and how much of it directories and processes hold.
import { execFile } from "node:child_process";
import { readdir, readFile, readlink, realpath, stat, statfs } from "node:fs/promises";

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

const BLOCK_BYTES = 512;
const DU_TIMEOUT_MS = 5 * 60_000;
/** How many descriptors of a set of processes are examined. */
const DESCRIPTORS_MAX = 20_000;
const READS_AT_ONCE = 16;
const OVERLAY_MAGIC = 0x794c7630;
/** A request to one of these file systems can block a thread for as long as its server is unreachable. */
const REMOTE_TYPES = /^(nfs|cifs|smb|ceph|9p|lustre|fuse)/;

export async function diskSpace(directory: string): Promise<Record<DiskUnit, DiskSpace>> {
  const { bsize, blocks, bfree, bavail, files, ffree } = await statfs(directory);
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
 * What the deleted files hold that these processes still have open, on the file system of `directory`. The files of an
 * overlay have a device of their own, so the caller says whether the processes' overlay is on that file system.
 */
export async function measureDeletedFiles(
  pids: readonly number[],
  { directory, hasOverlay }: { readonly directory: string; readonly hasOverlay: boolean },
): Promise<Record<DiskUnit, number>> {
  const { dev: device } = await stat(directory);
  const sizes = new Map<string, number>();
  const examine = async (descriptor: string): Promise<void> => {
    if (!(await readlink(descriptor)).endsWith(" (deleted)")) return;
    const { dev, ino, nlink, blocks } = await stat(descriptor);
    if (nlink > 0) return;
    if (dev === device || (hasOverlay && (await statfs(descriptor)).type === OVERLAY_MAGIC))
      sizes.set(`${dev}:${ino}`, blocks * BLOCK_BYTES);
  };
  let left = DESCRIPTORS_MAX;
  // A process can exit, or close a file, at any time.
  for (const pid of pids) {
    if (left === 0) break;
    const names = (await readdir(`/proc/${pid}/fd`).catch((): string[] => [])).slice(0, left);
    left -= names.length;
    for (let from = 0; from < names.length; from += READS_AT_ONCE)
      await Promise.allSettled(names.slice(from, from + READS_AT_ONCE).map((fd) => examine(`/proc/${pid}/fd/${fd}`)));
  }
  return { bytes: [...sizes.values()].reduce((sum, size) => sum + size, 0), inodes: sizes.size };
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

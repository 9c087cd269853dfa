// What the open files of processes show about their use of a file system.
import { constants } from "node:fs";
import { readdir, readFile, readlink, stat, statfs } from "node:fs/promises";

import type { DiskUnit } from "./disk-usage.js";

const BLOCK_BYTES = 512;
/** How many descriptors of a set of processes are examined. */
const DESCRIPTORS_MAX = 20_000;
const READS_AT_ONCE = 16;
const OVERLAY_MAGIC = 0x794c7630;

/** A file that a process has open for writing. */
export interface WrittenFile {
  readonly bytes: number;
  /** The time of day of its creation. 0 if the file system does not record it. */
  readonly createdMs: number;
}

export interface OpenFiles {
  /** What the files hold that are deleted and still open. */
  readonly deleted: Readonly<Record<DiskUnit, number>>;
  /** The other files that are open for writing, by inode. */
  readonly written: ReadonlyMap<number, WrittenFile>;
}

interface FileSystem {
  readonly directory: string;
  /** As in `MountEntry`. */
  readonly device: string;
  /** The files of an overlay have a device of their own, so the caller says whether the processes' overlay is here. */
  readonly hasOverlay: boolean;
}

/** The files that these processes have open on one file system. */
export async function measureOpenFiles(
  pids: readonly number[],
  { directory, device, hasOverlay }: FileSystem,
): Promise<OpenFiles> {
  const { dev: ownDevice } = await stat(directory);
  const deleted = new Map<string, number>();
  const written = new Map<number, WrittenFile>();
  const examine = async (pid: number, fd: string, mounts: () => Promise<ReadonlySet<string>>): Promise<void> => {
    const descriptor = `/proc/${pid}/fd/${fd}`;
    const target = await readlink(descriptor);
    if (target.endsWith(" (deleted)")) {
      const { dev, ino, nlink, blocks } = await stat(descriptor);
      if (nlink === 0 && (dev === ownDevice || (hasOverlay && (await statfs(descriptor)).type === OVERLAY_MAGIC)))
        deleted.set(`${dev}:${ino}`, blocks * BLOCK_BYTES);
    } else if (target.startsWith("/")) {
      const mount = await writableMountOf(pid, fd);
      // The mount is compared first, because `stat` can block on a file of another machine.
      if (mount === undefined || !(await mounts()).has(mount)) return;
      const { ino, blocks, birthtimeMs } = await stat(descriptor);
      written.set(ino, { bytes: blocks * BLOCK_BYTES, createdMs: birthtimeMs });
    }
  };
  let left = DESCRIPTORS_MAX;
  // A process can exit, or close a file, at any time.
  for (const pid of pids) {
    if (left === 0) break;
    const names = (await readdir(`/proc/${pid}/fd`).catch((): string[] => [])).slice(0, left);
    left -= names.length;
    let reading: Promise<ReadonlySet<string>> | undefined;
    const mounts = (): Promise<ReadonlySet<string>> => (reading ??= mountsOfDevice(pid, device));
    for (let from = 0; from < names.length; from += READS_AT_ONCE)
      await Promise.allSettled(names.slice(from, from + READS_AT_ONCE).map((fd) => examine(pid, fd, mounts)));
  }
  const bytes = [...deleted.values()].reduce((sum, size) => sum + size, 0);
  return { deleted: { bytes, inodes: deleted.size }, written };
}

/** The ID of a descriptor's mount (proc_pid_fdinfo(5)). Undefined if the descriptor is only for reading. */
async function writableMountOf(pid: number, fd: string): Promise<string | undefined> {
  const text = await readFile(`/proc/${pid}/fdinfo/${fd}`, "utf8");
  const flags = Number.parseInt(/^flags:\s*(\d+)$/m.exec(text)?.[1] ?? "0", 8);
  return flags & (constants.O_WRONLY | constants.O_RDWR) ? /^mnt_id:\s*(\d+)$/m.exec(text)?.[1] : undefined;
}

/** The IDs of a file system's mounts, in the namespace of the process. */
async function mountsOfDevice(pid: number, device: string): Promise<ReadonlySet<string>> {
  const rows = (await readFile(`/proc/${pid}/mountinfo`, "utf8")).split("\n").map((line) => line.split(" "));
  return new Set(rows.flatMap(([id = "", , own]) => (own === device ? [id] : [])));
}

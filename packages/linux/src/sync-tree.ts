import { constants } from "node:fs";
import { type FileHandle, open, opendir, stat } from "node:fs/promises";
import * as path from "node:path";

import { runChild } from "./backup/child-program.js";
import { descriptorPath } from "./untrusted-files.js";

/** Each file costs a flush of the disk. For more files than this, one flush of their file system is faster. */
const ENTRIES_MAX = 100;
const FLAGS = constants.O_RDONLY | constants.O_NONBLOCK;

/**
 * Resolves when a file, or a directory with all that is in it, would survive a power cut. Tasks may change what is
 * below `root` meanwhile, but not that path. Does nothing if `root` is missing, or closed to this user.
 *
 * Always syncing the file system was rejected, because that waits for the writes of all other tasks.
 */
export async function syncTree(root: string): Promise<void> {
  const handle = await openRoot(root);
  if (!handle) return;
  // The file system's sync also covers an entry that cannot be opened, or that a task has just renamed.
  const isSynced = await syncEntries(handle, { left: ENTRIES_MAX }).catch((error: unknown) => {
    if (hasCode(error, "EIO", "ENOSPC", "EDQUOT")) throw error;
    return false;
  });
  if (!isSynced) await runChild(["sync", "-f", path.resolve(root)], { signal: new AbortController().signal });
}

async function openRoot(root: string): Promise<FileHandle | undefined> {
  try {
    const found = await stat(root);
    return found.isFile() || found.isDirectory() ? await open(root, FLAGS) : undefined;
  } catch (error) {
    if (hasCode(error, "ENOENT", "EACCES")) return undefined;
    throw error;
  }
}

/** Closes the handle. Returns false if there are too many entries. */
async function syncEntries(handle: FileHandle, budget: { left: number }): Promise<boolean> {
  try {
    if ((await handle.stat()).isDirectory())
      for await (const entry of await opendir(descriptorPath(handle))) {
        if (--budget.left < 0) return false;
        if (!entry.isFile() && !entry.isDirectory()) continue;
        const child = await open(path.join(descriptorPath(handle), entry.name), FLAGS | constants.O_NOFOLLOW);
        if (!(await syncEntries(child, budget))) return false;
      }
    await handle.sync();
    return true;
  } finally {
    await handle.close();
  }
}

const hasCode = (error: unknown, ...codes: string[]): boolean =>
  codes.includes((error as NodeJS.ErrnoException).code ?? "");

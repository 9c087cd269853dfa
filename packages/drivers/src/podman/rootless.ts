import { chmod, stat } from "node:fs/promises";
import * as path from "node:path";

import { openDirectory } from "@steppe/linux";

import type { TaskDirectories } from "../contract/driver.js";

/**
 * Lets the user of a rootless service mount a task's directories, which are closed to all but root. That user may only
 * traverse their parents: as an owner, it could replace the directories of other tasks with symlinks.
 */
export async function admitServiceUser(endpoint: string, directories: TaskDirectories): Promise<void> {
  if (process.getuid?.() !== 0 || !endpoint.startsWith("unix://")) return;
  const { uid, gid } = await stat(endpoint.slice("unix://".length));
  if (uid === 0) return;
  await chmod(path.dirname(directories.task), 0o711);
  const directory = await openDirectory(directories.task);
  try {
    await directory.chown(0, gid);
    await directory.chmod(0o710);
  } finally {
    await directory.close();
  }
}

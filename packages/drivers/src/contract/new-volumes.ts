import { chown, opendir, stat } from "node:fs/promises";

import type { TaskOwner } from "@steppe/linux";

import type { TaskMount } from "./driver.js";

/**
 * Gives each volume that the task may write to its user, if the volume is still as the agent creates it by default:
 * empty, root's, and with mode 0700. `findOwner` is called only if there is such a volume.
 */
export async function handOverNewVolumes(
  mounts: readonly TaskMount[],
  findOwner: () => Promise<TaskOwner | undefined>,
): Promise<void> {
  if (process.getuid?.() !== 0) return;
  for (const { hostPath, isCreated, readOnly } of mounts) {
    if (!isCreated || readOnly || !(await isUntouched(hostPath))) continue;
    const owner = await findOwner();
    if (owner && owner.uid !== 0) await chown(hostPath, owner.uid, owner.gid);
  }
}

async function isUntouched(volume: string): Promise<boolean> {
  const found = await stat(volume).catch(() => undefined);
  if (found?.uid !== 0 || found.gid !== 0 || (found.mode & 0o7777) !== 0o700) return false;
  const directory = await opendir(volume);
  return (await directory.read().finally(() => directory.close())) === null;
}

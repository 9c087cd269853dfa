// What one work for a backup uses of the node: restic, and room on the disk.
import { diskSpace, type Restic } from "@steppe/linux";
import { BACKGROUND, type Clock, inBackground } from "@steppe/shared";

import { diskLimits, MIB } from "../config/disk-limits.js";
import { errors } from "./errors.js";
import type { WorkRun } from "./work-slots.js";

const DISK_CHECK_MS = 250;

export interface Workspace extends WorkRun {
  /** Its progress is reported after `action`. */
  restic(action: string, signal?: AbortSignal): Restic;
  /** The mount point for confined programs. */
  readonly root: string;
  readonly volumesDirectory: string;
  readonly minFreeMB: number | undefined;
  readonly clock: Clock;
}

/** Runs work that writes below the volumes' directory, and stops it before the node would stop tasks for room. */
export async function withRoom<T>(
  { volumesDirectory, minFreeMB, clock, signal }: Workspace,
  { purpose, bytes }: { readonly purpose: string; readonly bytes: number },
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const spareBytes = async (): Promise<number> => {
    const space = await diskSpace(volumesDirectory);
    const spare = (unit: keyof typeof space): number =>
      space[unit].available - diskLimits(unit, space[unit].total, minFreeMB).recovered;
    return spare("inodes") < 0 ? -1 : spare("bytes");
  };
  const free = await spareBytes();
  if (bytes > free)
    throw errors.noRoom({ purpose, neededMiB: Math.ceil(bytes / MIB), freeMiB: Math.max(0, Math.floor(free / MIB)) });
  const filled = new AbortController();
  const check = async (): Promise<void> => {
    if ((await spareBytes()) < 0) filled.abort(errors.diskFilled({ purpose }));
  };
  const timer = clock.every(DISK_CHECK_MS, () => inBackground(check()), BACKGROUND);
  return await work(AbortSignal.any([signal, filled.signal])).finally(() => timer.clear());
}

export const progressText = (action: string, doneBytes: number, totalBytes: number): string =>
  `${action}: ${Math.floor(doneBytes / MIB)}${totalBytes > 0 ? ` of ${Math.ceil(totalBytes / MIB)}` : ""} MiB`;

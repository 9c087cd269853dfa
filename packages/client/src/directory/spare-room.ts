import { diskSpace } from "@steppe/linux";
import { BACKGROUND, type Clock, inBackground, SteppeError } from "@steppe/shared";

import { diskLimits, MIB } from "../config/disk-limits.js";
import { errors } from "../errors/index.js";

const DISK_CHECK_MS = 250;

export interface Room {
  readonly purpose: string;
  /** The work does not begin with less. */
  readonly bytes: number;
  /** The share of the spare room after which the work is stopped. By default it may use all. */
  readonly share?: number;
}

export const lacksRoom = (error: unknown): boolean =>
  error instanceof SteppeError && ["noRoom", "diskFilled"].includes(error.code);

/** Runs the agent's own work that writes below `directory`, and stops it before the node would stop tasks for room. */
export async function withRoomIn<T>(
  directory: string,
  {
    minFreeMB,
    clock,
    signal,
  }: { readonly minFreeMB: number | undefined; readonly clock: Clock; readonly signal: AbortSignal },
  { purpose, bytes, share = 1 }: Room,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const spareBytes = async (): Promise<number> => {
    const space = await diskSpace(directory);
    const spare = (unit: keyof typeof space): number =>
      space[unit].available - diskLimits(unit, space[unit].total, minFreeMB).recovered;
    return spare("inodes") < 0 ? -1 : spare("bytes");
  };
  const free = await spareBytes();
  if (bytes > free)
    throw errors.noRoom({ purpose, neededMiB: Math.ceil(bytes / MIB), freeMiB: Math.max(0, Math.floor(free / MIB)) });
  const filled = new AbortController();
  const check = async (): Promise<void> => {
    if ((await spareBytes()) < free * (1 - share)) filled.abort(errors.diskFilled({ purpose }));
  };
  const timer = clock.every(DISK_CHECK_MS, () => inBackground(check()), BACKGROUND);
  return await work(AbortSignal.any([signal, filled.signal])).finally(() => timer.clear());
}

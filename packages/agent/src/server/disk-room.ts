import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { diskLimits } from "@steppe/client";
import { type DiskSpace, diskSpace } from "@steppe/linux";
import { isDiskFull, sleep } from "@steppe/shared";
import type { Retries } from "@steppe/storage";

import type { AgentParts } from "../parts.js";

/** What a server needs in order to open its databases, and to work for a moment. */
const NEEDED = { bytes: 4 * 1024 * 1024, inodes: 16 };
const RETRY_INTERVAL_MS = 100;
/** After this time the server stops, which closes its ports: clients and its own node agent then use the others. */
const RETRY_LIMIT_MS = 30_000;

/** Whether a node agent in this process makes room when the disk is full. */
export function hasReserve({ configuration }: AgentParts): boolean {
  const { disk_min_free_mb: minFreeMB = configuration.devMode ? 0 : undefined } = configuration.settings.client;
  return configuration.client !== undefined && minFreeMB !== 0;
}

/** Lets a write wait while the node agent releases its reserve, and stops the task that fills the disk. */
export function retriesOnFullDisk(parts: AgentParts, isRunning: () => boolean): Retries {
  const { wireClock: clock, logger, directory } = parts;
  return async function* () {
    // During its start the server must fail, because the node agent starts only afterwards.
    if (!hasReserve(parts) || !isRunning()) return;
    logger.error("the disk is full: the server repeats its write when there is room", { directory: directory.path });
    const endMs = clock.monotonicMs() + RETRY_LIMIT_MS;
    while (clock.monotonicMs() < endMs) {
      if (await hasRoom(parts)) yield;
      await sleep(clock, RETRY_INTERVAL_MS);
    }
  };
}

export async function hasRoom({ directory }: AgentParts): Promise<boolean> {
  const { bytes, inodes } = await diskSpace(directory.path);
  if (inodes.total > 0 && inodes.available < NEEDED.inodes) return false;
  if (bytes.total === 0 || bytes.available >= NEEDED.bytes) return true;
  // Root may be able to use blocks that do not count as available.
  const probe = join(directory.path, "probe.tmp");
  try {
    await writeFile(probe, Buffer.alloc(NEEDED.bytes));
    return true;
  } catch (error) {
    return !isDiskFull(error);
  } finally {
    await rm(probe, { force: true });
  }
}

/** Images leave twice the space below which a disk is nearly full, so that they stop neither the log nor a task. */
export function imageSpace(
  { configuration }: AgentParts,
  { total, available }: DiskSpace,
): { freeBytes: number; reserveBytes: number } {
  const limits = [undefined, configuration.settings.client.disk_min_free_mb].map((mb) =>
    diskLimits("bytes", total, mb),
  );
  const reserveBytes = 2 * limits.reduce((most, { minFree }) => Math.max(most, minFree), 0);
  // Some network file systems report no size at all.
  return { freeBytes: total === 0 ? Infinity : available, reserveBytes };
}

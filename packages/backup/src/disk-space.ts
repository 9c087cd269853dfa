import { statfs } from "node:fs/promises";

import type { ServerContext } from "@steppe/server-context";

import { archiveErrors } from "./errors.js";

const MIB = 1024 * 1024;
const RESERVED_BYTES = 256 * MIB;
/** The archive, the entries in the log, the staged rows and the restored rows. */
const RESTORE_COPIES = 4;

/**
 * What a snapshot of this size leaves free, because a server exits if it cannot write its log or its state. A small
 * snapshot needs only a small reserve, so it can still be saved from a disk that is nearly full.
 */
export const reserveFor = (bytes: number): number => Math.min(bytes, RESERVED_BYTES);

export async function freeDiskBytes(directory: string): Promise<number> {
  const { bavail, bsize, blocks } = await statfs(directory);
  // Some network file systems report no size at all.
  return blocks === 0 ? Infinity : bavail * bsize;
}

/** Rejects with `diskTooFull` unless so many bytes are free. */
export async function requireFreeBytes(directory: string, neededBytes: number): Promise<void> {
  const freeBytes = await freeDiskBytes(directory);
  if (freeBytes >= neededBytes) return;
  const [neededMiB, freeMiB] = [Math.ceil(neededBytes / MIB), Math.floor(freeBytes / MIB)];
  throw archiveErrors.diskTooFull({ directory, neededMiB, freeMiB });
}

/** Rejects with `diskTooFull` unless `bytes` fit together with their reserve. */
export const checkDiskSpace = (directory: string, bytes: number): Promise<void> =>
  requireFreeBytes(directory, bytes + reserveFor(bytes));

/**
 * Rejects with `restoreDiskTooFull` unless the restored rows fit. A restore checks this until all are staged.
 * The error names what is enough for rows that do not compress, because the staged rows use up space too.
 */
export async function checkRestoreSpace(directory: string, stateBytes: number): Promise<void> {
  requireRestoreSpace(directory, await freeDiskBytes(directory), stateBytes);
}

/** The same for the other servers, which would stop when their disks are full. */
export async function checkFollowerSpace(
  { raft, members, config, backups }: ServerContext,
  stateBytes: number,
): Promise<void> {
  const isDown = (id: string): boolean => members.members().some((each) => each.id === id && each.status !== "alive");
  for (const { id, name } of raft.configuration()) {
    if (id === config.id || isDown(id)) continue;
    requireRestoreSpace(`the data directory of ${name}`, (await backups?.freeBytesOf?.(id)) ?? Infinity, stateBytes);
  }
}

function requireRestoreSpace(directory: string, freeBytes: number, stateBytes: number): void {
  const reserveBytes = reserveFor(stateBytes);
  if (freeBytes >= stateBytes + reserveBytes) return;
  const neededMiB = Math.ceil((RESTORE_COPIES * stateBytes + reserveBytes) / MIB);
  throw archiveErrors.restoreDiskTooFull({ directory, neededMiB });
}

import { readFile, stat } from "node:fs/promises";
import { connect } from "node:net";

import type { Access } from "./messages.js";

const CONNECT_TIMEOUT_MS = 1000;

/**
 * Whether an agent of any release may be writing routes. Neither sign is enough alone: a server has the lock long
 * before it runs tasks, and another program on the port is a usual reason why no agent runs.
 */
export async function hasNextAgent({ listener, lockFile }: Access): Promise<boolean> {
  return listener !== undefined && (await accepts(listener)) && (await mayBeLocked(lockFile));
}

function accepts(address: NonNullable<Access["listener"]>): Promise<boolean> {
  const socket = connect({ ...address, timeout: CONNECT_TIMEOUT_MS });
  return new Promise<boolean>((resolve) => {
    socket.on("connect", () => resolve(true));
    for (const event of ["error", "timeout"]) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}

/** Taking the lock would keep an agent from starting. The device is left out, because Btrfs lists another one. */
export async function mayBeLocked(file: string): Promise<boolean> {
  try {
    const [{ ino }, locks] = [await stat(file, { bigint: true }), await readFile("/proc/locks", "utf8")];
    return locks.includes(`:${ino} `);
  } catch {
    return true;
  }
}

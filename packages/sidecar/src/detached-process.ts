// What the programs that outlive the node agent have in common.
import { once } from "node:events";
import { closeSync, lstatSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import type { Server } from "node:net";

import { systemClock } from "@steppe/shared";

/** How often such a program shows the agent that it has not stalled. */
export const HEARTBEAT_MS = 1000;

const inodeOf = (file: string): number | undefined => lstatSync(file, { throwIfNoEntry: false })?.ino;

/** Without a listener, this signal would open Node's debugger. */
export function disableDebugger(): void {
  process.on("SIGUSR1", () => undefined);
}

/**
 * LevelDB opens its files without close-on-exec. A program that has inherited them could write to the Raft log, and
 * would keep the space of deleted ones in use. Call this before the program opens a file itself.
 */
export function closeInheritedFiles(first = 3): void {
  const directory = process.platform === "linux" ? "/proc/self/fd" : "/dev/fd";
  for (const name of readdirSync(directory))
    if (Number(name) >= first && statSync(`${directory}/${name}`, { throwIfNoEntry: false })?.isFile())
      closeSync(Number(name));
}

export function dropPrivileges(uid: number, gid: number): void {
  process.setgroups?.([]);
  process.setgid?.(gid);
  process.setuid?.(uid);
}

/**
 * Replaces a predecessor's Unix socket in one step, so that no caller is refused. The process exits when a successor
 * does the same. Until then `onHeartbeat` is called, with whether the socket still exists.
 */
export async function takeOverSocket(
  server: Server,
  socketFile: string,
  onHeartbeat: (hasSocket: boolean) => void,
  intervalMs = HEARTBEAT_MS,
): Promise<void> {
  const ownFile = `${socketFile}.${process.pid}`;
  rmSync(ownFile, { force: true });
  await once(server.listen(ownFile), "listening");
  const own = inodeOf(ownFile);
  renameSync(ownFile, socketFile);
  systemClock.every(intervalMs, () => {
    const current = inodeOf(socketFile);
    if (current !== undefined && current !== own) process.exit(0);
    onHeartbeat(current !== undefined);
  });
}

// When the agent's next heartbeat is due, for a next agent that finds no watchdog.
import { constants } from "node:fs";
import { rm, writeFile } from "node:fs/promises";

import { bootId } from "@steppe/linux";
import type { Clock } from "@steppe/shared";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import { readIfExists } from "@steppe/shared/small-file";

import { uptimeMs } from "./messages.js";

/** Every version covers the one before. */
const FILE_CHARACTERS = 256;

interface StoredDue {
  readonly boot: string;
  readonly uptimeMs: number;
  readonly wallMs: number;
}

/** It overwrites the file in place and does not sync it, which costs one page for each writeback of the kernel. */
export async function writeDue(file: string, dueMs: number, clock: Clock): Promise<void> {
  const stored: StoredDue = { boot: await bootId(), uptimeMs: dueMs, wallMs: clock.nowMs() + dueMs - uptimeMs() };
  const options = { flag: constants.O_WRONLY | constants.O_CREAT, mode: 0o600 };
  // An outdated time would make the next agent stop tasks for no reason.
  await writeFile(file, withChecksum(stored).padEnd(FILE_CHARACTERS), options).catch(() => rm(file, { force: true }));
}

/**
 * The time as an uptime of this boot, or undefined if it is unknown. Only the wall clock spans a reboot. A wrong one
 * causes no overlap, because after a reboot these tasks start only when a server has confirmed them.
 */
export async function readDue(file: string, clock: Clock): Promise<number | undefined> {
  const stored = parseChecked<StoredDue>((await readIfExists(file).catch(() => ""))?.trimEnd() ?? "");
  if (!stored || stored.boot === (await bootId())) return stored?.uptimeMs;
  return uptimeMs() - Math.max(0, clock.nowMs() - stored.wallMs);
}

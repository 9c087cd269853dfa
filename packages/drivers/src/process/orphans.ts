import * as path from "node:path";

import { isAlive, type ProcessIdentity, ProcessTable, trySignal } from "@steppe/linux";
import { type Clock, type Logger, sleep } from "@steppe/shared";

import { listSupervisors } from "./find-supervised.js";

/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 5_000;

/**
 * Kills tasks that were started from this data directory but are unknown to it, because their records were lost while
 * they ran. The servers start or replace them, so they would otherwise run twice. Resolves when they have exited.
 */
export async function killOrphans(options: {
  driversDirectory: string;
  isKnown: (allocationId: string, task: string) => boolean;
  clock: Clock;
  logger: Logger;
}): Promise<void> {
  const { driversDirectory, isKnown, clock, logger } = options;
  const kills: Promise<void>[] = [];
  for (const { directory, supervisor } of await listSupervisors()) {
    // A task's state directory is DRIVERS/ALLOCATION/TASK.
    const [allocation = "", task = "", ...rest] = path.relative(driversDirectory, directory).split(path.sep);
    if (allocation === ".." || task === "" || rest.length > 0 || isKnown(allocation, task)) continue;
    logger.warn("killing an orphaned task whose allocation is unknown to this node", { allocation, task });
    kills.push(killTree(supervisor, clock));
  }
  await Promise.all(kills);
}

async function killTree(supervisor: ProcessIdentity, clock: Clock): Promise<void> {
  const descendants = (await ProcessTable.read()).descendantsOf(supervisor.pid);
  for (const { pid } of descendants) trySignal(pid, "SIGTERM");
  await waitForExit([supervisor, ...descendants], GRACE_MS, clock);
  for (const process of [...descendants, ...(await ProcessTable.read()).descendantsOf(supervisor.pid)])
    if (await isAlive(process)) trySignal(process.pid, "SIGKILL");
  // The supervisor now kills the daemons in the task's cgroup, which are not its descendants.
  await waitForExit([supervisor], GRACE_MS, clock);
  if (await isAlive(supervisor)) trySignal(supervisor.pid, "SIGKILL");
}

async function waitForExit(processes: readonly ProcessIdentity[], timeoutMs: number, clock: Clock): Promise<void> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  while ((await anyAlive(processes)) && clock.monotonicMs() < deadlineMs) await sleep(clock, 50);
}

async function anyAlive(processes: readonly ProcessIdentity[]): Promise<boolean> {
  return (await Promise.all(processes.map(isAlive))).includes(true);
}

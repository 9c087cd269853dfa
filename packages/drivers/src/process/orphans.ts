import { readFile } from "node:fs/promises";
import * as path from "node:path";

import { isAlive, type ProcessIdentity, listPids, ProcessTable, readProcessStat } from "@steppe/linux";
import { type Clock, type Logger, sleep } from "@steppe/shared";

/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 5_000;

interface Orphan {
  readonly allocation: string;
  readonly task: string;
  readonly supervisor: ProcessIdentity;
}

/**
 * Kills tasks that were started from this data directory but are unknown to it, because it was lost while they ran. The
 * servers replace their allocations, so the tasks would otherwise run twice. Resolves when they have exited.
 */
export async function killOrphans(options: {
  driversDirectory: string;
  isKnown: (allocationId: string) => boolean;
  clock: Clock;
  logger: Logger;
}): Promise<void> {
  const { driversDirectory, isKnown, clock, logger } = options;
  const orphans = (await findSupervisors(driversDirectory)).filter(({ allocation }) => !isKnown(allocation));
  for (const { allocation, task } of orphans)
    logger.warn("killing an orphaned task whose allocation is unknown to this node", { allocation, task });
  await Promise.all(orphans.map(({ supervisor }) => killTree(supervisor, clock)));
}

/** A supervisor's `$0` is its task's state directory: DRIVERS/ALLOCATION/TASK. */
async function findSupervisors(driversDirectory: string): Promise<Orphan[]> {
  const found: Orphan[] = [];
  for (const pid of await listPids()) {
    const [, option, , directory = ""] = (await readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "")).split("\0");
    const [allocation = "", task = "", ...rest] = path.relative(driversDirectory, directory).split(path.sep);
    if (option !== "-c" || !path.isAbsolute(directory) || allocation === ".." || task === "" || rest.length > 0)
      continue;
    const supervisor = await readProcessStat(pid);
    // The copiers of its logs have the same command line, but only the supervisor leads their session.
    if (supervisor?.session === pid) found.push({ allocation, task, supervisor });
  }
  return found;
}

async function killTree(supervisor: ProcessIdentity, clock: Clock): Promise<void> {
  const descendants = (await ProcessTable.read()).descendantsOf(supervisor.pid);
  for (const { pid } of descendants) send(pid, "SIGTERM");
  await waitForExit([supervisor, ...descendants], GRACE_MS, clock);
  for (const process of [...descendants, ...(await ProcessTable.read()).descendantsOf(supervisor.pid)])
    if (await isAlive(process)) send(process.pid, "SIGKILL");
  // The supervisor now kills the daemons in the task's cgroup, which are not its descendants.
  await waitForExit([supervisor], GRACE_MS, clock);
  if (await isAlive(supervisor)) send(supervisor.pid, "SIGKILL");
}

async function waitForExit(processes: readonly ProcessIdentity[], timeoutMs: number, clock: Clock): Promise<void> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  while ((await anyAlive(processes)) && clock.monotonicMs() < deadlineMs) await sleep(clock, 50);
}

async function anyAlive(processes: readonly ProcessIdentity[]): Promise<boolean> {
  return (await Promise.all(processes.map(isAlive))).includes(true);
}

function send(pid: number, signal: string): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has exited meanwhile.
  }
}

import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  bootId,
  isAlive,
  isAliveSync,
  listPids,
  mayLeadSession,
  type ProcessIdentity,
  ProcessTable,
  readProcessStat,
} from "@steppe/linux";
import { type Clock, type Logger, sleep, yieldToEventLoop } from "@steppe/shared";

import { errors } from "../contract/errors.js";
import { readSupervisor, START_TIMEOUT_MS, type SupervisorState } from "./supervisor.js";

/** How long to wait for a supervisor to appear, if the previous agent died right after spawning it. */
const SPAWN_GRACE_MS = 2_000;
const POLL_MS = 50;
const READS_AT_ONCE = 64;

export interface RunningSupervisor {
  /** Its task's state directory, which is its `$0`. */
  readonly directory: string;
  readonly supervisor: ProcessIdentity;
}

let listing: Promise<RunningSupervisor[]> | undefined;

/** The processes of this machine that look like supervisors. Concurrent callers share one scan. */
export function listSupervisors(): Promise<RunningSupervisor[]> {
  return (listing ??= scan().finally(() => (listing = undefined)));
}

async function scan(): Promise<RunningSupervisor[]> {
  const found: RunningSupervisor[] = [];
  const inspect = async (pid: number): Promise<void> => {
    const [, option, , directory = ""] = (await readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "")).split("\0");
    const supervisor = option === "-c" && path.isAbsolute(directory) ? await readProcessStat(pid) : undefined;
    // The copiers of its logs have the same command line, but only the supervisor leads their session.
    if (supervisor?.session === pid) found.push({ directory, supervisor });
  };
  const pids = await listPids();
  while (pids.length > 0)
    await Promise.all([yieldToEventLoop(), ...pids.splice(0, READS_AT_ONCE).filter(mayLeadSession).map(inspect)]);
  return found;
}

/**
 * Reads the files of an earlier agent's supervisor. Unless they show a running task or its exit, /proc decides, because
 * a task whose files are damaged or still unwritten must not be started a second time. @throws `supervisorFailed`
 */
export async function findSupervised(directory: string, clock: Clock, logger: Logger): Promise<SupervisorState> {
  const startedMs = clock.monotonicMs();
  for (;;) {
    const found = await readSupervisor(directory);
    if (await isConclusive(found)) return found;
    const waitedMs = clock.monotonicMs() - startedMs;
    const running = (await listSupervisors()).find((other) => other.directory === directory);
    const mayAppear = found.attempted && !found.supervisor && !found.task && waitedMs < SPAWN_GRACE_MS;
    if (!running && !mayAppear) return await readSupervisor(directory);
    if (waitedMs > START_TIMEOUT_MS) throw errors.supervisorFailed({ reason: "the supervisor has no task" });
    if (running && !(await isConclusive(await readSupervisor(directory))) && (await repair(running)))
      logger.warn("the files of a task's supervisor were damaged, and have been repaired", { directory });
    else await sleep(clock, POLL_MS);
  }
}

async function isConclusive({ attempted, supervisor, task, exitCode }: SupervisorState): Promise<boolean> {
  if (!task || exitCode !== undefined) return task !== undefined;
  return attempted && supervisor !== undefined && isAliveSync(supervisor) && (await isAlive(task));
}

/** Writes the files again. Returns false while the supervisor has no task: before its start, or after its exit. */
async function repair({ directory, supervisor }: RunningSupervisor): Promise<boolean> {
  // The task is the oldest descendant that leads a session.
  const leaders = (await ProcessTable.read()).descendantsOf(supervisor.pid).filter((one) => one.session === one.pid);
  const [task] = leaders.sort((a, b) => a.startTicks - b.startTicks);
  if (!task) return false;
  const statOf = ({ pid }: ProcessIdentity): Promise<string> => readFile(`/proc/${pid}/stat`, "utf8");
  const files = { boot: await bootId(), supervisor: await statOf(supervisor), task: await statOf(task) };
  await mkdir(directory, { recursive: true, mode: 0o711 });
  for (const [name, text] of Object.entries(files)) {
    // The directory can belong to the task's user, who may have left a symlink.
    await rm(path.join(directory, name), { force: true });
    await writeFile(path.join(directory, name), text, { flag: "wx" });
  }
  return true;
}

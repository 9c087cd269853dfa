import { spawn } from "node:child_process";
import { access, chown, type FileHandle, lstat, mkdir, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  bootId,
  type Cgroup,
  findPrograms,
  findLimitedProgram,
  isAlive,
  isAliveSync,
  openDirectory,
  openLog,
  parseProcessStat,
  type ProcessIdentity,
  quoted,
  supervisorJoinFiles,
  type TaskUser,
} from "@steppe/linux";
import { Backoff, type Clock, errorMessage, sleep, systemRandom } from "@steppe/shared";
import { readIfExists } from "@steppe/shared/small-file";

import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { TaskLogs } from "../contract/task-logs.js";
import { closeDescriptors, joinLines, type LaunchSettings, prepareLaunch } from "./launch.js";
import { type OpenLog, startCopiers } from "./log-copier.js";
import { userFlags } from "./setpriv-flags.js";

/**
 * A task must outlive the agent, and its exit code and output must not get lost, so the agent cannot be its parent.
 * Each task gets a supervisor: a POSIX shell (a Node process would take 40 MB) in its own session.
 *
 *   agent --(detached)--> sh (supervisor) --> task, leader of its own session and process group
 *                                         --> a copier for each of the task's two pipes (`log-copier.ts`)
 *
 * - The inner shell writes its /proc stat line (PID and start time) to `task` and then execs the command, which keeps
 *   both (`launch.ts`). The supervisor writes its own line to `supervisor`.
 * - The task runs in the foreground, because a shell's background jobs start with SIGINT and SIGQUIT ignored, and
 *   SIGINT is the default kill signal. `setsid` gives it a process group that can be killed without the supervisor.
 * - When the task has exited, the supervisor kills the rest of its process group (the ID cannot have been reused that
 *   fast) and of its cgroup. It waits until the copiers have emptied the pipes, for four seconds at most, because
 *   without a cgroup a daemon can keep them open.
 * - It then writes `exit`. One write of one short line is atomic enough, since readers ignore a line without its
 *   newline. `exit` is filled with spaces before the task starts and overwritten in place, which works on a full disk.
 *   For copy-on-write file systems, the supervisor also exits with the task's code.
 *
 * /proc/self gives the host's PID even in the task's PID namespace, because its own /proc is only in its chroot.
 */
const RECORD_TASK = `read -r steppe_stat </proc/self/stat
printf '%s\\n' "$steppe_stat" >"$1/task" || exit 126
shift`;

const RECORD_SUPERVISOR = `read -r stat </proc/self/stat
printf '%s\\n' "$stat" >"$0/supervisor"
printf '    ' >"$0/exit"`;

/** cgroup.procs lists a process of another PID namespace as 0, which `kill` would take for the caller's own group. */
const CLEAN_UP = `code=$?
read -r pid stat <"$0/task" && kill -s KILL -- "-$pid"
for pause in 0.002 0.004 0.01 0.02 0.05 0.1 0.2 0.3 0.3 0.5 0.5 1 1 0; do
  busy=
  if [ -n "$cgroup" ]; then
    [ ! -e "$cgroup/cgroup.kill" ] || echo 1 >"$cgroup/cgroup.kill"
    while read -r pid; do [ "$pid" -gt 0 ] && kill -s KILL "$pid" && busy=1; done <"$cgroup/cgroup.procs"
  fi
  for pid in $copiers; do kill -0 $pid && busy=1; done
  [ -n "$busy" ] || break
  sleep $pause
done
printf '%3s\\n' "$code" 1<>"$0/exit"
[ -z "$busy" ] || kill -s KILL 0
exit "$code"`;

export interface SupervisedCommand extends LaunchSettings, Pick<TaskConfig, "beforeLaunch"> {
  /** Private directory of this task: holds `boot`, `supervisor`, `task`, `exit`, and the pipes. */
  directory: string;
  /** A command prefix that enters the task's isolation. It may fork. May be empty. */
  prefix: readonly string[];
  /** The program's absolute path and its arguments, preceded by `setsid` and other programs that do not fork. */
  command: readonly string[];
  workingDirectory: string;
  logs: TaskLogs | undefined;
  /** The cgroup whose processes are killed when the task exits. */
  cgroup: Cgroup | undefined;
  /** The user of the supervisor itself, if `command` cannot switch to it: see `enterAs`. */
  ids: { uid: number; gid: number } | undefined;
}

/** The contents of a supervisor's directory. */
export interface SupervisorState {
  /** A start was attempted since the machine last booted. */
  attempted: boolean;
  supervisor: ProcessIdentity | undefined;
  task: ProcessIdentity | undefined;
  exitCode: number | undefined;
}

/** Starts the supervisor and waits until the task has a process. `onExit` is called when the supervisor exits. */
export async function startSupervisor(
  command: SupervisedCommand,
  clock: Clock,
  onExit: (exitCode: number | null) => void,
): Promise<ProcessIdentity> {
  const { directory, ids } = command;
  await rm(directory, { recursive: true, force: true });
  // The supervisor's user must be able to traverse the parent directory, but not to list it.
  await mkdir(path.dirname(directory), { recursive: true, mode: 0o711 });
  await mkdir(directory, { mode: 0o700 });
  if (ids) await chown(directory, ids.uid, ids.gid);
  await command.beforeLaunch?.({ supervisorDirectory: directory });
  // Record the attempt first, so that the next agent looks for the task if this one dies right after the spawn.
  await writeFile(path.join(directory, "boot"), await bootId());
  const launch = prepareLaunch(command);
  const inner = ["/bin/sh", "-c", `${RECORD_TASK}\n${launch.script}`, "steppe-task", directory];
  const opened: FileHandle[] = [];
  let failure: Error | undefined;
  try {
    const run = await runLines(command.logs, opened);
    const join = joinLines({ files: await supervisorJoinFiles(command.cgroup), required: false });
    const cgroup = `cgroup=${quoted(command.cgroup?.directory ?? "")}`;
    const script = [RECORD_SUPERVISOR, ...join, cgroup, run, CLEAN_UP].join("\n");
    const [program, ...args] = [...(await closeDescriptors(3 + opened.length)), "/bin/sh", "-c", script, directory];
    const child = spawn(program, [...args, ...command.prefix, ...inner, ...command.command], {
      cwd: command.workingDirectory,
      env: launch.env,
      detached: true,
      stdio: ["ignore", "ignore", "ignore", ...opened.map(({ fd }) => fd)],
      ...ids,
    });
    child.on("error", (error) => (failure = error));
    child.on("exit", (exitCode) => {
      failure ??= new Error("its setup has failed: the task's stderr log says why");
      onExit(exitCode);
    });
    child.unref();
  } finally {
    for (const handle of opened) await handle.close();
  }
  return await waitForTask(directory, clock, () => failure);
}

/**
 * The supervisor's lines that run the task. Adds the descriptors that they need to `opened`. The subshell keeps the
 * shell's own message about a killed child out of the task's log.
 */
async function runLines(logs: TaskLogs | undefined, opened: FileHandle[]): Promise<string> {
  if (!logs) return '(exec "$@")';
  const open = async (file: string): Promise<OpenLog> => {
    const handle = await openLog(file);
    opened.push(handle);
    return { file, size: (await handle.stat()).size };
  };
  const copiers = startCopiers(await open(logs.stdoutPath), await open(logs.stderrPath), logs.rotation);
  opened.push(await openDirectory(path.dirname(logs.stdoutPath)));
  return `${copiers}\n(exec "$@" >"$0/stdout" 2>"$0/stderr")`;
}

/**
 * Extends a command prefix so that it switches to the user last, because only root can enter a network namespace.
 * `setpriv` also sets the supplementary groups. If it is missing or is BusyBox's, `nsenter` switches the user, or else
 * Node's `spawn` does with the returned `ids`.
 */
export async function enterAs(
  enter: readonly string[],
  user: TaskUser | undefined,
): Promise<{ enter: readonly string[]; ids?: { uid: number; gid: number } }> {
  if (!user) return { enter };
  const { uid, gid } = user;
  const setpriv = process.getuid?.() === 0 ? await (setprivPath ??= findSetpriv()) : undefined;
  if (setpriv !== undefined) return { enter: [...enter, setpriv, ...userFlags(user)] };
  return enter.length > 0 ? { enter: [...enter, `--setgid=${gid}`, `--setuid=${uid}`] } : { enter, ids: { uid, gid } };
}

let setprivPath: Promise<string | undefined> | undefined;

async function findSetpriv(): Promise<string | undefined> {
  const found = await findPrograms(["setpriv"]);
  return typeof found === "string" || (await findLimitedProgram([found.setpriv])) ? undefined : found.setpriv;
}

export const START_TIMEOUT_MS = 20_000;

async function waitForTask(directory: string, clock: Clock, failureOf: () => unknown): Promise<ProcessIdentity> {
  const deadlineMs = clock.monotonicMs() + START_TIMEOUT_MS;
  const backoff = new Backoff({ minMs: 2, maxMs: 50, random: systemRandom });
  for (;;) {
    // Check this before reading, because a short task can have exited already.
    const failure = failureOf();
    const task = identity(await readIfExists(path.join(directory, "task")));
    if (task) return task;
    if (failure !== undefined) throw errors.supervisorFailed({ reason: errorMessage(failure) }, failure);
    if (clock.monotonicMs() > deadlineMs) throw errors.supervisorFailed({ reason: "the supervisor did not start" });
    await sleep(clock, backoff.nextMs());
  }
}

/** Reads the files of a supervisor that this agent or an earlier one started. */
export async function readSupervisor(directory: string): Promise<SupervisorState> {
  const [boot, supervisor, task, exit] = await Promise.all(
    ["boot", "supervisor", "task", "exit"].map((name) => readIfExists(path.join(directory, name))),
  );
  return {
    attempted: boot !== undefined && boot === (await bootId()),
    supervisor: identity(supervisor),
    task: identity(task),
    exitCode: exit !== undefined && /^ *\d+\n/.test(exit) ? Number.parseInt(exit, 10) : undefined,
  };
}

/** When the task has started or exited, by the file that records it. Undefined if that file is missing. */
export function recordedAtMs(directory: string, file: "task" | "exit"): Promise<number | undefined> {
  return lstat(path.join(directory, file)).then(
    ({ mtimeMs }) => Math.floor(mtimeMs),
    () => undefined,
  );
}

/** Whether the supervisor copies the task's output. The tasks of earlier releases write directly to their log files. */
export function hasPipes(directory: string): Promise<boolean> {
  return access(path.join(directory, "stdout")).then(
    () => true,
    () => false,
  );
}

/** Whether the supervisor or its task still runs. */
export async function isSupervising(state: SupervisorState): Promise<boolean> {
  if (!state.attempted) return false;
  if (state.supervisor && isAliveSync(state.supervisor)) return true;
  return state.task !== undefined && (await isAlive(state.task));
}

function identity(line: string | undefined): ProcessIdentity | undefined {
  if (!line?.endsWith("\n")) return undefined;
  const stat = parseProcessStat(line);
  return stat && { pid: stat.pid, startTicks: stat.startTicks };
}

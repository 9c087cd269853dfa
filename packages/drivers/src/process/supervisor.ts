import { spawn } from "node:child_process";
import { chown, type FileHandle, mkdir, open, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  bootId,
  findPrograms,
  findLimitedProgram,
  isAlive,
  openLog,
  parseProcessStat,
  type ProcessIdentity,
  quoted,
  type TaskUser,
} from "@steppe/linux";
import { Backoff, type Clock, errorMessage, sleep, systemRandom } from "@steppe/shared";
import { readIfExists } from "@steppe/shared/small-file";

import { errors } from "../contract/errors.js";

/**
 * A task must outlive the agent, and its exit code must not get lost, so the agent cannot be its parent. Each task gets
 * a supervisor: a POSIX shell (1 MB, where a Node process would take 40) in its own session.
 *
 *   agent --(detached)--> sh (supervisor) --> task, leader of its own session and process group
 *
 * - The inner shell writes its /proc stat line (PID and start time) to `task` and then execs the command, which keeps
 *   both. The supervisor writes its own line to `supervisor`.
 * - The file `names`, if it exists, restores the environment variables that shells drop.
 * - The task runs in the foreground, because a shell's background jobs start with SIGINT and SIGQUIT ignored, and
 *   SIGINT is the default kill signal. `setsid` gives it a process group that can be signaled without the supervisor.
 * - When the task has exited, the supervisor kills the rest of its group (the ID cannot have been reused that fast) and
 *   writes `exit`. One write of one short line is atomic enough, since readers ignore a line without its newline.
 * - `exit` is filled with spaces before the task starts and overwritten in place, which works on a full disk. For
 *   copy-on-write file systems, the supervisor also exits with the task's code.
 *
 * /proc/self gives the host's PID even in the task's PID namespace, because its own /proc is only in its chroot.
 *
 * Apart from setsid, the scripts use only builtins, because PATH is the task's. They use only positional parameters and
 * `steppe_` names, because an assignment to a variable that the task's environment exports would leak into it.
 */
const INNER_SCRIPT = `read -r steppe_stat </proc/self/stat
printf '%s\\n' "$steppe_stat" >"$1/task" || exit 126
steppe_names=$1/names
shift
[ ! -r "$steppe_names" ] || . "$steppe_names"
exec "$@"`;

/** Valid shell variable names. Shells drop other variables, such as `discovery.type`, from the environment. */
const SHELL_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

const SUPERVISOR_SCRIPT = `read -r steppe_stat </proc/self/stat
printf '%s\\n' "$steppe_stat" >"$0/supervisor"
printf '    ' >"$0/exit"
"$@"
steppe_code=$?
read -r steppe_pid steppe_stat <"$0/task" && kill -s KILL -- "-$steppe_pid" 2>/dev/null
printf '%3s\\n' "$steppe_code" 1<>"$0/exit"
exit "$steppe_code"`;

export interface SupervisedCommand {
  /** Private directory of this task: holds `boot`, `supervisor`, `task` and `exit`. */
  directory: string;
  /** A command prefix for the supervisor and its descendants, such as one that enters a network. May be empty. */
  enter: readonly string[];
  /** A command prefix for the task alone, which enters its isolation. May be empty. */
  prefix: readonly string[];
  /** The program's absolute path and its arguments, preceded by `setsid`. */
  command: readonly string[];
  env: Readonly<Record<string, string>>;
  workingDirectory: string;
  stdoutPath: string | undefined;
  stderrPath: string | undefined;
  user: TaskUser | undefined;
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
  const { directory, user } = command;
  await rm(directory, { recursive: true, force: true });
  // The task's user must be able to traverse the parent directory, but not to list it.
  await mkdir(path.dirname(directory), { recursive: true, mode: 0o711 });
  await mkdir(directory, { mode: 0o700 });
  if (user) await chown(directory, user.uid, user.gid);
  // Record the attempt first, so that the next agent looks for the task if this one dies right after the spawn.
  await writeFile(path.join(directory, "boot"), await bootId());
  await writeNames(command);
  const outputs: FileHandle[] = [];
  const inner = ["/bin/sh", "-c", INNER_SCRIPT, "steppe-task"];
  let spawnError: unknown;
  try {
    for (const file of [command.stdoutPath, command.stderrPath]) outputs.push(await openOutput(file));
    const { enter, ids } = await enterAs(command.enter, user);
    const [program = "", ...args] = [...enter, "/bin/sh", "-c", SUPERVISOR_SCRIPT, directory];
    const child = spawn(program, [...args, ...command.prefix, ...inner, directory, ...command.command], {
      cwd: command.workingDirectory,
      env: { ...command.env },
      detached: true,
      stdio: ["ignore", ...outputs.map(({ fd }) => fd)],
      ...ids,
    });
    child.on("error", (error) => (spawnError = error));
    child.on("exit", onExit);
    child.unref();
  } finally {
    for (const output of outputs) await output.close();
  }
  return await waitForTask(directory, clock, () => spawnError);
}

/** Writes the variables that shells drop to a file that the inner shell sources. Arguments would be world-readable. */
async function writeNames({ directory, env, user }: SupervisedCommand): Promise<void> {
  const others = Object.entries(env).filter(([name]) => !SHELL_NAME.test(name));
  if (others.length === 0) return;
  const words = others.map(([name, value]) => quoted(`${name}=${value}`));
  const file = path.join(directory, "names");
  await writeFile(file, `set -- /usr/bin/env ${words.join(" ")} "$@"\n`, { mode: 0o600 });
  if (user) await chown(file, user.uid, user.gid);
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
  const { uid, gid, groups } = user;
  const setpriv = process.getuid?.() === 0 ? await (setprivPath ??= findSetpriv()) : undefined;
  if (setpriv !== undefined)
    return { enter: [...enter, setpriv, `--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join(",")}`] };
  return enter.length > 0 ? { enter: [...enter, `--setgid=${gid}`, `--setuid=${uid}`] } : { enter, ids: { uid, gid } };
}

let setprivPath: Promise<string | undefined> | undefined;

async function findSetpriv(): Promise<string | undefined> {
  const found = await findPrograms(["setpriv"]);
  return typeof found === "string" || (await findLimitedProgram([found.setpriv])) ? undefined : found.setpriv;
}

/** Output is appended, so that rotation can truncate the file under the writer. */
const openOutput = (file: string | undefined): Promise<FileHandle> =>
  file === undefined ? open("/dev/null", "w") : openLog(file);

const START_TIMEOUT_MS = 20_000;

async function waitForTask(directory: string, clock: Clock, spawnError: () => unknown): Promise<ProcessIdentity> {
  const deadlineMs = clock.monotonicMs() + START_TIMEOUT_MS;
  const backoff = new Backoff({ minMs: 2, maxMs: 50, random: systemRandom });
  for (;;) {
    const failure = spawnError();
    if (failure !== undefined) throw errors.supervisorFailed({ reason: errorMessage(failure) }, failure);
    const task = identity(await readIfExists(path.join(directory, "task")));
    if (task) return task;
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
    exitCode: exit?.endsWith("\n") ? Number(exit) : undefined,
  };
}

/** Whether the supervisor or its task still runs. */
export async function isSupervising(state: SupervisorState): Promise<boolean> {
  if (!state.attempted) return false;
  for (const process of [state.supervisor, state.task]) if (process && (await isAlive(process))) return true;
  return false;
}

function identity(line: string | undefined): ProcessIdentity | undefined {
  if (!line?.endsWith("\n")) return undefined;
  const stat = parseProcessStat(line);
  return stat && { pid: stat.pid, startTicks: stat.startTicks };
}

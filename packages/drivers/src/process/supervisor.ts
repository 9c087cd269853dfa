import { spawn } from "node:child_process";
import { chown, type FileHandle, mkdir, open, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  bootId,
  findPrograms,
  findReduced,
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
 * A task has to outlive the agent and its exit code must not get lost, so the agent cannot be its parent's only witness.
 * Each task gets a supervisor, a POSIX shell (1 MB; a Node process would take 40) in a session of its own:
 *
 *   agent --(detached)--> sh (supervisor) --> task, leader of its own session and process group
 *
 * - The inner shell writes its /proc stat line (process number and start time) to `task` and becomes the command by exec,
 *   which keeps both. The supervisor does the same for itself in `supervisor`.
 * - `names`, where it is there, puts variables back that the shells cannot carry.
 * - The task runs in the foreground: a shell's background jobs start with SIGINT and SIGQUIT ignored, and SIGINT is the
 *   default kill signal. `setsid` gives it a process group that signals reach without reaching the supervisor.
 * - When the task has ended, the supervisor kills what is left of its group (the number cannot have been reused that
 *   fast), then writes `exit`. One write of one short line is atomic enough: a line without its newline does not count.
 * - `exit` is filled with spaces before the task starts and overwritten in place, which needs no room on a full disk.
 *   For file systems that copy on write, the supervisor also exits with the task's code.
 *
 * /proc/self is the number on this machine, also where the task has a number space of its own but not yet its own /proc.
 *
 * Only builtins are used besides setsid, since PATH is the task's. The scripts keep to positional parameters and
 * `steppe_` names: an assignment to a variable that the task's environment exports would leak into it.
 */
const INNER_SCRIPT = `read -r steppe_stat </proc/self/stat
printf '%s\\n' "$steppe_stat" >"$1/task" || exit 126
steppe_names=$1/names
shift
[ ! -r "$steppe_names" ] || . "$steppe_names"
exec "$@"`;

/** What shells can spell: they drop other variables, such as \`discovery.type\`, on the way to the task. */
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
  /** What leads the supervisor and all below it to where the task belongs, such as its network; empty for the machine's own places. */
  enter: readonly string[];
  /** What leads into the task's isolation, and runs the rest of its arguments there; empty for none. */
  prefix: readonly string[];
  /** The program, by its absolute path, and its arguments; `setsid` first. */
  command: readonly string[];
  env: Readonly<Record<string, string>>;
  workingDirectory: string;
  stdoutPath: string | undefined;
  stderrPath: string | undefined;
  user: TaskUser | undefined;
}

/** What a supervisor's directory tells. */
export interface SupervisorState {
  /** A start was begun on this boot of the machine. */
  begun: boolean;
  supervisor: ProcessIdentity | undefined;
  task: ProcessIdentity | undefined;
  exitCode: number | undefined;
}

/** Starts the supervisor and waits until the task has a process. `onEnd` is called when the supervisor has gone. */
export async function startSupervisor(
  command: SupervisedCommand,
  clock: Clock,
  onEnd: (exitCode: number | null) => void,
): Promise<ProcessIdentity> {
  const { directory, user } = command;
  await rm(directory, { recursive: true, force: true });
  // A user has to get through to the task's directory, and need not list others'.
  await mkdir(path.dirname(directory), { recursive: true, mode: 0o711 });
  await mkdir(directory, { mode: 0o700 });
  if (user) await chown(directory, user.uid, user.gid);
  // Marks the attempt before it is made: an agent that dies right after the spawn looks for the task on its return.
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
    child.on("exit", onEnd);
    child.unref();
  } finally {
    for (const output of outputs) await output.close();
  }
  return await waitForTask(directory, clock, () => spawnError);
}

/** Has the inner shell hand over the variables that shells drop. A file, and not an argument, since everybody may read those. */
async function writeNames({ directory, env, user }: SupervisedCommand): Promise<void> {
  const others = Object.entries(env).filter(([name]) => !SHELL_NAME.test(name));
  if (others.length === 0) return;
  const words = others.map(([name, value]) => quoted(`${name}=${value}`));
  const file = path.join(directory, "names");
  await writeFile(file, `set -- /usr/bin/env ${words.join(" ")} "$@"\n`, { mode: 0o600 });
  if (user) await chown(file, user.uid, user.gid);
}

/**
 * Only root may enter a network: who does, becomes the user on the way in. `setpriv` gives him his groups; where it is missing, or BusyBox's, `ids`
 * are what Node can do by itself.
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
  return typeof found === "string" || (await findReduced([found.setpriv])) ? undefined : found.setpriv;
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

/** Reads what is known about a task of an earlier agent (or of this one). */
export async function readSupervisor(directory: string): Promise<SupervisorState> {
  const [boot, supervisor, task, exit] = await Promise.all(
    ["boot", "supervisor", "task", "exit"].map((name) => readIfExists(path.join(directory, name))),
  );
  return {
    begun: boot !== undefined && boot === (await bootId()),
    supervisor: identity(supervisor),
    task: identity(task),
    exitCode: exit?.endsWith("\n") ? Number(exit) : undefined,
  };
}

/** Whether the supervisor or its task still runs. */
export async function isSupervising(state: SupervisorState): Promise<boolean> {
  if (!state.begun) return false;
  for (const process of [state.supervisor, state.task]) if (process && (await isAlive(process))) return true;
  return false;
}

function identity(line: string | undefined): ProcessIdentity | undefined {
  if (!line?.endsWith("\n")) return undefined;
  const stat = parseProcessStat(line);
  return stat && { pid: stat.pid, startTicks: stat.startTicks };
}

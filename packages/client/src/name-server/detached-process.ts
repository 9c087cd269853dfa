// Starts and watches the processes that outlive the agent.
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { dirname } from "node:path";
import type { Readable, Writable } from "node:stream";

import { closeDescriptors } from "@steppe/drivers";
import { trySignal } from "@steppe/linux";
import { BACKGROUND, type Clock } from "@steppe/shared";
import { HEARTBEAT_MS } from "@steppe/sidecar";

import { PROGRAM_PATH } from "../network/run-program.js";

export type DetachedProcess = ChildProcessByStdio<Writable, Readable, null>;

/** The keeper prints this after each kill of its process. */
export const KILLED = "killed";

/**
 * The keeper only waits, so it uses no processor time, and the OOM killer prefers its far larger process. Any other end
 * than by SIGKILL or SIGTERM would repeat itself, and is left to the agent. The subshell takes the SIGPIPE of an agent
 * that has exited. The two files are those of `KeptState`. Without them the process runs once.
 */
const KEEPER = `PATH=${PROGRAM_PATH} template=$1/steppe-kept.XXXXXX
shift
a=$(mktemp "$template") && b=$(mktemp "$template") && command exec 3<>"$a" 4<>"$b"
status=$?
rm -f "$a" "$b"
[ $status = 0 ] || { "$@" 3</dev/null 4</dev/null; exit; }
while :; do
  "$@"
  status=$?
  case $status in 137 | 143) (echo ${KILLED}); sleep 0.2 ;; *) exit $status ;; esac
done`;

const nodeCommand = (program: string): string[] => [process.execPath, "--max-semi-space-size=1", program];

const detach = ([file = "", ...args]: readonly string[], cwd: string, env = {}): DetachedProcess =>
  spawn(file, args, { cwd, env, detached: true, stdio: ["pipe", "pipe", "ignore"] });

export const startDetached = (program: string, args: readonly string[], cwd: string): DetachedProcess =>
  detach([...nodeCommand(program), ...args], cwd);

/** The command prefix for `startKept`, which keeps the files of the agent's databases from the shell. */
export const keeperPrefix = async (): Promise<string[]> => [
  ...(await closeDescriptors(3)),
  "/bin/sh",
  "-c",
  'eval "$KEEPER"',
  "steppe-keeper",
];

/**
 * Starts `node PROGRAM SOCKET` under a keeper: a shell that starts it again after a kill, with the same pipes, also
 * while no agent runs. Returns the keeper, which leads the process group of both. The kept state uses the file system
 * of `stateDirectory`.
 */
export const startKept = (
  prefix: readonly string[],
  program: string,
  socketFile: string,
  cwd: string,
  stateDirectory = dirname(socketFile),
): DetachedProcess => detach([...prefix, stateDirectory, ...nodeCommand(program), socketFile], cwd, { KEEPER });

export function killKept(keeper: DetachedProcess | undefined): void {
  if (keeper?.pid) trySignal(-keeper.pid, "SIGKILL");
}

/** Calls `onStall` when too many heartbeats in a row are missing. Counting them ignores a pause of the agent. */
export function watchHeartbeats(
  source: Readable,
  clock: Clock,
  missedMax: Record<"starting" | "running", number>,
  onStall: () => void,
  intervalMs = HEARTBEAT_MS,
): void {
  let remaining = missedMax.starting;
  const timer = clock.every(intervalMs, () => --remaining === 0 && onStall(), BACKGROUND);
  source.on("data", () => (remaining = missedMax.running)).on("close", () => timer.clear());
}

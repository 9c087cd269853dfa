import { type ChildProcess, type ChildProcessWithoutNullStreams, execFile, spawn } from "node:child_process";
import { readlink } from "node:fs/promises";
import * as os from "node:os";
import { PassThrough } from "node:stream";

import { childrenOf, isExecutable, quoted } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { closeDescriptors, type LaunchSettings, prepareLaunch } from "./launch.js";

export interface ExecContext extends LaunchSettings {
  readonly workingDirectory: string;
  readonly user: { readonly uid: number; readonly gid: number } | undefined;
  /** A command prefix that enters the task's isolation, such as `nsenter` and its arguments. May be empty. */
  readonly prefix: readonly string[];
}

const SCRIPT = ["/usr/bin/script", "/bin/script"];
/** How long a terminal may take to appear, in steps of 20 ms. */
const TERMINAL_STEPS = 100;

/** Starts a command in a task's context, as a local process. @throws `noTerminal`, `supervisorFailed` */
export async function startExec(request: ExecRequest, context: ExecContext): Promise<ExecProcess> {
  const launch = prepareLaunch(request.tty ? { ...context, env: { TERM: "xterm-256color", ...context.env } } : context);
  const command = ["/bin/sh", "-c", launch.script, "steppe-exec", ...context.prefix, ...request.command];
  return await (request.tty ? startWithTerminal : startPlain)(command, { ...context, env: launch.env });
}

async function startPlain(command: readonly string[], context: ExecContext): Promise<ExecProcess> {
  const child = await spawnCommand(command, context);
  return {
    stdin: child.stdin,
    stdout: child.stdout,
    stderr: child.stderr,
    exited: exitOf(child),
    resize: () => Promise.resolve(),
    kill: () => killGroup(child),
  };
}

/**
 * Node cannot create a pseudo-terminal without a native module, so util-linux's `script` creates one and copies between
 * it and its own pipes. The size is set on the terminal device, and the kernel sends the command SIGWINCH.
 */
async function startWithTerminal(command: readonly string[], context: ExecContext): Promise<ExecProcess> {
  const script = await firstExecutable(SCRIPT);
  if (script === undefined) throw errors.noTerminal();
  // `script` runs the line with $SHELL. The task's own value is set later, with the rest of its environment.
  const line = `unset SHELL; exec ${command.map(quoted).join(" ")}`;
  const child = await spawnCommand([script, "--quiet", "--flush", "--return", "--command", line, "/dev/null"], {
    ...context,
    env: { ...context.env, SHELL: "/bin/sh" },
  });
  const stdout = new PassThrough();
  child.stdout.pipe(stdout);
  child.stderr.pipe(stdout, { end: false });
  return {
    stdin: child.stdin,
    stdout,
    stderr: undefined,
    exited: exitOf(child),
    resize: ({ height, width }) => resizeTerminal(child, height, width),
    kill: () => killGroup(child),
  };
}

async function spawnCommand(command: readonly string[], context: ExecContext): Promise<ChildProcessWithoutNullStreams> {
  const [program = "", ...args] = [...(await closeDescriptors(3)), ...command];
  const child = spawn(program, args, {
    cwd: context.workingDirectory,
    env: context.env,
    detached: true,
    ...context.user,
  });
  // Ignore EPIPE from writing to a command that has exited: the exit is reported separately.
  (child as ChildProcess).stdin?.on("error", () => undefined);
  return await new Promise((resolve, reject) => {
    child.once("spawn", () => resolve(child));
    child.once("error", (error) => reject(errors.supervisorFailed({ reason: error.message }, error)));
  });
}

function exitOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once("exit", (code, signal) => resolve(code ?? 128 + (signal ? os.constants.signals[signal] : 0)));
  });
}

/** The child leads its own session, so killing its group kills its descendants too. */
function killGroup(child: ChildProcess): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  try {
    process.kill(-child.pid, "SIGKILL");
  } catch {
    child.kill("SIGKILL");
  }
}

async function resizeTerminal(child: ChildProcess, height: number, width: number): Promise<void> {
  const device = await terminalOf(child);
  if (device === undefined) return;
  await new Promise<void>((resolve) => {
    // Ignore errors: the terminal may have been closed.
    execFile("stty", ["-F", device, "rows", String(height), "cols", String(width)], () => resolve());
  });
}

/** Finds the terminal device that `script` created, which is the stdin of its child. */
async function terminalOf(child: ChildProcess): Promise<string | undefined> {
  const { pid } = child;
  if (pid === undefined) return undefined;
  for (let step = 0; step < TERMINAL_STEPS && child.exitCode === null && child.signalCode === null; step++) {
    for (const other of await childrenOf(pid)) {
      const device = await readlink(`/proc/${other}/fd/0`).catch(() => "");
      if (device.startsWith("/dev/pts/")) return device;
    }
    await sleep(systemClock, 20);
  }
  return undefined;
}

async function firstExecutable(files: readonly string[]): Promise<string | undefined> {
  for (const file of files) if (await isExecutable(file)) return file;
  return undefined;
}

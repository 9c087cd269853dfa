import { type ChildProcess, execFile, spawn } from "node:child_process";
import { readFile, readlink } from "node:fs/promises";
import * as os from "node:os";
import { PassThrough } from "node:stream";

import { isExecutable, quoted } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import { errors } from "../contract/errors.js";

export interface ExecContext {
  readonly env: Readonly<Record<string, string>>;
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
  const [program = "", ...args] = [...context.prefix, ...request.command];
  return request.tty ? await startWithTerminal(program, args, context) : await startPlain(program, args, context);
}

async function startPlain(program: string, args: readonly string[], context: ExecContext): Promise<ExecProcess> {
  const child = spawn(program, [...args], options(context, { ...context.env }));
  await spawned(child);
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
async function startWithTerminal(program: string, args: readonly string[], context: ExecContext): Promise<ExecProcess> {
  const script = await firstExecutable(SCRIPT);
  if (script === undefined) throw errors.noTerminal();
  // `script` runs the command with $SHELL, which must be /bin/sh. The task's own value is restored for the command.
  const { SHELL: shell } = context.env;
  const restore = shell === undefined ? "unset SHELL; " : `SHELL=${quoted(shell)}; `;
  const line = `${restore}exec ${[program, ...args].map(quoted).join(" ")}`;
  const env = { TERM: "xterm-256color", ...context.env, SHELL: "/bin/sh" };
  const child = spawn(
    script,
    ["--quiet", "--flush", "--return", "--command", line, "/dev/null"],
    options(context, env),
  );
  await spawned(child);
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

function options(context: ExecContext, env: Record<string, string>) {
  return {
    cwd: context.workingDirectory,
    env,
    detached: true,
    stdio: ["pipe", "pipe", "pipe"] as ["pipe", "pipe", "pipe"],
    ...(context.user ?? {}),
  };
}

function spawned(child: ChildProcess): Promise<void> {
  // Ignore EPIPE from writing to a command that has exited: the exit is reported separately.
  child.stdin?.on("error", () => undefined);
  return new Promise((resolve, reject) => {
    child.once("spawn", resolve);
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
  for (let step = 0; step < TERMINAL_STEPS && child.exitCode === null && child.signalCode === null; step++) {
    const children = await readFile(`/proc/${pid}/task/${pid}/children`, "utf8").catch(() => "");
    for (const other of children.trim().split(" ").filter(Boolean)) {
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

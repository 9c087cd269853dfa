import { type ChildProcess, execFile, spawn } from "node:child_process";
import { readFile, readlink } from "node:fs/promises";
import * as os from "node:os";
import { PassThrough } from "node:stream";

import { isExecutable, quoted } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";

import type { ExecProcess, ExecRequest } from "../contract/driver.js";
import { errors } from "../contract/errors.js";

export interface ExecPlace {
  readonly env: Readonly<Record<string, string>>;
  readonly workingDirectory: string;
  readonly user: { readonly uid: number; readonly gid: number } | undefined;
  /** What leads into the task's isolation, such as `nsenter` and its arguments; empty for none. */
  readonly prefix: readonly string[];
}

const SCRIPT = ["/usr/bin/script", "/bin/script"];
/** How long a terminal may take to appear, in steps of 20 ms. */
const TERMINAL_STEPS = 100;

/** Starts a command beside a task, as a process of this machine. @throws `noTerminal`, or what the system says */
export async function startExec(request: ExecRequest, place: ExecPlace): Promise<ExecProcess> {
  const [program = "", ...args] = [...place.prefix, ...request.command];
  return request.tty ? await startWithTerminal(program, args, place) : await startPlain(program, args, place);
}

async function startPlain(program: string, args: readonly string[], place: ExecPlace): Promise<ExecProcess> {
  const child = spawn(program, [...args], options(place, { ...place.env }));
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
 * Node cannot make a pseudo-terminal without a native module, but `script` of util-linux can: it copies between its own pipes and a terminal
 * that it makes for the command. The size is set on the terminal's device, and the kernel tells the command (SIGWINCH).
 */
async function startWithTerminal(program: string, args: readonly string[], place: ExecPlace): Promise<ExecProcess> {
  const script = await firstExecutable(SCRIPT);
  if (script === undefined) throw errors.noTerminal();
  // `script` starts the command by the shell of its environment: the task's own SHELL is given back to the command.
  const { SHELL: shell } = place.env;
  const restore = shell === undefined ? "unset SHELL; " : `SHELL=${quoted(shell)}; `;
  const line = `${restore}exec ${[program, ...args].map(quoted).join(" ")}`;
  const env = { TERM: "xterm-256color", ...place.env, SHELL: "/bin/sh" };
  const child = spawn(script, ["--quiet", "--flush", "--return", "--command", line, "/dev/null"], options(place, env));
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

function options(place: ExecPlace, env: Record<string, string>) {
  return {
    cwd: place.workingDirectory,
    env,
    detached: true,
    stdio: ["pipe", "pipe", "pipe"] as ["pipe", "pipe", "pipe"],
    ...(place.user ?? {}),
  };
}

function spawned(child: ChildProcess): Promise<void> {
  // Writing to a command that has ended is nobody's failure: its end is told by its exit.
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

/** A process of its own session ends with all that it has started. */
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
    // A terminal that has gone has no size.
    execFile("stty", ["-F", device, "rows", String(height), "cols", String(width)], () => resolve());
  });
}

/** The terminal of the command that `script` runs: what its child has as its input. */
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

// Runs a program for as long as it needs, but no longer than this process lives.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";

import { BACKGROUND, inBackground, systemClock, type Timer } from "@steppe/shared";

import { findPrograms } from "../programs.js";

export const SYSTEM_ENVIRONMENT = { PATH: "/usr/sbin:/usr/bin:/sbin:/bin", LC_ALL: "C" };
/** Time for the program to clean up. */
const KILL_DELAY_MS = 5000;
const ERROR_LINES_KEPT = 3;

export interface ChildOptions {
  readonly signal: AbortSignal;
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** If it throws, the program is stopped, and the run rejects with that error. */
  readonly input?: AsyncIterable<Uint8Array | string> | undefined;
  /** Takes the output in place of `onLine`. It is not ended. */
  readonly output?: Writable | undefined;
  readonly onLine?: (line: string) => void;
  readonly onErrorLine?: (line: string) => void;
  readonly onStart?: (pid: number) => void;
  /** Default: only 0. `any` is for a caller that has its own messages. */
  readonly codes?: readonly number[] | "any";
  /** Default: SIGTERM, and SIGKILL a little later. */
  readonly stopSignal?: "SIGKILL";
}

/** Resolves with the exit code. It settles only after the program has exited, also if the signal aborts. */
export async function runChild(command: readonly string[], options: ChildOptions): Promise<number> {
  const { input, output, onLine, codes = [0], stopSignal = "SIGTERM" } = options;
  const found = await findPrograms(["setpriv"]);
  const prefix = typeof found === "string" ? [] : [found.setpriv, `--pdeathsig=${stopSignal.slice(3)}`];
  const [program = "", ...args] = [...prefix, ...command];
  const failed = new AbortController();
  const signal = AbortSignal.any([options.signal, failed.signal]);
  signal.throwIfAborted();
  const child = spawn(program, args, { env: { ...SYSTEM_ENVIRONMENT, ...options.environment }, cwd: "/" });
  child.on("error", (error) => failed.abort(error));
  const closed = new Promise<number | null>((resolve) => child.on("close", resolve));
  let killTimer: Timer | undefined;
  const stop = (): void => {
    child.kill(stopSignal);
    child.stdin.destroy();
    child.stdout.unpipe().resume();
    killTimer = systemClock.after(KILL_DELAY_MS, () => child.kill("SIGKILL"), BACKGROUND);
  };
  signal.addEventListener("abort", stop);
  if (child.pid !== undefined) options.onStart?.(child.pid);
  let errorLines: string[] = [];
  createInterface(child.stderr).on("line", (line) => {
    errorLines = [...errorLines, line].slice(-ERROR_LINES_KEPT);
    options.onErrorLine?.(line);
  });
  if (output) child.stdout.pipe(output, { end: false });
  else createInterface(child.stdout).on("line", (line) => onLine?.(line));
  // A program that does not read all its input has an exit code that says why.
  inBackground(pipeline(abortingOnError(input, failed), child.stdin).catch(() => undefined));
  const code = (await closed) ?? -1;
  signal.removeEventListener("abort", stop);
  killTimer?.clear();
  signal.throwIfAborted();
  if (codes === "any" || codes.includes(code)) return code;
  throw new Error(errorLines.join("; ") || `${command[0]} has exited with ${child.signalCode ?? code}`);
}

async function* abortingOnError(input: ChildOptions["input"], failed: AbortController) {
  try {
    for await (const chunk of input ?? []) yield chunk;
  } catch (error) {
    failed.abort(error);
  }
}

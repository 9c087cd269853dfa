// One run of restic: its environment, its messages, and the end of a run whose store does not respond.
import { readFile, realpath } from "node:fs/promises";
import * as path from "node:path";

import { BACKGROUND, defineErrors, inBackground, isRecord, systemClock } from "@steppe/shared";

import { isExecutable } from "../programs.js";
import { type ChildOptions, runChild } from "./child-program.js";

const errors = defineErrors({
  resticMissing: { message: "restic 0.18 or newer is not installed. Steppe's packages bring it" },
  storeSilent: { message: "the repository has made no progress for {seconds} s{reason}" },
});

const WATCH_MS = 2000;
/** More than restic's own messages and failed requests amount to. */
const PROGRESS_BYTES = 256 * 1024;
const MESSAGE_CHARACTERS_MAX = 400;
const INHERITED = /^(https?|no)_proxy$/i;

export interface ResticAccess {
  readonly Location: string;
  readonly Environment: Readonly<Record<string, string>>;
  readonly Password: string;
}

/** A line of restic's output with `--json`. */
export interface ResticMessage {
  readonly message_type?: string;
  readonly message?: string;
  readonly error?: { readonly message?: string };
  readonly snapshot_id?: string;
  readonly bytes_done?: number;
  readonly bytes_restored?: number;
  readonly total_bytes?: number;
  readonly num_errors?: number;
}

export interface ResticRun extends Pick<ChildOptions, "signal" | "input" | "output"> {
  /** restic itself retries for a quarter of an hour. */
  readonly stallMs: number;
  readonly onProgress?: ((doneBytes: number, totalBytes: number) => void) | undefined;
}

export interface ResticOutcome {
  readonly code: number;
  /** The last line of the output that is no report of progress. */
  readonly result: string;
  /** The last errors, without secrets. */
  readonly reason: string;
  /** Whether something other than a file that was deleted meanwhile could not be read. */
  readonly hasFileErrors: boolean;
}

let program: string | undefined;

/** The packages have restic beside their Node. @throws `resticMissing` */
export async function findRestic(signal: AbortSignal): Promise<string> {
  for (const directory of [path.dirname(process.execPath), ...(process.env["PATH"] ?? "").split(":")]) {
    const file = path.join(directory, "restic");
    if (program !== undefined || !path.isAbsolute(file) || !(await isExecutable(file))) continue;
    // A link would lead nowhere in the confinement.
    const real = await realpath(file);
    const onLine = (line: string): void => {
      const [, major, minor] = /^restic (\d+)\.(\d+)/.exec(line) ?? [];
      if (Number(major) > 0 || Number(minor) >= 18) program = real;
    };
    await runChild([file, "version"], { signal, onLine, codes: "any" });
  }
  if (program === undefined) throw errors.resticMissing();
  return program;
}

export function parseMessage(line: string): ResticMessage {
  try {
    const parsed: unknown = line.startsWith("{") && JSON.parse(line);
    return isRecord(parsed) ? parsed : { message: line };
  } catch {
    return { message: line };
  }
}

/** @throws `storeSilent` */
export async function runRestic(
  command: readonly string[],
  access: ResticAccess,
  run: ResticRun,
): Promise<ResticOutcome> {
  const seen = { result: "", hasFileErrors: false, messages: [] as string[] };
  const reason = (): string => withoutSecrets(seen.messages.join("; "), access).slice(0, MESSAGE_CHARACTERS_MAX);
  const progress = { pid: 0, doneBytes: 0, markBytes: 0, stalledMs: 0 };
  const stalled = new AbortController();
  const watch = async (): Promise<void> => {
    const bytes = (await transferredBytes(progress.pid)) + progress.doneBytes;
    progress.stalledMs += WATCH_MS;
    if (bytes >= progress.markBytes + PROGRESS_BYTES) [progress.markBytes, progress.stalledMs] = [bytes, 0];
    if (progress.stalledMs >= run.stallMs)
      stalled.abort(errors.storeSilent({ seconds: run.stallMs / 1000, reason: reason() && `: ${reason()}` }));
  };
  const timer = systemClock.every(WATCH_MS, () => inBackground(watch()), BACKGROUND);
  const code = await runChild(command, {
    ...run,
    signal: AbortSignal.any([run.signal, stalled.signal]),
    environment: environmentOf(access),
    codes: "any",
    onStart: (pid) => (progress.pid = pid),
    onLine: (line) => {
      const message = parseMessage(line);
      if (message.message_type !== "status") return void (seen.result = line);
      progress.doneBytes = message.bytes_done ?? message.bytes_restored ?? 0;
      run.onProgress?.(progress.doneBytes, message.total_bytes ?? 0);
    },
    onErrorLine: (line) => {
      const { error, message = error?.message ?? "" } = parseMessage(line);
      if (error && message.endsWith("no such file or directory")) return;
      seen.hasFileErrors ||= error !== undefined;
      const text = message
        .replace(/^Fatal: |, retrying after \S+(?=:)/g, "")
        .replace(/\s+/g, " ")
        .trim();
      if (text !== "") seen.messages = [...seen.messages.filter((other) => other !== text), text].slice(-2);
    },
  }).finally(() => timer.clear());
  return { ...seen, code, reason: reason() || `it has exited with ${code}` };
}

const environmentOf = ({ Location, Environment, Password }: ResticAccess): Record<string, string | undefined> => ({
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => INHERITED.test(name))),
  ...Environment,
  RESTIC_REPOSITORY: Location,
  RESTIC_PASSWORD: Password,
  RESTIC_PROGRESS_FPS: "1",
});

/** What the process has read and written, on sockets too. */
async function transferredBytes(pid: number): Promise<number> {
  const text = await readFile(`/proc/${pid}/io`, "utf8").catch(() => "");
  return [...text.matchAll(/^[rw]char: (\d+)$/gm)].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

function withoutSecrets(text: string, { Environment }: ResticAccess): string {
  const secrets = Object.entries(Environment).filter(([name, value]) => value && /SECRET|TOKEN|PASSWORD/.test(name));
  return secrets.reduce((rest, [, value]) => rest.replaceAll(value, "***"), text.replace(/\/\/[^/\s]*@/g, "//"));
}

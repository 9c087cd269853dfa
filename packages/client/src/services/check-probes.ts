import type { ProbeFinding } from "@steppe/probes";
import { errorMessage, systemClock } from "@steppe/shared";

import type { TaskHandle } from "../drivers/driver.js";

/** What one look at a service has found, in Nomad's words. */
export interface ProbeResult {
  readonly status: "passing" | "warning" | "critical";
  readonly output: string;
  /** Of HTTP checks; 0 for others. */
  readonly code: number;
}

/** How much of an answer is kept. */
const OUTPUT_BYTES = 3072;

const passing = (output: string): ProbeResult => ({ status: "passing", output, code: 0 });
const critical = (output: string): ProbeResult => ({ status: "critical", output, code: 0 });

/** `kind`: what was asked for, such as "http". */
export function probeResult(kind: string, { status, reached, code, detail }: ProbeFinding): ProbeResult {
  if (status === "passing") return { status, output: `nomad: ${kind} ok`, code };
  // What an HTTP service answers speaks for itself.
  return { status, output: reached && code !== 0 ? detail : `nomad: ${detail}`, code };
}

/** A command beside the task: 0 is healthy, 1 a warning. */
export async function probeScript(
  handle: TaskHandle | undefined,
  command: readonly string[],
  timeoutMs: number,
): Promise<ProbeResult> {
  if (handle?.exec === undefined)
    return critical("nomad: the task does not run, or its driver cannot run commands beside it");
  const { output, code } = await runBeside(handle, command, timeoutMs);
  if (code === 0) return passing(output);
  return code === 1 ? { status: "warning", output, code: 0 } : critical(output);
}

/** Runs a command beside a task to its end or to the time-out; `code` is undefined where it had to be ended, or did not start. */
export async function runBeside(
  handle: TaskHandle,
  command: readonly string[],
  timeoutMs: number,
): Promise<{ output: string; code: number | undefined }> {
  const started = await handle.exec?.({ command, tty: false }).catch((error: unknown) => errorMessage(error));
  if (started === undefined || typeof started === "string") return { output: started ?? "", code: undefined };
  let output = "";
  const collect = (chunk: Buffer): void => {
    if (output.length < OUTPUT_BYTES) output += chunk.toString();
  };
  started.stdin.end();
  started.stdout.on("data", collect);
  started.stderr?.on("data", collect);
  let timedOut = false;
  const timer = systemClock.after(timeoutMs, () => {
    timedOut = true;
    started.kill();
  });
  const code = await started.exited;
  timer.clear();
  return timedOut
    ? { output: `the command did not end within ${timeoutMs} ms`, code: undefined }
    : { output: output.slice(0, OUTPUT_BYTES), code };
}

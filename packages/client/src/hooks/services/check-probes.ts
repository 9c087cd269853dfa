import type { TaskHandle } from "@steppe/drivers";
import type { ProbeFinding } from "@steppe/probes";

import { runBeside } from "../../tasks/exec-in-task.js";

/** What one look at a service has found, in Nomad's words. */
export interface ProbeResult {
  readonly status: "passing" | "warning" | "critical";
  readonly output: string;
  /** Of HTTP checks; 0 for others. */
  readonly code: number;
}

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

import type { TaskHandle } from "@steppe/drivers";
import type { ProbeFinding } from "@steppe/probes";

import { execInTask } from "../../tasks/exec-in-task.js";

/** The result of one probe, with Nomad's output texts. */
export interface ProbeResult {
  readonly status: "passing" | "warning" | "critical";
  readonly output: string;
  /** The HTTP status code. 0 for other checks. */
  readonly code: number;
  /** The output for the catalog, if it differs. Nomad's API has only the body of a failed HTTP check's response. */
  readonly report?: string;
}

const passing = (output: string): ProbeResult => ({ status: "passing", output, code: 0 });
const critical = (output: string): ProbeResult => ({ status: "critical", output, code: 0 });

/** `kind`: the type of the check, such as "http". */
export function probeResult(kind: string, { status, reached, code, detail }: ProbeFinding): ProbeResult {
  if (status === "passing") return { status, output: `nomad: ${kind} ok`, code };
  // An HTTP response body is shown without the prefix.
  return { status, output: reached && code !== 0 ? detail : `nomad: ${detail}`, code };
}

/** The report has Consul's form. It omits the URL's query, which may hold a secret of the job. */
export function httpProbeResult({ method, url }: { method: string; url: string }, finding: ProbeFinding): ProbeResult {
  const { reached, code, message = "", detail } = finding;
  const outcome = reached && code !== 0 ? `${code} ${message} Output: ${detail}` : detail;
  return { ...probeResult("http", finding), report: `HTTP ${method} ${url.replace(/\?[^]*/, "")}: ${outcome}` };
}

/** Runs a script check by the rules of a container's HEALTHCHECK, which has no warnings. */
export async function probeContainer(
  handle: TaskHandle | undefined,
  command: readonly string[],
  timeoutMs: number,
): Promise<ProbeResult> {
  const chosen = command[0] === "" && handle ? await handle.imageHealthcheck?.() : command;
  if (chosen === undefined) return passing("nomad: the image has no HEALTHCHECK");
  const result = await probeScript(handle, chosen, timeoutMs);
  return result.status === "warning" ? critical(result.output) : result;
}

/** Runs a script check in the task. Exit code 0 is passing, 1 a warning, and anything else critical. */
export async function probeScript(
  handle: TaskHandle | undefined,
  command: readonly string[],
  timeoutMs: number,
): Promise<ProbeResult> {
  if (handle?.exec === undefined)
    return critical("nomad: the task does not run, or its driver cannot run commands beside it");
  const { output, code } = await execInTask(handle, command, timeoutMs);
  if (code === 0) return passing(output);
  return code === 1 ? { status: "warning", output, code: 0 } : critical(output);
}

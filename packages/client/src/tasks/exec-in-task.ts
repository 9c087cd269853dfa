import type { TaskHandle } from "@steppe/drivers";
import { errorMessage, systemClock } from "@steppe/shared";

/** How much of the command's output is kept. */
const OUTPUT_BYTES = 3072;

interface ExecOptions {
  readonly input?: string;
  readonly onOutput?: (stream: "stdout" | "stderr", chunk: Buffer) => void;
}

/** Runs a command in a task and collects its output. `code` is undefined if it timed out or could not be started. */
export async function execInTask(
  handle: TaskHandle,
  command: readonly string[],
  timeoutMs: number,
  { input, onOutput }: ExecOptions = {},
): Promise<{ output: string; code: number | undefined }> {
  const started = await handle.exec?.({ command, tty: false }).catch((error: unknown) => errorMessage(error));
  if (started === undefined || typeof started === "string") return { output: started ?? "", code: undefined };
  let output = "";
  started.stdin.end(input);
  for (const stream of ["stdout", "stderr"] as const)
    started[stream]?.on("data", (chunk: Buffer) => {
      if (output.length < OUTPUT_BYTES) output += chunk.toString();
      onOutput?.(stream, chunk);
    });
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

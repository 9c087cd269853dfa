import type { ExitResult } from "@steppe/drivers";
import type { TaskState } from "@steppe/structs";

export const isSuccess = ({ exitCode, signal, message }: ExitResult): boolean =>
  exitCode === 0 && signal === 0 && !message;

/**
 * Limits the time of an exit to the task's run. A driver has it from a file that the task's user can change, or from an
 * engine with another clock.
 */
export function withinRun(exit: ExitResult, { StartedAt }: TaskState, nowMs: number): ExitResult {
  if (exit.exitedAtMs === undefined) return exit;
  return { ...exit, exitedAtMs: Math.min(Math.max(exit.exitedAtMs, Date.parse(StartedAt ?? "") || 0), nowMs) };
}

import type { Logger } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import type { EventDraft } from "../tasks/task-events.js";

/**
 * Events that an operator looks for, with their texts. All others are for who debugs, and without texts: those can quote what a template
 * read or a script wrote, which may be secret.
 */
const TOLD: Readonly<Record<string, "info" | "warn">> = {
  Started: "info",
  Terminated: "info",
  Restarting: "info",
  Killed: "info",
  "Driver Failure": "warn",
  "Failed Artifact Download": "warn",
  "Not Restarting": "warn",
};
/** Failures whose texts can quote secrets: a template that could not be rendered is one. */
const UNTOLD_FAILURES = new Set(["Setup Failure", "Alloc Unhealthy"]);
const TEXT_LENGTH_MAX = 300;

/** Writes an event of a task into the agent's log, on one line. How a task ends that was `killed` on purpose is no failure. */
export function logTaskEvent(
  logger: Logger,
  allocation: Allocation,
  task: string,
  event: EventDraft,
  killed: boolean,
): void {
  const { Type: type, DisplayMessage: text, ExitCode: exitCode = 0, Signal: signal = 0 } = event;
  const told = TOLD[type];
  const failed = UNTOLD_FAILURES.has(type) || (!killed && (exitCode !== 0 || signal !== 0));
  const level = failed ? "warn" : (told ?? "debug");
  if (!logger.isLevelEnabled?.(level)) return;
  logger[level](`task ${type.toLowerCase()}`, {
    job: allocation.JobID,
    task,
    allocation: allocation.ID,
    ...(told !== undefined && { text: text.replace(/\s+/g, " ").slice(0, TEXT_LENGTH_MAX) }),
  });
}

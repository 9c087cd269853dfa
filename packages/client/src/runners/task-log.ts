import type { Logger } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import type { EventDraft } from "../tasks/task-events.js";

/**
 * The events that are logged with their messages, and their levels. All others are logged at debug level without a
 * message, because it can quote a template's data or a script's output, which may be secret.
 */
const LOG_LEVELS: Readonly<Record<string, "info" | "warn">> = {
  Started: "info",
  Terminated: "info",
  Restarting: "info",
  Killed: "info",
  "Node Rebooted": "info",
  "Engine Stopped": "warn",
  "Failed Restoring Task": "warn",
  "Outcome Unknown": "warn",
  "Starting Without Servers": "warn",
  "Driver Failure": "warn",
  "Failed Artifact Download": "warn",
  "Not Restarting": "warn",
};
/** Failures that are logged as warnings but without a message, which could quote a secret from a template. */
const SENSITIVE_FAILURES = new Set(["Setup Failure", "Task hook failed", "Alloc Unhealthy"]);
const TEXT_LENGTH_MAX = 300;

/** Writes a task event to the agent's log, on one line. The exit code of a task that was `killed` is not a failure. */
export function logTaskEvent(
  logger: Logger,
  allocation: Allocation,
  task: string,
  event: EventDraft,
  killed: boolean,
): void {
  const { Type: type, DisplayMessage: text, ExitCode: exitCode = 0, Signal: signal = 0 } = event;
  const knownLevel = LOG_LEVELS[type];
  const failed = SENSITIVE_FAILURES.has(type) || (!killed && (exitCode !== 0 || signal !== 0));
  const level = failed ? "warn" : (knownLevel ?? "debug");
  if (!logger.isLevelEnabled?.(level)) return;
  logger[level](`task ${type.toLowerCase().replace(/^task /, "")}`, {
    job: allocation.JobID,
    task,
    allocation: allocation.ID,
    ...(knownLevel !== undefined && { text: text.replace(/\s+/g, " ").slice(0, TEXT_LENGTH_MAX) }),
  });
}

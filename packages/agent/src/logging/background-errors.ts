import { type Clock, errorMessage, type Logger } from "@steppe/shared";

/** A timer can fail many times a second. */
const LOG_INTERVAL_MS = 10_000;

/**
 * Handles errors from timers and other background work. A broken invariant stops the agent. Any other error is logged
 * with its stack, at most once in ten seconds, and the agent continues.
 */
export function backgroundErrorHandler(
  logger: Logger,
  clock: Clock,
  onFatal: (error: Error) => void,
): (error: unknown) => void {
  let loggedAtMs = -Infinity;
  let count = 0;
  return (error) => {
    // Compared by name, because raft-ts has a class of its own.
    if (error instanceof Error && error.name === "InvariantError") return onFatal(error);
    count++;
    if (clock.monotonicMs() - loggedAtMs < LOG_INTERVAL_MS) return;
    loggedAtMs = clock.monotonicMs();
    const stack = error instanceof Error ? error.stack : undefined;
    logger.error(`unexpected error in background work, please report it: ${errorMessage(error)}`, { count, stack });
  };
}

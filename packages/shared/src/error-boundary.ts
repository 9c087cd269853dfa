// The error boundary of timers and of work that no caller awaits. Without it, such an error ends the process. If the
// cause is a row of the replicated state, it ends every server that becomes the leader, and again after each restart.

let handler: ((error: unknown) => void) | undefined;

/**
 * Sets the function that receives errors from background work, for the whole process. Without one they are uncaught
 * exceptions, so that they fail tests and commands.
 */
export function onBackgroundError(next: ((error: unknown) => void) | undefined): void {
  handler = next;
}

function report(error: unknown): void {
  if (handler === undefined) throw error;
  handler(error);
}

/** Lets work continue without a caller that awaits it. Lint forbids every other way to drop a promise. */
export function inBackground(work: Promise<unknown> | undefined): void {
  work?.catch(report);
}

/** Calls the callback of a timer. */
export function runGuarded(callback: () => void): void {
  try {
    callback();
  } catch (error) {
    report(error);
  }
}

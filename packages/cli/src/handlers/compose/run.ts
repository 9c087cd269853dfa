// One run of `up` or `rollback`: its lock, and its last line if it ends early.
import { SteppeError } from "@steppe/shared";

import { errorLine, errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { EXIT } from "../../waiting/verdict.js";
import { type ProjectLock, withProjectLock } from "./project-lock.js";
import { StopWatch } from "./stop-watch.js";

const NOTHING_RELEASED = "Nothing was released: run the same command again";

export interface Run {
  readonly lock: ProjectLock;
  readonly stops: StopWatch;
  /** Returns the line that says what is not released, if anything is. The steps set it when they begin. */
  unreleased?: () => string | undefined;
}

const hasCode = (error: unknown, code: string): error is SteppeError =>
  error instanceof SteppeError && error.code === code;

/** @throws if the project has been stopped since the command began */
export async function endIfStopped(run: Run): Promise<void> {
  const stop = await run.stops.findStop();
  if (!stop) return;
  // That line would advise to repeat the command, which undoes the stop.
  run.unreleased = () => undefined;
  throw stop;
}

/**
 * Resolves with the exit code. What is not released is printed last, after any output of the cleanup. A command that
 * works before it takes the lock passes the watch that it has `begun`.
 */
export async function runRelease(
  invocation: Invocation,
  project: string,
  work: (run: Run) => Promise<number>,
  begun?: StopWatch,
): Promise<number> {
  let run: Run | undefined;
  try {
    const stops = begun ?? (await readThroughOutage(invocation, () => StopWatch.begin(invocation, project)));
    const code = await withProjectLock(invocation, project, stops, async (lock) => {
      const locked = (run = { lock, stops });
      await readThroughOutage(invocation, () => endIfStopped(locked));
      return work(locked);
    });
    const line = run?.unreleased?.();
    if (line !== undefined) invocation.out.line(`==> ${nowText()}: ${line}`);
    return code;
  } catch (error) {
    if (run?.lock.isLost) throw error;
    const line = run?.unreleased?.();
    if (hasCode(error, "outcomeUnknown") && (line !== undefined || !run?.unreleased)) {
      // The error's own message promises that the work goes on.
      invocation.note(`steppe: ${errorLine(error.cause ?? error)}\n${line ?? NOTHING_RELEASED}`);
      return EXIT.unfinished;
    }
    throw line === undefined ? error : errors.invalid({ reason: `${errorLine(error)}\n${line}` }, error);
  }
}

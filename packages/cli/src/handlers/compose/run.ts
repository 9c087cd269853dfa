// One run of `up` or `rollback`: its lock, and its last line if it ends early.
import { SteppeError } from "@steppe/shared";

import { errorLine, errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { EXIT } from "../../waiting/verdict.js";
import { type ProjectLock, withProjectLock } from "./project-lock.js";

const NOTHING_RELEASED = "Nothing was released: run the same command again";

export interface Run {
  readonly lock: ProjectLock;
  /** Returns the line that says what is not released, if anything is. The steps set it when they begin. */
  unreleased?: () => string | undefined;
}

const hasCode = (error: unknown, code: string): error is SteppeError =>
  error instanceof SteppeError && error.code === code;

/** Resolves with the exit code. What is not released is printed last, after any output of the cleanup. */
export async function runRelease(
  invocation: Invocation,
  project: string,
  work: (run: Run) => Promise<number>,
): Promise<number> {
  let run: Run | undefined;
  try {
    const code = await withProjectLock(invocation, project, (lock) => work((run = { lock })));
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

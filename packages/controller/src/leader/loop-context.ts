import type { LeaderLoop } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, inBackground } from "@steppe/shared";

export type { LeaderLoop };

/** The part of the server context that the leader loops use. */
export type LoopContext = Pick<ServerContext, "state" | "clock" | "random" | "logger" | "propose">;

/** The maximum number of rows in one command. A larger entry would delay other writes. */
export const ROWS_PER_COMMAND = 500;

/** The timer resolution for a deadline of this length. */
export const resolutionOf = (spanMs: number): number => Math.min(1000, Math.max(20, Math.round(spanMs / 50)));

/** Runs a step and logs a failure instead of throwing. The next iteration, or the next leader, retries it. */
export async function runAndLogFailure(
  context: LoopContext,
  what: string,
  run: () => Promise<unknown>,
): Promise<boolean> {
  try {
    await run();
    return true;
  } catch (error) {
    context.logger.debug(`controller: ${what} was not possible yet: ${errorMessage(error)}`);
    return false;
  }
}

/** Runs `task` every `intervalMs`, one at a time. */
export function repeat(context: LoopContext, intervalMs: number, task: () => Promise<void>): () => void {
  let busy = false;
  const timer = context.clock.every(
    intervalMs,
    () => {
      if (busy) return;
      busy = true;
      inBackground(task().finally(() => (busy = false)));
    },
    true,
  );
  return () => timer.clear();
}

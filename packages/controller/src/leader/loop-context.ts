import type { LeaderLoop } from "@steppe/leader";
import type { ServerContext } from "@steppe/access";
import { errorMessage } from "@steppe/shared";

export type { LeaderLoop };

/** What the leader's loops use of the server. */
export type LoopContext = Pick<ServerContext, "state" | "clock" | "random" | "logger" | "propose">;

/** Rows of one command: more would hold up the log. */
export const ROWS_PER_COMMAND = 500;

/** How precisely a deadline of this length is kept. */
export const resolutionOf = (spanMs: number): number => Math.min(1000, Math.max(20, Math.round(spanMs / 50)));

/** Runs what may fail for now: whoever leads later, or this leader a moment later, tries again. */
export async function attempt(context: LoopContext, what: string, run: () => Promise<unknown>): Promise<boolean> {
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
      void task().finally(() => (busy = false));
    },
    true,
  );
  return () => timer.clear();
}

import { errorMessage, sleep, StatusError, systemClock } from "@steppe/shared";

import { errors } from "./errors.js";
import type { Invocation } from "./invocation.js";

const OUTAGE_MAX_MS = 60_000;
const RETRY_MS = 1000;
const OUTAGE_CODES = ["unreachable", "timedOut", "silent", "silentDuringWrite", "ECONNRESET"];

/**
 * Repeats a read through a restart of the server or an election. A command that follows work in the cluster needs this,
 * because the work goes on meanwhile, and a script takes the command's failure for that of the work.
 * A request that `signal` has aborted fails like one in an outage, so the signal's reason is thrown instead.
 */
export async function readThroughOutage<T>(
  invocation: Invocation,
  read: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  let deadlineMs: number | undefined;
  for (;;) {
    signal?.throwIfAborted();
    try {
      return await read();
    } catch (error) {
      signal?.throwIfAborted();
      if (!isOutage(error)) throw error;
      if (deadlineMs === undefined) invocation.note(`Retrying for ${OUTAGE_MAX_MS / 1000} s: ${errorMessage(error)}`);
      deadlineMs ??= systemClock.monotonicMs() + OUTAGE_MAX_MS;
      if (systemClock.monotonicMs() >= deadlineMs) throw errors.outcomeUnknown({ reason: errorMessage(error) }, error);
      await sleep(systemClock, RETRY_MS);
    }
  }
}

export function isOutage(error: unknown): boolean {
  if (error instanceof StatusError) return error.statusCode >= 500;
  return OUTAGE_CODES.includes((error as { code?: string }).code ?? "");
}

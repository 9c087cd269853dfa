import { Backoff, type Clock, errorMessage, type Logger, pause, type Random, SteppeError } from "@steppe/shared";

import type { AllocationDirectory } from "../../directory/allocation-directory.js";
import { unpackDisk } from "../../directory/disk-transfer.js";
import { hasStatus, type ServerPool } from "../../servers/server-pool.js";

/** Longer than a server lets us wait for the end of the previous allocation. */
const SILENCE_MAX_MS = 60_000;
/** Transfers that began and broke: a disk that is full, or a node that dies while it sends. */
const TRANSFERS_MAX = 5;

/**
 * Brings the disk of an allocation on another node here. Waits for the end of that allocation, for as long as its node lives. Best effort: resolves with
 * the reason where there is nothing to be had, and the allocation begins with an empty disk.
 */
export async function migrateDisk(options: {
  /** The allocation whose disk it is. */
  previous: string;
  nodeId: string;
  directory: AllocationDirectory;
  tasks: readonly string[];
  pool: ServerPool;
  signal: AbortSignal;
  clock: Clock;
  random: Random;
  logger: Logger;
}): Promise<{ failed?: string }> {
  const { previous, nodeId, directory, tasks, pool, signal, clock, random, logger } = options;
  const retry = new Backoff({ minMs: 250, maxMs: 5_000, random });
  const path = `/v1/node/${nodeId}/previous/${previous}/snapshot`;
  let transfers = 0;
  for (;;) {
    let began = false;
    try {
      const stream = await pool.stream({ method: "GET", path, timeoutMs: SILENCE_MAX_MS, signal });
      began = true;
      await unpackDisk(stream, directory, tasks, signal);
      return {};
    } catch (error) {
      if (signal.aborted) return { failed: "the allocation is to end" };
      logger.debug("an allocation's disk does not come yet", { previous, error: errorMessage(error) });
      if (began && ++transfers >= TRANSFERS_MAX) return { failed: errorMessage(error) };
      if (!began && isFinal(error)) return { failed: errorMessage(error) };
    }
    await pause(clock, retry.nextMs(), signal);
  }
}

/** 409 is about this moment; whatever else a server refuses, it will refuse again. */
const isFinal = (error: unknown): boolean =>
  error instanceof SteppeError && error.code === "unexpectedResponse" && error.status < 500 && !hasStatus(error, 409);

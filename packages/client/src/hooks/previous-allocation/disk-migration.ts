import { Backoff, type Clock, errorMessage, type Logger, pause, type Random, SteppeError } from "@steppe/shared";

import type { AllocationDirectory } from "../../directory/allocation-directory.js";
import { unpackDisk } from "../../directory/disk-transfer.js";
import { hasStatus, type ServerPool } from "../../servers/server-pool.js";

/** The idle timeout. It is longer than a server waits for the previous allocation to stop. */
const IDLE_TIMEOUT_MS = 60_000;
/** How often a transfer is started. It can break because a disk is full or the sending node dies. */
const TRANSFERS_MAX = 5;

/**
 * Copies the ephemeral disk of an allocation on another node. Waits for that allocation to stop, for as long as its
 * node is alive. Best effort: if the disk is unavailable, resolves with the reason, and the allocation starts with an
 * empty disk.
 */
export async function migrateDisk(options: {
  /** The ID of the allocation whose disk is copied. */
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
      const stream = await pool.stream({ method: "GET", path, timeoutMs: IDLE_TIMEOUT_MS, signal });
      began = true;
      await unpackDisk(stream, directory, tasks, signal);
      return {};
    } catch (error) {
      if (signal.aborted) return { failed: "the allocation is stopping" };
      logger.debug("cannot migrate an allocation's disk yet", { previous, error: errorMessage(error) });
      if (began && ++transfers >= TRANSFERS_MAX) return { failed: errorMessage(error) };
      if (!began && isFinal(error)) return { failed: errorMessage(error) };
    }
    await pause(clock, retry.nextMs(), signal);
  }
}

/** 409 means that the allocation has not stopped yet. Any other 4xx status would be repeated. */
const isFinal = (error: unknown): boolean =>
  error instanceof SteppeError && error.code === "unexpectedResponse" && error.status < 500 && !hasStatus(error, 409);

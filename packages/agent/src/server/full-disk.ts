import type { Client } from "@steppe/client";
import { isDiskFull, sleep } from "@steppe/shared";

import type { AgentParts } from "../parts.js";
import { hasRoom } from "./disk-room.js";
import { type RunningServer, startServer } from "./server.js";

const CHECK_INTERVAL_MS = 1000;
/** A task can take at once what has been freed, so the space must stay free for this many checks. */
const STEADY_CHECKS = 4;
const CHECKS_PER_REPORT = 10;

/** Returns undefined if the disk has no room for the server. */
export async function startServerIfRoom(
  parts: AgentParts,
  client: () => Client | undefined,
): Promise<RunningServer | undefined> {
  try {
    return (await hasRoom(parts)) ? await startServer(parts, client) : undefined;
  } catch (error) {
    if (isDiskFull(error)) return undefined;
    throw error;
  }
}

export interface WaitOptions {
  /** Called every few seconds while the start waits for something that can take without end. */
  readonly onWaiting?: (reason: string) => void;
  /** Ends that wait. The agent then has no server, and is only good for stopping its tasks and itself. */
  readonly stopRequested?: AbortSignal;
}

/**
 * Waits while the node agent removes garbage, stops the task that fills the disk, and releases its reserve. Returns
 * undefined if a stop is requested first.
 */
export async function startServerWhenRoom(
  parts: AgentParts,
  client: Client,
  { onWaiting, stopRequested }: WaitOptions,
): Promise<RunningServer | undefined> {
  const { directory, wireClock, logger } = parts;
  const reason =
    `the disk of ${directory.path} is full: the node agent runs, and the server starts as soon as there is room. ` +
    "If it does not, free some space";
  logger.error(reason);
  for (let checks = 0; ;) {
    for (let steady = 0; steady < STEADY_CHECKS;) {
      if (checks++ % CHECKS_PER_REPORT === 0) onWaiting?.(reason);
      await sleep(wireClock, CHECK_INTERVAL_MS);
      if (stopRequested?.aborted) return undefined;
      steady = (await hasRoom(parts)) ? steady + 1 : 0;
    }
    const server = await startServerIfRoom(parts, () => client);
    if (server) return server;
  }
}

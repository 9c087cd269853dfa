import { type Clock, inBackground, type Logger, type Random } from "@steppe/shared";

import { AssignmentWatch } from "../servers/assignment-watch.js";
import type { Connection } from "../servers/connection.js";
import type { AllocationSet } from "./allocation-set.js";

interface FollowOptions extends Pick<Connection, "pool" | "registration" | "services"> {
  readonly nodeId: string;
  readonly allocations: AllocationSet;
  /** Called when the servers may have lost what this node has reported. */
  readonly onReconnect?: (() => void) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Creates the watch on assignments, and resends the node's state after every reconnect. */
export function followServers(options: FollowOptions): AssignmentWatch {
  const { pool, registration, services, nodeId, allocations, onReconnect, clock, random, logger } = options;
  const watch = new AssignmentWatch({
    pool,
    nodeId,
    clock,
    random,
    logger,
    onAssignments: (assignments) => allocations.reconcile(assignments),
    onUnknownNode: () => registration.renew(),
    reconnectDelayMs: () => registration.reconnectDelayMs(),
    outageMs: () => registration.outageMs,
  });
  registration.listen({
    onReconnect: () => {
      services.resendAll();
      allocations.reportAll();
      onReconnect?.();
    },
    onRestore: () => {
      services.prune();
      watch.readAgain();
    },
    // The agent that holds the ID runs the same allocations.
    onRefused: () => inBackground(watch.stop().then(() => allocations.yieldToOriginal())),
  });
  return watch;
}

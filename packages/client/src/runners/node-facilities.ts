import type { Driver } from "@steppe/drivers";
import type { Clock, Logger, Random } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import type { LogRotator } from "../directory/log-files.js";
import type { LogTimeRecorder } from "../directory/log-time-recorder.js";
import type { HookProvider } from "../hooks/hook.js";
import type { StateStore } from "../state/state-store.js";
import type { TaskRecords } from "../state/task-records.js";

/** The settings and components of the node that its runners use. */
export interface NodeFacilities {
  /** The node as it was last registered. */
  node: () => Node;
  region: string;
  drivers: ReadonlyMap<string, Driver>;
  hooks: readonly HookProvider[];
  allocationsDirectory: string;
  driversDirectory: string;
  maxKillTimeoutMs: number;
  hostVariables: Readonly<Record<string, string | undefined>>;
  /** Resolves when the servers have the node's current services, or after a few seconds. */
  servicesSent: () => Promise<void>;
  /** `Registration.outageMs` */
  outageMs: () => number;
  /** `Registration.ordersRestarts` */
  ordersRestarts: () => boolean;
  rotator: Pick<LogRotator, "add" | "remove">;
  logTimes: Pick<LogTimeRecorder, "add" | "remove">;
  store: Pick<StateStore, "putAllocation" | "putProgress" | "remove" | "removeNetwork" | "flush" | "copied">;
  records: Pick<TaskRecords, "of" | "sweep">;
  /** For a machine without a file system. */
  directoryOf?: (allocationId: string) => AllocationDirectory;
  clock: Clock;
  random: Random;
  logger: Logger;
}

// What the agent and its watchdog exchange. The watchdog outlives an upgrade, so fields are only ever added.
import { uptime } from "node:os";

import type { TaskLocation } from "@steppe/drivers";

export const MESSAGE_CHARACTERS_MAX = 64 * 1024 * 1024;
/** These are in the watchdog's directory. */
export const [SOCKET_FILE, STOPS_FILE, DUE_FILE] = ["socket", "stops.json", "heartbeat.json"];

/** The clock of all messages. It is the same for all processes, cannot be set, and counts a suspend. */
export const uptimeMs = (): number => uptime() * 1000;

export interface WatchedTask {
  readonly allocationId: string;
  readonly task: string;
  /** Absent while the agent has no handle. The location of an earlier order then still applies. */
  readonly location?: TaskLocation | undefined;
  /** The task's `kill_signal`, which can be empty, and that of its driver. */
  readonly signal: string;
  readonly defaultSignal: string;
  readonly killTimeoutMs: number;
  /** From the missed heartbeat to SIGKILL. */
  readonly killAfterMs: number;
  /** The agent has sent the kill signal. Many programs take a second one as the order to exit at once. */
  readonly isSignalled: boolean;
  /** The servers replace the copy when its time has passed, so neither these nor later orders extend its deadline. */
  readonly isLost?: boolean;
}

/** From the agent. */
export interface Orders {
  /** When the agent's next heartbeat is or was due. */
  readonly dueMs: number;
  /** All tasks. Absent if they have not changed. */
  readonly tasks?: readonly WatchedTask[];
}

/** A task that the watchdog has stopped, or is stopping. */
export interface TaskStop {
  readonly allocationId: string;
  readonly task: string;
  readonly killTimeoutMs: number;
  readonly killAtMs: number;
}

/** From the watchdog: to a new agent, before each stop, and every second. */
export interface Report {
  readonly dueMs: number | undefined;
  /** Each is repeated until the orders no longer have its task. */
  readonly stops: readonly TaskStop[];
}

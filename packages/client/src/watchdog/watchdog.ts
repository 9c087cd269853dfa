import type { TaskStop, WatchedTask } from "./messages.js";

/**
 * What outlives the agent for `stop_on_client_after`, as the agent sees it. Times are on the agent's monotonic clock.
 * The simulator has the second implementation.
 */
export interface Watchdog {
  /** When the heartbeat after the last one of an earlier agent was due. Undefined if that is unknown. */
  readonly earlierDueMs: number | undefined;
  /** A process has the last orders, and the next agent can find it. */
  readonly hasOrders: boolean;
  /** Calls the listener at once with the stops so far. It learns of each further one before the task exits. */
  onStops(listener: (stops: readonly TaskStop[]) => void): void;
  /** Replaces the orders, and repairs what is missing. Without tasks, nothing runs and nothing is written. */
  watch(dueMs: number, tasks: readonly WatchedTask[]): void;
}

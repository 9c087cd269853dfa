// How a node agent tells the servers about a disk that is nearly full.
import type { TaskState } from "../objects/allocations/task-state.js";

export const DISK_ATTRIBUTES = {
  /** A directory whose file system is nearly full. The node takes no additional work. */
  low: "unique.storage.low",
  /** `true` while nothing can be written to the allocations' directory. */
  full: "unique.storage.full",
} as const;

/** The type of the event with which a node stops a task whose allocation fills its disk. */
export const EVICTION_EVENT = "Disk Resources Exceeded";

/** Whether the node has stopped the allocation with these tasks, because it filled the disk. */
export const wasEvicted = (states: readonly (TaskState | null)[]): boolean =>
  states.some((state) => state?.Failed && state.Events?.some(({ Type }) => Type === EVICTION_EVENT));

// How a node agent tells the servers about a disk that is nearly full, and about the sticky disks that it keeps.
import type { TaskState } from "../objects/allocations/task-state.js";

export const DISK_ATTRIBUTES = {
  /** A directory whose file system is nearly full. The node takes no additional work. */
  low: "unique.storage.low",
  /** `true` while nothing can be written to the allocations' directory. */
  full: "unique.storage.full",
  /** Followed by the ID of an allocation whose sticky disk no successor has taken: where it is, and until when. */
  keptPrefix: "unique.storage.kept.",
} as const;

export const isNearlyFull = (node: { readonly Attributes?: Readonly<Record<string, string>> | null }): boolean =>
  node.Attributes?.[DISK_ATTRIBUTES.low] !== undefined;

/** For how long a node keeps the sticky disk of a canary, of batch work, or of a copy that has no successor. */
export const KEPT_DISK_DAYS = 7;

/** How the attribute of a kept disk ends, if not with the day of its deletion. */
export const KEPT_DISK_ENDINGS = {
  /** The copy has gone on without its files. */
  stranded: " until you delete them",
  canary: " (a canary's)",
} as const;

/** What the servers add to a node's assignment of an allocation with a sticky disk. Older servers add nothing. */
export interface AssignedDisk {
  /** The files are not needed any more: the job was purged, or a successor on another node runs with a copy. */
  readonly DiskReleased?: true | undefined;
  /** The copy has started again on another node, without the files. */
  readonly DiskStranded?: true | undefined;
  /** The name of the node on which the predecessor has left its disk. */
  readonly DiskNodeName?: string | undefined;
}

/** The text of the task event by which the servers know that a disk has migrated. */
export const diskReceivedMessage = (previousID: string): string => `Received the disk of allocation ${previousID}`;

/** How the text of the task event begins by which the servers know that a copy has not got its disk. */
export const EMPTY_DISK_MESSAGE = "Starting with an empty disk";

/** The type of the event with which a node stops a task whose allocation fills its disk. */
export const EVICTION_EVENT = "Disk Resources Exceeded";

/** Whether the node has stopped the allocation with these tasks, because it filled the disk. */
export const wasEvicted = (states: readonly (TaskState | null)[]): boolean =>
  states.some((state) => state?.Failed && state.Events?.some(({ Type }) => Type === EVICTION_EVENT));

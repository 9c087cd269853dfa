// What the model is told about the simulated machines. It sees no row of the servers' state.

/** A broken promise, or one that is not kept yet. */
export interface Problem {
  readonly rule: string;
  readonly text: string;
  readonly job?: string;
}

/** One start of a group's main task. */
export interface Copy {
  readonly allocationId: string;
  /** The allocation's name, such as `web.app[2]`. */
  readonly name: string;
  readonly jobID: string;
  readonly group: string;
  readonly release: string;
  readonly nodeName: string;
  readonly nodeID: string;
  readonly startedMs: number;
  /** Undefined while it runs. */
  readonly endedMs: number | undefined;
  readonly isServing: boolean;
  /** Whether it has exited by itself with an error. */
  readonly hasCrashed: boolean;
  /** Whether it has done its work. */
  readonly hasFinished: boolean;
}

export interface ObservedNode {
  readonly name: string;
  readonly id: string;
  /** Every start on the node, in order. */
  readonly copies: readonly Copy[];
  /** Its pool, datacenter, metadata or drivers suit no job. */
  readonly isOutsider: boolean;
  readonly hasLicence: boolean;
  readonly hasHostVolume: boolean;
  readonly memoryMB: number;
  /** The allocations that have not ended, with or without a process. */
  readonly reservations: readonly { readonly jobID: string; readonly memoryMB: number; readonly priority: number }[];
}

export const isRunning = ({ endedMs }: Copy): boolean => endedMs === undefined;

export const describeCopy = ({ name, allocationId, nodeName }: Copy): string =>
  `${name} ${allocationId.slice(0, 4)} on ${nodeName}`;

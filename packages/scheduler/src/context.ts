import type { Random } from "@steppe/shared";
import type { Evaluation, Job, Plan, SchedulerConfig } from "@steppe/structs";
import { NodeSetCache } from "./nodes/node-set.js";
import { UsageCache } from "./nodes/usage.js";

/** The inputs of an evaluation other than the state. The same inputs always give the same result. */
export interface SchedulerContext {
  readonly nowMs: number;
  readonly random: Random;
  /** The region's settings; undefined means Nomad's defaults (bin packing, preemption by system jobs). */
  readonly config?: SchedulerConfig | undefined;
  /** Shared between evaluations on the same nodes; pass the same instance each time. */
  readonly cache?: SchedulerCache;
  /**
   * The nodes that have been asked to pull for the replacement of an outdated copy, the oldest first. Without this
   * function no update waits for a pull, so a plan shows what happens in the end.
   */
  readonly pullsFor?: ((job: Job, allocID: string) => Pull[]) | undefined;
}

export type PullStatus = "pulling" | "ready" | "failed";

export interface Pull {
  readonly nodeID: string;
  readonly status: PullStatus;
  readonly failure?: string;
}

/** An outdated copy that is replaced when a node has the images of `job`: see reconciliation/awaited-images.ts. */
export interface AwaitedPull {
  /** Empty if no deployment replaces the copy. */
  readonly deploymentID: string;
  readonly job: Job;
  /** The name that the group has in `job`. */
  readonly group: string;
  readonly allocID: string;
  readonly nodeID: string;
  /** The error of the last pull for this copy that has failed. */
  readonly failure: string | undefined;
  /** The pulls have failed, and no further node is worth trying. */
  readonly isHopeless: boolean;
  /** The search begins again, without the pulls that have failed so far. */
  readonly isRetry: boolean;
  /** Another copy of the group serves on, so the node's own `latest` is enough. */
  readonly isSpare: boolean;
}

/** Data reused between evaluations. It is derived from the state alone and can be dropped at any time. */
export class SchedulerCache {
  readonly nodeSets = new NodeSetCache();

  constructor(readonly usages = new UsageCache()) {}
}

export interface SchedulerResult {
  /** The changes to make, or null if none are needed. */
  readonly plan: Plan | null;
  /** The evaluation row to store once the whole plan has been applied. */
  readonly evaluation: Evaluation;
  /** Blocked and delayed evaluations that follow from this one, and delayed ones that it cancels. */
  readonly createdEvaluations: Evaluation[];
  readonly awaitedPulls?: readonly AwaitedPull[];
}

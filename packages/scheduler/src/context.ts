import type { Random } from "@steppe/shared";
import type { Evaluation, Plan, SchedulerConfig } from "@steppe/structs";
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
}

import type { ReadView } from "@steppe/state";
import { type Job, JobType, NODE_POOL_DEFAULT, type SchedulerConfig } from "@steppe/structs";
import { preemptionEnabled } from "./preemption.js";
import type { Algorithm } from "./scores.js";

/** The region's scheduler configuration, with the overrides of the job's node pool. */
export interface PlacementSettings {
  readonly algorithm: Algorithm;
  readonly oversubscription: boolean;
  readonly preempts: boolean;
}

export function placementSettings(
  view: ReadView,
  job: Job | undefined,
  config: SchedulerConfig | undefined,
): PlacementSettings {
  const pool = view.get("nodePools", job?.NodePool || NODE_POOL_DEFAULT)?.SchedulerConfiguration;
  return {
    algorithm: (pool?.SchedulerAlgorithm || config?.SchedulerAlgorithm) === "spread" ? "spread" : "binpack",
    oversubscription: pool?.MemoryOversubscriptionEnabled ?? config?.MemoryOversubscriptionEnabled ?? false,
    preempts: preemptionEnabled(config, job?.Type ?? JobType.service),
  };
}

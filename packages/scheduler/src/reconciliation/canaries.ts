import type { Allocation } from "@steppe/structs";
import { allocationLists, type ClassifiedAllocations } from "./classification.js";
import type { Rollout } from "./deployments.js";

/** The canaries of a group, which are counted apart from its other allocations until they are promoted. */
export interface CanaryGroup {
  /** The canaries of the current deployment, in any status. */
  readonly own: Allocation[];
  /** The subset of `own` that needs a replacement. */
  readonly replaced: { readonly alloc: Allocation; readonly cause: "lost" | "migrate" | "reschedule" }[];
  /** Unpromoted canaries of a failed or superseded deployment, which are stopped. */
  readonly stale: Allocation[];
}

const REPLACED = { lost: "lost", migrating: "migrate", rescheduled: "reschedule" } as const;

/** Takes the canaries out of a group's lists. */
export function separateCanaries(lists: ClassifiedAllocations, rollout: Rollout): CanaryGroup {
  const canaries: CanaryGroup = { own: [], replaced: [], stale: [] };
  for (const name of allocationLists) {
    // Most groups have none, and lists may be long.
    if (!lists[name].some(isCanary)) continue;
    for (const alloc of lists[name].filter(isCanary)) {
      const own = rollout.deploymentID !== undefined && alloc.DeploymentID === rollout.deploymentID;
      if (own) canaries.own.push(alloc);
      else if (name !== "lost") canaries.stale.push(alloc);
      if (own && name in REPLACED) canaries.replaced.push({ alloc, cause: REPLACED[name as keyof typeof REPLACED] });
    }
    // Lost canaries stay in the list, to be stopped with the other lost allocations.
    if (name !== "lost") lists[name] = lists[name].filter((alloc) => !isCanary(alloc));
  }
  return canaries;
}

/** Promotion clears the flag. */
export function isCanary(alloc: Allocation): boolean {
  return alloc.DeploymentStatus?.Canary === true;
}

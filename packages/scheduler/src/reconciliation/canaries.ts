import { type Allocation, isCanary, isTrialCanary } from "@steppe/structs";
import { allocationLists, type ClassifiedAllocations } from "./classification.js";
import type { Rollout } from "./deployments.js";
import { newestByName } from "./names.js";

type Cause = "lost" | "migrate" | "reschedule" | "disconnect";

/** The canaries of a group, which are counted apart from its other allocations until they are promoted. */
export interface CanaryGroup {
  /** The canaries of the current deployment, in any status, except those that already have a replacement. */
  readonly own: Allocation[];
  /** The subset of `own` that needs a replacement. */
  readonly replaced: { readonly alloc: Allocation; readonly cause: Cause }[];
  /** Canaries of the current deployment that are to be marked unknown. */
  readonly disconnecting: Allocation[];
  /** Canaries that are to be marked lost. */
  readonly lost: Allocation[];
  /** Unpromoted canaries of a failed or superseded deployment, which are stopped. */
  readonly stale: Allocation[];
  /** Promoted canaries that do not become copies, because the copies have sticky disks. */
  readonly finished: Allocation[];
}

const CAUSES: Partial<Record<(typeof allocationLists)[number], Cause>> = {
  lost: "lost",
  migrating: "migrate",
  rescheduled: "reschedule",
  disconnecting: "disconnect",
  unknown: "disconnect",
};

/** Takes the canaries out of a group's lists. */
export function separateCanaries(lists: ClassifiedAllocations, rollout: Rollout): CanaryGroup {
  const canaries: CanaryGroup = { own: [], replaced: [], disconnecting: [], lost: [], stale: [], finished: [] };
  // Most groups have none, and lists may be long.
  const names = allocationLists.filter((name) => lists[name].some(isCanary));
  const isOwn = (alloc: Allocation): boolean =>
    rollout.deploymentID !== undefined && alloc.DeploymentID === rollout.deploymentID;
  const newest = newestByName(names.flatMap((name) => lists[name].filter((alloc) => isCanary(alloc) && isOwn(alloc))));
  for (const name of names) {
    const isLost = name === "lost" || name === "stopping";
    for (const alloc of lists[name].filter(isCanary)) {
      if (isLost) canaries.lost.push(alloc);
      if (rollout.promoted && isTrialCanary(alloc) && isOwn(alloc)) {
        if (!isLost) canaries.finished.push(alloc);
        continue;
      }
      if (!isOwn(alloc)) {
        if (!isLost) canaries.stale.push(alloc);
        continue;
      }
      if (name === "disconnecting") canaries.disconnecting.push(alloc);
      if (alloc.NextAllocation && alloc.CreateIndex < (newest.get(alloc.Name) ?? 0)) continue;
      canaries.own.push(alloc);
      const cause = CAUSES[name];
      if (cause && !lists.awaited.has(alloc)) canaries.replaced.push({ alloc, cause });
    }
    lists[name] = lists[name].filter((alloc) => !isCanary(alloc));
  }
  return canaries;
}

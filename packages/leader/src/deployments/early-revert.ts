import { availability } from "@steppe/scheduler";
import { jobKeyOf, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  DeploymentStatus,
  findGroup,
  PresentHealth,
  reportedHealth,
  terminalStatus,
} from "@steppe/structs";

import { rollbackOf } from "./deployment-rollback.js";

/**
 * The groups with `auto_revert` that the deployment has left without a working copy, if a revert can be expected to
 * bring one back. Waiting for their progress deadline would only prolong the outage.
 */
export function groupsToRevertAtOnce(view: ReadView, deployment: Deployment, nowMs: number): string[] {
  if (deployment.Status !== DeploymentStatus.running) return [];
  return Object.entries(deployment.TaskGroups)
    .filter(([name, { AutoRevert, UnhealthyAllocs }]) => {
      if (!AutoRevert || UnhealthyAllocs === 0) return false;
      const copies = view
        .byIndex("allocations", "byJob", jobKeyOf(deployment))
        .filter((alloc) => alloc.TaskGroup === name);
      // If a new copy has worked, the version is not at fault, and rescheduling is the faster way back.
      const hasWorked = (alloc: Allocation): boolean =>
        alloc.DeploymentID === deployment.ID && alloc.DeploymentStatus?.Healthy === true;
      if (!copies.every(isOutOfService) || copies.some(hasWorked)) return false;
      // Without a version, it is the release of a Compose project, which has its own rules.
      const { job, version } = rollbackOf(view, deployment, "", nowMs, [name]);
      if (job === null || version === null || !findGroup(job, name)?.Count) return false;
      const stableCopies = copies.filter((alloc) => alloc.Job.Version === version);
      return stableCopies.length === 0 || !stableCopies.every(wasBroken);
    })
    .map(([name]) => name);
}

/** A copy without a verdict may still become healthy. */
const isOutOfService = (alloc: Allocation): boolean =>
  terminalStatus(alloc) || (alloc.DeploymentStatus?.Healthy === false && availability(alloc) === "down");

const wasBroken = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.failed || reportedHealth(alloc) === PresentHealth.unhealthy;

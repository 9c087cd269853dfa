import { availability } from "@steppe/scheduler";
import { absorbs, earlierGroup, jobKeyOf, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  DeploymentStatus,
  findGroup,
  type Job,
  PresentHealth,
  reportedHealth,
  type TaskGroup,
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
      const allocs = view.byIndex("allocations", "byJob", jobKeyOf(deployment));
      const own = allocs.filter((alloc) => alloc.TaskGroup === name);
      // If a new copy has worked, the version is not at fault, and rescheduling is the faster way back.
      const hasWorked = (alloc: Allocation): boolean =>
        alloc.DeploymentID === deployment.ID && alloc.DeploymentStatus?.Healthy === true;
      if (!own.every(isOutOfService) || own.some(hasWorked)) return false;
      // Without a version, it is the release of a Compose project, which has its own rules.
      const { job: stable, version } = rollbackOf(view, deployment, "", nowMs, [name]);
      const current = view.get("jobs", jobKeyOf(deployment));
      if (stable === null || version === null || !current) return false;
      const earlierNames = predecessors(view, stable, current, name).map(({ Name }) => Name);
      const earlier = allocs.filter((alloc) => earlierNames.includes(alloc.TaskGroup));
      if (earlierNames.length === 0 || !earlier.every(isOutOfService)) return false;
      const stableCopies = earlier.filter((alloc) => alloc.Job.Version === version);
      return stableCopies.length === 0 || !stableCopies.every(wasBroken);
    })
    .map(([name]) => name);
}

/** The groups with copies in `stable` that a group of `current` continues, also after a rename, a split or a merge. */
function predecessors(view: ReadView, stable: Job, current: Job, name: string): TaskGroup[] {
  const [group, same] = [findGroup(current, name), earlierGroup(view, stable, current, name)];
  const isAbsorbed = ({ Name }: TaskGroup): boolean =>
    group !== undefined && !findGroup(current, Name) && absorbs(group, stable, Name);
  return stable.TaskGroups.filter((one) => one.Count > 0 && (one === same || isAbsorbed(one)));
}

/** A copy without a verdict may still become healthy. */
const isOutOfService = (alloc: Allocation): boolean =>
  terminalStatus(alloc) || (alloc.DeploymentStatus?.Healthy === false && availability(alloc) === "down");

const wasBroken = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.failed || reportedHealth(alloc) === PresentHealth.unhealthy;

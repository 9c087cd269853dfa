import { type Allocation, findGroup, type Job, keepsFiles, PROJECT_META, type TaskGroup } from "@steppe/structs";

import type { Rollout } from "./deployments.js";
import { jsonEqual, needsReplacement } from "./task-changes.js";

interface GroupRelease {
  readonly job: Job;
  readonly group: TaskGroup;
  /** The last version that has taken the group over. */
  readonly approved: Job | undefined;
  readonly allocs: readonly Allocation[];
}

/**
 * A return to the approved version has nothing to prove. Its canaries would leave the broken copies in place until an
 * operator promotes them, or serve from an empty disk. Canaries that do neither stay, because they avoid a gap.
 */
export function withoutNeedlessCanaries(rollout: Rollout, release: GroupRelease): Rollout {
  if (rollout.canaries === 0 || rollout.canarying) return rollout;
  const { job, group } = release;
  const needsOperator = !group.Update?.AutoPromote && job.Meta?.[PROJECT_META] === undefined;
  return (needsOperator || keepsFiles(job, group)) && isReturn(release) ? { ...rollout, canaries: 0 } : rollout;
}

/** Whether the job has the tasks and the nodes of the approved version again, after a later one had other tasks. */
function isReturn({ job, group: { Name }, approved, allocs }: GroupRelease): boolean {
  if (!approved || !runsAlike(approved, job, Name)) return false;
  return [...new Set(allocs.map((one) => one.Job))].some(
    (own) => own.Version > approved.Version && needsReplacement(own, job, Name),
  );
}

/** Whether two versions give the group the same tasks and the same choice of nodes. */
export const runsAlike = (earlier: Job, job: Job, groupName: string): boolean =>
  !needsReplacement(earlier, job, groupName) && jsonEqual(nodeRules(earlier, groupName), nodeRules(job, groupName));

function nodeRules(job: Job, groupName: string): unknown {
  const group = findGroup(job, groupName);
  return [job.Datacenters, job.NodePool, ...[job, group, ...(group?.Tasks ?? [])].map((one) => one?.Constraints)];
}

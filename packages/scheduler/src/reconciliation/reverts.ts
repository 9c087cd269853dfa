import { approvedVersion, type ReadView } from "@steppe/state";
import { type Allocation, findGroup, type Job, keepsFiles, PROJECT_META, type TaskGroup } from "@steppe/structs";

import type { Rollout } from "./deployments.js";
import { earlierVersions } from "./job-versions.js";
import { jsonEqual, needsReplacement } from "./task-changes.js";

interface GroupRelease {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly allocs: readonly Allocation[];
}

/**
 * A return to a version that has worked has nothing to prove. Its canaries would leave the broken copies in place until
 * an operator promotes them, or serve from an empty disk. Canaries that do neither stay, because they avoid a gap.
 */
export function withoutNeedlessCanaries(view: ReadView, rollout: Rollout, release: GroupRelease): Rollout {
  if (rollout.canaries === 0 || rollout.canarying) return rollout;
  const { job, group } = release;
  const needsOperator = !group.Update?.AutoPromote && job.Meta?.[PROJECT_META] === undefined;
  return (needsOperator || keepsFiles(job, group)) && isReturn(view, release) ? { ...rollout, canaries: 0 } : rollout;
}

/** Whether the job returns to the tasks and nodes of a version that has worked, after a later one had other tasks. */
function isReturn(view: ReadView, { job, group: { Name }, allocs }: GroupRelease): boolean {
  const returnsTo = (target: Job | undefined, copies: readonly Allocation[]): boolean =>
    target !== undefined &&
    runsAlike(target, job, Name) &&
    [...new Set(copies.map((one) => one.Job))].some(
      (own) => own.Version > target.Version && needsReplacement(own, job, Name),
    );
  if (returnsTo(approvedVersion(view, job, Name), allocs)) return true;
  // `auto_revert` returns to the last stable version, also if a stop or a promotion has come since. A release without
  // a deployment is not stable either, but it has not failed.
  const stable = earlierVersions(view, job).findLast(({ Stable }) => Stable);
  const deployed = allocs.filter(({ DeploymentID }) => DeploymentID);
  return returnsTo(stable, deployed);
}

/** Whether two versions give the group the same tasks and the same choice of nodes. */
export const runsAlike = (earlier: Job, job: Job, groupName: string): boolean =>
  !needsReplacement(earlier, job, groupName) && jsonEqual(nodeRules(earlier, groupName), nodeRules(job, groupName));

function nodeRules(job: Job, groupName: string): unknown {
  const group = findGroup(job, groupName);
  return [job.Datacenters, job.NodePool, ...[job, group, ...(group?.Tasks ?? [])].map((one) => one?.Constraints)];
}

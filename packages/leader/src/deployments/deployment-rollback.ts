import { timestampNs } from "@steppe/shared";
import { approvedVersion, governanceErrors, jobKey, type ReadView } from "@steppe/state";
import { type Deployment, type Job, jobSpecEqual, terminalStatus, withoutRolloutCoordination } from "@steppe/structs";

/** The job version that a failed deployment reverts to, and the deployment's status description. */
export interface Rollback {
  /** To be registered as a new version; null if there is nothing to revert to. */
  readonly job: Job | null;
  /** The stable version that it is a copy of. */
  readonly version: number | null;
  readonly description: string;
}

/** Finds the latest stable version to revert to, if a failed group has `auto_revert`. By default all have failed. */
export function rollbackOf(
  view: ReadView,
  deployment: Deployment,
  reason: string,
  nowMs: number,
  failedGroups: readonly string[] = Object.keys(deployment.TaskGroups),
): Rollback {
  const none = (description: string): Rollback => ({ job: null, version: null, description });
  if (!failedGroups.some((name) => deployment.TaskGroups[name]?.AutoRevert)) return none(reason);
  const key = jobKey(deployment.Namespace, deployment.JobID);
  const current = view.get("jobs", key);
  // A deployment that a newer version has superseded has nothing to revert.
  if (!current || current.Version !== deployment.JobVersion || current.Stop) return none(reason);
  for (const stable of view.scan("jobVersions", { prefix: `${key}\0`, reverse: true })) {
    if (!stable.Stable || stable.CreateIndex !== current.CreateIndex) continue;
    // Before log version 4, a stop marked the version that had been running.
    const running = { ...stable, Stop: false };
    if (jobSpecEqual(withoutPolicyIndexes(running), withoutPolicyIndexes(current)))
      return none(
        `${reason} - not rolling back to stable job version ${stable.Version} as current job has same specification`,
      );
    const [violation] = governanceErrors(view, stable);
    if (violation !== undefined && !wasInService(view, stable, current))
      return none(`${reason} - not rolling back to stable job version ${stable.Version}: ${violation}`);
    // The revert is local: it does not wait for the other regions, which may not revert.
    const job = { ...withoutRolloutCoordination(running), SubmitTime: timestampNs(nowMs), VersionTag: null };
    return { job, version: stable.Version, description: `${reason} - rolling back to job version ${stable.Version}` };
  }
  return none(`${reason} - no stable job version to auto revert to`);
}

/** A new rule of a namespace stops nothing that runs. So a failed release may return to the version that it replaces. */
const wasInService = (view: ReadView, stable: Job, current: Job): boolean =>
  stable.TaskGroups.some(({ Name }) => approvedVersion(view, current, Name)?.Version === stable.Version) ||
  view
    .byIndex("allocations", "byJob", jobKey(stable.Namespace, stable.ID))
    .some((alloc) => !terminalStatus(alloc) && alloc.Job.Version === stable.Version);

/** Every version gives a `scaling` block new indexes, so a revert would never equal the version that it copies. */
const withoutPolicyIndexes = (job: Job): Job => ({
  ...job,
  TaskGroups: job.TaskGroups.map((group) => ({
    ...group,
    Scaling: group.Scaling && { ...group.Scaling, CreateIndex: 0, ModifyIndex: 0 },
  })),
});

import { isWatched, type ObservedJob, successorOf } from "@steppe/compose/servers";
import { must, timestampNs } from "@steppe/shared";
import {
  admitsNamespace,
  approvedVersion,
  domainConflict,
  governanceErrors,
  jobKey,
  jobKeyOf,
  type ReadView,
  serviceOwners,
  versionsOf,
} from "@steppe/state";
import {
  allocListStub,
  declaredServiceNames,
  type Deployment,
  findGroup,
  type Job,
  jobSpecEqual,
  revertedLocally,
  terminalStatus,
} from "@steppe/structs";

/** The job version that a failed deployment reverts to, and the deployment's status description. */
export interface Rollback {
  /** To be registered as a new version; null if there is nothing to revert to. */
  readonly job: Job | null;
  /** The stable version that it is a copy of. */
  readonly version: number | null;
  readonly description: string;
  /** The groups that keep their version, and whose healthy canaries the failure would stop. */
  readonly proven?: string[];
}

/**
 * Finds the latest stable version to revert to, if a failed group has `auto_revert`. By default all have failed. The
 * release of a Compose project is reverted service by service instead.
 */
export function rollbackOf(
  view: ReadView,
  deployment: Deployment,
  reason: string,
  nowMs: number,
  failedGroups?: readonly string[],
): Rollback {
  const none = (description: string): Rollback => ({ job: null, version: null, description });
  const release = composeReleaseOf(view, deployment);
  if (release) {
    const current = must(release.versions[0], "the job exists");
    const isRevert = !current.ComposeRelease;
    const next = successorOf(release, failedGroups);
    if (!next) return none(reason);
    const { direction } = next;
    const goal = direction === "forward" ? "had not failed" : "ran before";
    const violation =
      violationOf(view, next.job, current) ?? (isRevert ? lostName(view, next.job, current) : undefined);
    if (violation !== undefined) return none(`${reason} - not rolling ${direction}: ${violation}`);
    const job = { ...next.job, SubmitTime: timestampNs(nowMs) };
    const description = `${reason} - rolling ${direction} to the services that ${goal}`;
    return { job, proven: next.proven, version: null, description };
  }
  const failed = failedGroups ?? Object.keys(deployment.TaskGroups);
  if (!failed.some((name) => deployment.TaskGroups[name]?.AutoRevert)) return none(reason);
  const key = jobKeyOf(deployment);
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
    const job = { ...revertedLocally(running, current), SubmitTime: timestampNs(nowMs), VersionTag: null };
    return { job, version: stable.Version, description: `${reason} - rolling back to job version ${stable.Version}` };
  }
  return none(`${reason} - no stable job version to auto revert to`);
}

/** A new rule of a namespace stops nothing that runs, so a failed release may return to what it replaces. */
const wasInService = (view: ReadView, stable: Job, current: Job): boolean =>
  [...stable.TaskGroups, ...current.TaskGroups].some(
    ({ Name }) => approvedVersion(view, current, Name)?.Version === stable.Version,
  ) ||
  view
    .byIndex("allocations", "byJob", jobKey(stable.Namespace, stable.ID))
    .some((alloc) => !terminalStatus(alloc) && alloc.Job.Version === stable.Version);

/** The same rule for a revert of single services: it may break only the rules that their last versions broke. */
function violationOf(view: ReadView, revert: Job, current: Job): string | undefined {
  const violations = governanceErrors(view, revert);
  if (violations.length === 0) return undefined;
  const replaced = revert.TaskGroups.flatMap(({ Name }) => findGroup(approvedVersion(view, current, Name), Name) ?? []);
  const known = [current, { ...current, TaskGroups: replaced }].flatMap((job) => governanceErrors(view, job));
  return violations.find((violation) => !known.includes(violation));
}

/** A revert gives up the domains and service names that only the failed version had, so others may have taken them. */
function lostName(view: ReadView, next: Job, current: Job): string | undefined {
  const kept = declaredServiceNames(current);
  const [lost] =
    [...declaredServiceNames(next)].find(
      ([name, provider]) => !kept.has(name) && !admitsNamespace(serviceOwners(view, name, provider), next.Namespace),
    ) ?? [];
  return lost === undefined ? domainConflict(view, next)?.message : `another namespace has the service name ${lost}`;
}

/**
 * The rows of the deployment's job, if it rolls out the current version and that `isWanted`: by default a Compose
 * release or its revert.
 */
export function composeReleaseOf(
  view: ReadView,
  { Namespace, JobID, JobVersion, JobCreateIndex }: Deployment,
  isWanted = ({ versions }: Pick<ObservedJob, "versions" | "deployments">): boolean => isWatched(versions),
): ObservedJob | undefined {
  const key = jobKey(Namespace, JobID);
  const job = view.get("jobs", key);
  if (!job || job.Stop || job.Version !== JobVersion || job.CreateIndex !== JobCreateIndex) return undefined;
  const versions = versionsOf(view, key);
  const deployments = view.byIndex("deployments", "byJob", key).toSorted((a, b) => b.CreateIndex - a.CreateIndex);
  if (!isWanted({ versions, deployments })) return undefined;
  return {
    versions,
    deployments,
    allocations: view
      .byIndex("allocations", "byJob", key)
      .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex)
      .map((alloc) => allocListStub(alloc)),
    evaluations: view.byIndex("evaluations", "byJob", key),
  };
}

/** Every version gives a `scaling` block new indexes, so a revert would never equal the version that it copies. */
const withoutPolicyIndexes = (job: Job): Job => ({
  ...job,
  TaskGroups: job.TaskGroups.map((group) => ({
    ...group,
    Scaling: group.Scaling && { ...group.Scaling, CreateIndex: 0, ModifyIndex: 0 },
  })),
});

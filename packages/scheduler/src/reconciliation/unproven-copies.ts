// A failed deployment leaves copies that have never been healthy. One that crashes again and again looks as if it
// served whenever it is up, and one that hangs recovers only by a new start. So the next deployment counts them as down
// and replaces them first. An update in place would keep their used restart attempts, and erase their verdicts.
import { approvedVersion, isMadeByScaling, jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type Deployment,
  DeploymentStatus,
  findGroup,
  type Job,
  PresentHealth,
  PROJECT_META,
  reportedHealth,
  restartsOf,
  servicesOf,
  type TaskGroup,
} from "@steppe/structs";

import { isOfVersion } from "./classification.js";
import { usesDeployments } from "./deployments.js";
import { jsonEqual, needsReplacement } from "./task-changes.js";

export interface UnprovenCopies {
  /** The copies that count as down. */
  readonly all: ReadonlySet<Allocation>;
  /** Those of them that are replaced even if their tasks stay the same. */
  readonly retried: ReadonlySet<Allocation>;
}

const NONE: UnprovenCopies = { all: new Set(), retried: new Set() };

/** The group's copies from earlier versions whose deployments have failed. `current` is the deployment of `job`. */
export function unprovenCopies(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  current: Deployment | undefined,
): UnprovenCopies {
  // A Compose release judges such copies by its own rules: see relapses.ts.
  if (job.Meta?.[PROJECT_META] !== undefined) return NONE;
  if (!usesDeployments(job, group) || current?.Status === DeploymentStatus.successful) return NONE;
  const failed = failedDeploymentsByVersion(view, job);
  if (failed.size === 0) return NONE;
  const approved = approvedVersion(view, job, group.Name);
  const all = allocs.filter((alloc) => {
    const isEarlier = alloc.Job.CreateIndex === job.CreateIndex && !isOfVersion(alloc, job);
    const deployment = isEarlier ? failed.get(alloc.Job.Version) : undefined;
    if (!deployment || !Object.hasOwn(deployment.TaskGroups, alloc.TaskGroup) || mayHaveWorked(alloc)) return false;
    if (alloc.CreateIndex >= deployment.CreateIndex) return true;
    // The deployment has taken the copy over in place. Its tasks are new if they come from a superseded release.
    return !approved || needsReplacement(approved, alloc.Job, alloc.TaskGroup);
  });
  // A new count is no request to try again, and would restart a database in the middle of a long recovery.
  const retried = all.length === 0 || isMadeByScaling(view, job) ? [] : all;
  return { all: new Set(all), retried: new Set(retried.filter((alloc) => !mayPassNewChecks(alloc, group))) };
}

function failedDeploymentsByVersion(view: ReadView, { Namespace, ID, CreateIndex }: Job): Map<number, Deployment> {
  const failed = view
    .byIndex("deployments", "byJob", jobKey(Namespace, ID))
    .filter(({ Status, JobCreateIndex }) => Status === DeploymentStatus.failed && JobCreateIndex === CreateIndex);
  return new Map(failed.map((deployment) => [deployment.JobVersion, deployment]));
}

/** Whether the copy has had a healthy verdict, is healthy by now, or runs while nothing reports its health. */
function mayHaveWorked(alloc: Allocation): boolean {
  if (alloc.DeploymentStatus?.Healthy === true) return true;
  const health = reportedHealth(alloc) ?? PresentHealth.healthy;
  return alloc.ClientStatus === AllocClientStatus.running && health === PresentHealth.healthy;
}

/** If a wrong check was the only fault, an update in place repairs all copies at once. */
function mayPassNewChecks(alloc: Allocation, group: TaskGroup): boolean {
  const own = findGroup(alloc.Job, alloc.TaskGroup);
  if (!own || alloc.ClientStatus !== AllocClientStatus.running || restartsOf(alloc) > 0) return false;
  return !jsonEqual(checksOf(own), checksOf(group));
}

const checksOf = (group: TaskGroup): unknown[] =>
  servicesOf(group).flatMap(({ Checks, PortLabel }) => (Checks ?? []).map((check) => [PortLabel, check]));

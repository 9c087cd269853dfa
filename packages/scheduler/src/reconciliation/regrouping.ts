import { approvedVersion, deploymentOf, type ReadView } from "@steppe/state";
import { type Allocation, findGroup, type Job, JobType, PROJECT_META, type TaskGroup } from "@steppe/structs";

import { isOfVersion, needsStop } from "./classification.js";
import { usesDeployments } from "./deployments.js";
import { presentGroup } from "./renamed-copies.js";
import { runningVersion } from "./running-version.js";

/** A version that splits or merges groups: it removes some without renaming them, and adds some with canaries. */
export interface Regrouping {
  /** By name: the version that each removed group runs. */
  readonly removed: ReadonlyMap<string, Job>;
  readonly added: readonly TaskGroup[];
  /** Until then the removed groups stay as they are, and the added ones have only their canaries. */
  readonly isPromoted: boolean;
}

/** `allocs` are those of `copiesOf`. The release of a Compose project orders its services by itself. */
export function findRegrouping(view: ReadView, job: Job, allocs: readonly Allocation[]): Regrouping | undefined {
  if (job.Type !== JobType.service || job.Meta?.[PROJECT_META] !== undefined) return undefined;
  const withCanaries = job.TaskGroups.filter((one) => one.Update?.Canary && one.Count > 0 && usesDeployments(job, one));
  if (withCanaries.length === 0) return undefined;
  const allocsOf = (name: string): Allocation[] => allocs.filter((alloc) => presentGroup(alloc) === name);
  const removed = new Map<string, Job>();
  for (const name of new Set(allocs.map(presentGroup))) {
    if (findGroup(job, name) || !(approvedVersion(view, job, name) || allocsOf(name).some(needsStop))) continue;
    const version = runningVersion(view, job, name, allocsOf(name));
    if (version) removed.set(name, version);
  }
  if (removed.size === 0) return undefined;
  const states = deploymentOf(view, job)?.TaskGroups;
  const added = withCanaries
    .filter(({ Name }) => !runningVersion(view, job, Name, allocsOf(Name)))
    // A server of an older release may have begun the rollout without canaries.
    .filter(({ Name }) =>
      states ? states[Name]?.DesiredCanaries : !allocsOf(Name).some((one) => isOfVersion(one, job)),
    );
  if (added.length === 0) return undefined;
  return { removed, added, isPromoted: added.every(({ Name }) => states?.[Name]?.Promoted) };
}

import { absorbs, approvedVersion, deploymentOf, earlierGroup, type ReadView } from "@steppe/state";
import {
  type Allocation,
  findGroup,
  isUnresponsiveNode,
  type Job,
  JobType,
  PROJECT_META,
  type TaskGroup,
  writtenPlaces,
} from "@steppe/structs";

import { isOfVersion, needsStop } from "./classification.js";
import { usesDeployments } from "./deployments.js";
import { presentGroup } from "./renamed-copies.js";
import { runningVersion } from "./running-version.js";
import { chooseStandIns } from "./stand-ins.js";

/** A version that splits or merges groups: it removes some without renaming them, and adds some with canaries. */
export interface Regrouping {
  /** By name: the version that each removed group runs. */
  readonly removed: ReadonlyMap<string, Job>;
  /** The new groups, and those that take over a task of a removed one. */
  readonly added: readonly TaskGroup[];
  /** Until then the removed groups stay as they are, and the added ones have only their canaries. */
  readonly isPromoted: boolean;
}

/** The release of a Compose project orders its services by itself. */
const canRegroup = ({ Type, Meta }: Job): boolean => Type === JobType.service && Meta?.[PROJECT_META] === undefined;

/** `allocs` are those of `copiesOf`. */
export function findRegrouping(view: ReadView, job: Job, allocs: readonly Allocation[]): Regrouping | undefined {
  if (!canRegroup(job)) return undefined;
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
    .filter(
      (group) =>
        !runningVersion(view, job, group.Name, allocsOf(group.Name)) ||
        [...removed].some(([name, version]) => absorbs(group, version, name)),
    )
    // A server of an older release may have begun the rollout without canaries.
    .filter(({ Name }) =>
      states ? states[Name]?.DesiredCanaries : !allocsOf(Name).some((one) => isOfVersion(one, job)),
    );
  if (added.length === 0) return undefined;
  return { removed, added, isPromoted: added.every(({ Name }) => states?.[Name]?.Promoted) };
}

/** The copies of a removed group that go on serving, because those of the groups that were added since do not yet. */
export function standInsOfRemovedGroup(
  view: ReadView,
  job: Job,
  name: string,
  byGroup: ReadonlyMap<string, readonly Allocation[]>,
): Allocation[] {
  const old = (byGroup.get(name) ?? []).filter(
    (alloc) => needsStop(alloc) && alloc.Job.CreateIndex === job.CreateIndex,
  );
  const version = old[0]?.Job;
  const group = findGroup(version, name);
  if (!canRegroup(job) || !version || !group) return [];
  const added = job.TaskGroups.filter(
    (one) => usesDeployments(job, one) && (!earlierGroup(view, version, job, one.Name) || absorbs(one, version, name)),
  );
  const copies = added
    .flatMap(({ Name }) => byGroup.get(Name) ?? [])
    .filter((one) => one.Job.Version > version.Version);
  const silent = [...old, ...copies].filter(({ NodeID }) => {
    const node = view.get("nodes", NodeID);
    return !node || isUnresponsiveNode(node);
  });
  const count = added.reduce((sum, { Count }) => sum + Count, 0);
  const standIns = chooseStandIns(old, copies, count, new Set(silent));
  // Only `canary` says that a singleton, or a program that writes to a volume, may run beside its successor.
  const mayOverlap =
    added.some(({ Update }) => Update?.Canary) || (group.Count > 1 && writtenPlaces(group).length === 0);
  return mayOverlap ? standIns : [];
}

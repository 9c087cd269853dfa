import {
  type Allocation,
  awaitsReschedule,
  deepEqual,
  dependenciesOf,
  dependencyCycle,
  type Deployment,
  deploymentActive,
  type DeploymentState,
  DeploymentStatus,
  decode,
  findGroup,
  isCanary,
  type Job,
  jobSpecEqual,
  type JobSubmission,
  JobType,
  keepsFiles,
  lacksReplacement,
  PROJECT_META,
  revertedLocally,
  type TaskGroup,
  terminalStatus,
  UpdateStrategySchema,
  withoutRolloutCoordination,
  writtenPlaces,
} from "@steppe/structs";
import { jobKey, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { domainConflict } from "../https.js";
import { approvedVersion, deploymentOf, groupsWithCopies, hasPassed, lacksPromotion } from "./approved-versions.js";
import { absorbs, earlierGroup, presentNamesIn } from "./renamed-groups.js";

/** What a stop or a new count is applied to. */
export interface RunningSpecification {
  readonly job: Job;
  /** The job file, unless `job` combines several versions. */
  readonly submission: JobSubmission | undefined;
  /** Set if `job` is not the current version: the version whose groups it has instead. */
  readonly earlierVersion?: number;
  /** How `job` differs from that version, as a clause to append to a sentence. Empty if it does not. */
  readonly exceptions?: string;
  /** Set if the current version is left behind only because no node has got its images. */
  readonly lacksImages?: true;
}

/**
 * The groups of a version that has no deployment for them, and has started no copy because it waits for its images.
 * The leader names them in the command: the record is in an evaluation, and an older server may have stored it in part.
 */
export interface UnreleasedGroups {
  readonly jobModifyIndex: number;
  readonly names: readonly string[];
}

/** From this log version on, a stop or a new count names its `UnreleasedGroups`. */
export const UNRELEASED_GROUPS_LOG_VERSION = 9;

/**
 * A stop or a new count makes a version of the job, which is rolled out like any other. If it copied a version whose
 * deployment has failed, is paused or is not proven yet, it would roll that out although nobody has asked for it. So
 * a group whose old copies still run is taken from their version. A group with storage that has only the new version
 * keeps it, because its data may no longer suit the old program. `endsCopies`: a group will start afresh afterwards.
 * The `unreleased` groups are treated like those of a failed deployment.
 */
export function runningSpecification(
  txn: Txn,
  current: Job,
  { endsCopies, unreleased }: { endsCopies: boolean; unreleased: UnreleasedGroups | undefined },
): RunningSpecification {
  const submissionOf = ({ Namespace, ID, Version }: Job) =>
    txn.get("jobSubmissions", versionKey(Namespace, ID, Version));
  const unchanged = { job: current, submission: submissionOf(current) };
  // The database no longer accepts the password of the old copies.
  if (current.ComposeRelease?.IsPasswordChange && txn.uses("holdUnproven")) return unchanged;
  const earlier = txn.uses("keepApproved") ? versionsStillRunning(txn, current) : new Map<string, Job>();
  const waiting = endsCopies && txn.uses("awaitCanaries") ? servicesBeforeCanaries(txn, current) : [];
  for (const [name, version] of approvedVersionsOf(txn, current, waiting)) earlier.set(name, version);
  const isRejected = earlier.size > 0;
  for (const [name, version] of versionsBeforeImages(txn, current, unreleased)) earlier.set(name, version);
  const newest = [...earlier.values()].sort((a, b) => a.Version - b.Version).at(-1);
  if (!newest) return unchanged;
  const isCorrected = txn.uses("holdUnproven");
  // An unchanged group must not bring along the settings of the current version, such as its record of schedules.
  if (isCorrected)
    for (const { Name } of current.TaskGroups)
      if (!earlier.has(Name) && runsAlike(current, newest, Name)) earlier.set(Name, newest);
  const versions = groupsOf(txn, current, earlier);
  const TaskGroups = [...versions.keys()].map((group) => withCountOf(waiting, group));
  // The settings of the job as a whole stay those of the current version if one of its groups runs with them.
  const base = earlier.size === TaskGroups.length ? newest : current;
  const combined = withOwnMeta({ ...base, TaskGroups, Stop: false }, [...versions.values()]);
  const job = txn.uses("actAlone") ? revertedLocally(combined, current) : withoutRolloutCoordination(combined);
  if (
    awaitsMissingGroup(job) ||
    domainConflict(txn, job) ||
    dependencyCycle(job, (namespace, id) => txn.get("jobs", jobKey(namespace, id)))
  )
    return unchanged;
  const isOneVersion =
    TaskGroups.length === newest.TaskGroups.length && TaskGroups.every((group) => newest.TaskGroups.includes(group));
  return {
    job,
    submission: isOneVersion ? submissionOf(newest) : undefined,
    earlierVersion: newest.Version,
    exceptions: isCorrected ? exceptionsTo(newest, versions) : "",
    ...(!isRejected && { lacksImages: true }),
  };
}

function exceptionsTo(earlier: Job, versions: ReadonlyMap<TaskGroup, Job>): string {
  const names = [...versions.keys()].map(({ Name }) => Name);
  const clauses = [
    ...[...versions]
      .filter(([{ Name }, version]) => !runsAlike(version, earlier, Name))
      .map(([{ Name }, { Version }]) => `${Name} keeps version ${Version}`),
    ...earlier.TaskGroups.filter(({ Name }) => !names.includes(Name)).map(({ Name }) => `${Name} stays removed`),
  ];
  return clauses.length === 0 ? "" : `, except that ${clauses.join(" and ")}`;
}

/** Whether both versions have the group with the same settings, including those of the job as a whole. */
export function runsAlike(a: Job, b: Job, name: string, ignored: Partial<TaskGroup> = {}): boolean {
  const partOf = (job: Job): Job => {
    const TaskGroups = job.TaskGroups.filter(({ Name }) => Name === name).map((group) => ({
      ...group,
      ...ignored,
      Update: null,
      Scaling: group.Scaling && { ...group.Scaling, CreateIndex: 0, ModifyIndex: 0 },
    }));
    // These fields describe a release and its rollout, and reach no task.
    const part = { ...job, TaskGroups, UI: null, Update: decode(UpdateStrategySchema, {}), Multiregion: null };
    delete part.ComposeRelease;
    delete part.ComposeDatabases;
    return part;
  };
  return jobSpecEqual(partOf(a), partOf(b));
}

/**
 * Each group with its version. A renamed group returns under its old name. Groups that were split or merged return in
 * place of those that have had only canaries.
 */
function groupsOf(txn: Txn, current: Job, earlier: ReadonlyMap<string, Job>): Map<TaskGroup, Job> {
  const removed = [...earlier.keys()].filter((name) => !findGroup(current, name));
  const states = removed.length > 0 ? deploymentOf(txn, current)?.TaskGroups : undefined;
  const staying = current.TaskGroups.filter(({ Name }) => earlier.has(Name) || !lacksPromotion(states?.[Name]));
  const groups = new Map<TaskGroup, Job>();
  for (const name of [...staying.map(({ Name }) => Name), ...removed]) {
    const version = earlier.get(name) ?? current;
    const group = earlierGroup(txn, version, current, name);
    if (group) groups.set(group, version);
  }
  return groups;
}

/** A group of one version can depend on a name that only that version has. It would wait forever. */
const awaitsMissingGroup = (job: Job): boolean =>
  job.TaskGroups.flatMap(({ Name }) => dependenciesOf(job, Name)).some(
    ({ Namespace, Job: id, Group }) =>
      Namespace === job.Namespace && id === job.ID && Group !== "" && !findGroup(job, Group),
  );

/** The job's `meta` reaches the tasks of every group, so a group takes along what differs in its own version. */
function withOwnMeta(job: Job, versions: readonly Job[]): Job {
  const all = versions.map(({ Meta }) => Meta ?? {});
  if (all.every((meta) => deepEqual(meta, job.Meta ?? {}))) return job;
  const Meta = Object.fromEntries(
    Object.entries(job.Meta ?? {}).filter(([key]) => all.every((meta) => Object.hasOwn(meta, key))),
  );
  const TaskGroups = job.TaskGroups.map((group, at) => {
    const own = Object.entries(all[at] ?? {}).filter(([key, value]) => Meta[key] !== value);
    return own.length === 0 ? group : { ...group, Meta: { ...Object.fromEntries(own), ...group.Meta } };
  });
  return { ...job, Meta, TaskGroups };
}

/** By group name: the earlier version of each group that the current version has not been allowed to take over. */
function versionsStillRunning(txn: Txn, job: Job): Map<string, Job> {
  const versions = new Map<string, Job>();
  const deployment = job.Stop ? undefined : deploymentOf(txn, job);
  if (!deployment) return job.Stop ? versions : versionsBeforeCanaries(txn, job);
  const awaitsTurn = deployment.Status === DeploymentStatus.pending && txn.uses("actAlone");
  const old = oldCopies(txn, job);
  const groupOf = presentNamesIn(txn, job);
  // With a lower count, all new copies can become healthy after the failure, while old ones still stand in.
  const hasStandIn = (name: string): boolean =>
    deployment.Status === DeploymentStatus.failed &&
    job.Meta?.[PROJECT_META] === undefined &&
    old.some((one) => groupOf(one) === name && !terminalStatus(one) && !one.NextAllocation);
  const unproven = job.TaskGroups.filter(
    ({ Name }) =>
      Object.hasOwn(deployment.TaskGroups, Name) &&
      (awaitsTurn || isHeldBack(deployment, deployment.TaskGroups[Name]) || hasStandIn(Name)),
  );
  const held = txn.uses("holdUnproven") ? groupsHeldWith(txn, job, deployment, unproven) : unproven;
  const keep = (Name: string): void => {
    const running = [...new Set(old.filter((alloc) => groupOf(alloc) === Name).map(({ Job }) => Job))];
    const approved = approvedVersion(txn, job, Name);
    const tasksIn = (version: Job): unknown => earlierGroup(txn, version, job, Name)?.Tasks;
    // All old copies can have left the approved version, by an update whose deployment was superseded.
    const kept = approved && running.some((version) => standsFor(version, approved, tasksIn)) ? approved : running[0];
    const version = kept ?? (hasLeftNothing(txn, job, deployment, Name) ? approved : undefined);
    if (version) versions.set(Name, version);
  };
  for (const { Name } of held) keep(Name);
  const takesOver = (group: TaskGroup): boolean =>
    !versions.has(group.Name) ||
    old.some((one) => !findGroup(job, groupOf(one)) && absorbs(group, one.Job, one.TaskGroup));
  const isRegrouping = held.some((group) => lacksPromotion(deployment.TaskGroups[group.Name]) && takesOver(group));
  if (!isRegrouping || job.Meta?.[PROJECT_META] !== undefined) return versions;
  const present = old.filter((alloc) => !terminalStatus(alloc) || approvedVersion(txn, job, alloc.TaskGroup));
  for (const name of new Set(present.map(groupOf))) if (!findGroup(job, name)) keep(name);
  return versions;
}

/**
 * One unproven group holds back all that have not passed, as its failure would. A revert or a new count that is still
 * under way tries nothing new, and so holds nothing back.
 */
function groupsHeldWith(txn: Txn, job: Job, deployment: Deployment, unproven: readonly TaskGroup[]): TaskGroup[] {
  const isUnderWay = deployment.Status === DeploymentStatus.running || deployment.Status === DeploymentStatus.paused;
  const isKnown = isUnderWay ? knownGroups(txn, job) : () => false;
  if (unproven.every(isKnown)) return [];
  return job.TaskGroups.filter((group) => {
    const state = Object.hasOwn(deployment.TaskGroups, group.Name) ? deployment.TaskGroups[group.Name] : undefined;
    return !isKnown(group) && (unproven.includes(group) || (state !== undefined && !hasPassed(deployment, state)));
  });
}

/** Tests whether a group is, apart from its count, that of the last stable version or of its approved one. */
function knownGroups(txn: Txn, job: Job): (group: TaskGroup) => boolean {
  const stable = txn
    .list("jobVersions", { prefix: `${jobKey(job.Namespace, job.ID)}\0` })
    .findLast(({ Stable }) => Stable);
  return ({ Name }) =>
    [stable, approvedVersion(txn, job, Name)].some((version) => version && runsAlike(job, version, Name, { Count: 0 }));
}

/** A system job has no deployment while all its nodes are away. Its canaries are still to come. */
function versionsBeforeCanaries(txn: Txn, job: Job): Map<string, Job> {
  const isWaiting = job.Type === JobType.system && !job.Stable && groupsWithCopies(txn, job).size === 0;
  return approvedVersionsOf(txn, job, isWaiting ? job.TaskGroups.filter(hasCanaries) : []);
}

/** The changed groups of a service without a deployment: before its evaluation, or while a dependency is unmet. */
function servicesBeforeCanaries(txn: Txn, job: Job): TaskGroup[] {
  const groups = job.Type === JobType.service && !job.Stop && !job.Stable ? job.TaskGroups.filter(hasCanaries) : [];
  if (groups.length === 0 || deploymentOf(txn, job)) return [];
  const [begun, isKnown] = [groupsWithCopies(txn, job), knownGroups(txn, job)];
  return groups.filter((group) => !begun.has(group.Name) && !isKnown(group));
}

/** By group name: the version that serves on while the job's version waits for its images outside a deployment. */
function versionsBeforeImages(txn: Txn, job: Job, unreleased: UnreleasedGroups | undefined): Map<string, Job> {
  const versions = new Map<string, Job>();
  if (unreleased?.jobModifyIndex !== job.JobModifyIndex) return versions;
  const groupOf = presentNamesIn(txn, job);
  const old = oldCopies(txn, job);
  for (const name of unreleased.names) {
    const version = approvedVersion(txn, job, name) ?? old.find((alloc) => groupOf(alloc) === name)?.Job;
    if (version) versions.set(name, version);
  }
  return versions;
}

const hasCanaries = ({ Count, Update }: TaskGroup): boolean =>
  Count > 0 && (Update?.Canary ?? 0) > 0 && (Update?.MaxParallel ?? 0) > 0;

function approvedVersionsOf(txn: Txn, job: Job, groups: readonly TaskGroup[]): Map<string, Job> {
  const versions = new Map<string, Job>();
  for (const { Name } of groups) {
    const approved = approvedVersion(txn, job, Name);
    if (approved) versions.set(Name, approved);
  }
  return versions;
}

/** The count of a version that waits has taken effect already, so the earlier version keeps it, within its limits. */
function withCountOf(waiting: readonly TaskGroup[], group: TaskGroup): TaskGroup {
  const wanted = waiting.find(({ Name }) => Name === group.Name)?.Count ?? group.Count;
  if (wanted === group.Count) return group;
  return { ...group, Count: Math.min(Math.max(wanted, group.Scaling?.Min ?? 0), group.Scaling?.Max ?? Infinity) };
}

/** Whether a version of a group without storage lacks its promotion, or has had no healthy copy. */
function hasLeftNothing(txn: Txn, job: Job, { Status, TaskGroups }: Deployment, name: string): boolean {
  const [group, state] = [findGroup(job, name), TaskGroups[name]];
  if (!group || keepsFiles(job, group) || writtenPlaces(group).length > 0) return false;
  if (lacksPromotion(state)) return true;
  return state?.HealthyAllocs === 0 && (Status === DeploymentStatus.failed || txn.uses("holdUnproven"));
}

/** An update in place, such as a new count, gives the copies of the approved version a later number. */
const standsFor = (version: Job, approved: Job, tasksIn: (version: Job) => unknown): boolean =>
  version.Version <= approved.Version || deepEqual(tasksIn(version), tasksIn(approved));

function isHeldBack(deployment: Deployment, group: DeploymentState | undefined): boolean {
  if (!group || hasPassed(deployment, group)) return false;
  if (deployment.Status === DeploymentStatus.failed || deployment.Status === DeploymentStatus.paused) return true;
  const isUnproven = group.HealthyAllocs === 0 || group.UnhealthyAllocs > 0;
  if (deployment.Status === DeploymentStatus.running && isUnproven) return true;
  return deploymentActive(deployment) && lacksPromotion(group);
}

/** Whether the allocation is a copy that runs, or one that only lacks a node or waits to be rescheduled. */
const isCopy = (alloc: Allocation): boolean =>
  !isCanary(alloc) && (!terminalStatus(alloc) || lacksReplacement(alloc) || awaitsReschedule(alloc));

/** The copies of earlier versions, the oldest version first. */
const oldCopies = (txn: Txn, job: Job): Allocation[] =>
  txn
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex && alloc.Job.Version < job.Version && isCopy(alloc))
    .sort((a, b) => a.Job.Version - b.Job.Version);

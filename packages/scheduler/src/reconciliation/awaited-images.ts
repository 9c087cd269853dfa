// A release stops working copies only when a node has the images of their replacements. It keeps:
// - in a service, all copies until the node of one replacement has the images, and adds none, not even a canary;
// - the copies of its other groups meanwhile, so that a failed pull does not leave a part of the job released;
// - in each later step of its rolling update, the copies that are due, until the node of one replacement has them;
// - the group's last serving copy, until the node of its own replacement has them;
// - in a system job, and in a rolling update with sticky disks, the copy of each node, until that node has them.
import { versionKey } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type Deployment,
  DeploymentStatus,
  EvalTrigger,
  findGroup,
  hasNodeFeature,
  hasStarted,
  isCanary,
  isUnresponsiveNode,
  type Job,
  JobType,
  keepsDisk,
  type Node,
  PROJECT_META,
  runsContainers,
  type Task,
  TASK_PULL_FEATURE,
  type TaskGroup,
  terminalStatus,
  waitsForEngine,
} from "@steppe/structs";

import { isKnownToServe, mayServe, withoutSilentCopies } from "../availability.js";
import type { AwaitedPull, PullStatus } from "../context.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { isOfVersion } from "./classification.js";
import { usesDeployments } from "./deployments.js";
import type { Placement } from "./reconciler.js";
import { presentGroup } from "./renamed-copies.js";
import { needsReplacement } from "./task-changes.js";

/** After failures on this many nodes, the image is taken to be out of reach of all. */
const FAILED_NODES_MAX = 3;

/** The timer of a wait, and a user's `job run` or `job eval`. */
const RETRY_TRIGGERS: readonly string[] = [EvalTrigger.imagePullRetry, EvalTrigger.jobRegister];

/** A node of 0.2.0 lacks the route, and one of 0.3.0 would pull with Docker whatever driver the request names. */
export const canPullAhead = (node: Node | undefined, { Driver }: Pick<Task, "Driver">): boolean =>
  hasNodeFeature(node, Driver === "docker" ? "like_compose" : TASK_PULL_FEATURE);

/** What the pulls so far mean for the replacement of one outdated copy. */
export interface ImageSearch {
  /** The nodes that have failed to pull. */
  readonly failed: ReadonlySet<string>;
  readonly preferred: Node | undefined;
  /** The pull that the copy has to wait for, if its replacement goes to `node` and `leaving` stops for the room. */
  awaitedOn(node: Node, leaving: readonly Allocation[]): AwaitedPull | undefined;
}

/** Undefined if the update of `previous` waits for no pull, wherever the replacement goes. */
export function imageSearchOf(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  previous: Allocation,
): ImageSearch | undefined {
  const { view, context } = run;
  const tasks = pulledTasks(run, job, group);
  if (!context.pullsFor || tasks.length === 0 || !mayServeAgain(run, previous)) return undefined;
  const isRolling = usesDeployments(job, group);
  const deploymentID = isRolling ? runningDeploymentID(run) : "";
  // A service's copy that has missed its deployment is not the last: the copies of that deployment serve.
  if (isRolling && deploymentID === "" && job.Type === JobType.service) return undefined;
  const isRetry =
    deploymentID === "" &&
    RETRY_TRIGGERS.includes(run.evaluation.TriggeredBy) &&
    !run.recordedImageWait(group.Name)?.IsPulling;
  const pulls = context.pullsFor(job, previous.ID).filter(({ status }) => !isRetry || status !== "failed");
  const lastWith = (wanted: PullStatus) => pulls.findLast(({ status }) => status === wanted);
  const failed = new Set(pulls.filter(({ status }) => status === "failed").map(({ nodeID }) => nodeID));
  // An image that is in no registry is most likely where the group runs now.
  const home = failed.size > 0 && !failed.has(previous.NodeID) ? previous.NodeID : "";
  return {
    failed,
    preferred: view.get("nodes", (lastWith("ready") ?? lastWith("pulling"))?.nodeID ?? home),
    awaitedOn(node, leaving) {
      const status = pulls.find(({ nodeID }) => nodeID === node.ID)?.status;
      if (!tasks.every((task) => canPullAhead(node, task))) return undefined;
      // The leader forgets a pull that nothing waits for, so a group that is held back keeps its own.
      if (status === "ready" && !awaitsOtherGroup(run, job, group)) return undefined;
      // A sticky disk ties the replacement to its node, and a canary that serves beside it only tries the version.
      const mayGoElsewhere = job.Type === JobType.service && !(isRolling && keepsDisk(group));
      const isSpare = mayGoElsewhere && isRolling && hasServingCopy(run, group, [previous, ...leaving]);
      if (mayGoElsewhere && (isSpare || !isRolling) && mayReplaceOthers(run, job, group)) return undefined;
      return {
        deploymentID,
        job,
        group: group.Name,
        allocID: previous.ID,
        nodeID: node.ID,
        failure: lastWith("failed")?.failure,
        isHopeless: status === "failed" || failed.size >= FAILED_NODES_MAX,
        isRetry,
        isSpare,
      };
    },
  };
}

/** A deployment that this evaluation creates is not in the state yet. */
function runningDeploymentID({ view, deploymentID }: EvaluationRun): string {
  const status = view.get("deployments", deploymentID)?.Status ?? DeploymentStatus.running;
  return status === DeploymentStatus.running ? deploymentID : "";
}

/**
 * The placements of a service's group, in their order. With `max_parallel = 0` the first update that can wait decides
 * for all, so those that cannot come last.
 */
export function inPullOrder(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  placements: readonly Placement[],
): readonly Placement[] {
  if (usesDeployments(job, group) || pulledTasks(run, job, group).length === 0) return placements;
  const cannotWait = ({ cause, previous }: Placement): boolean =>
    cause === "update" && previous !== null && !mayServeAgain(run, previous);
  return [...placements.filter((one) => !cannotWait(one)), ...placements.filter(cannotWait)];
}

/**
 * An outdated copy that works, if the group's rolling update has yet to get its images. The first canary or added
 * copy then waits as that copy's replacement would. Otherwise it would hide a mistyped tag until the deadline.
 */
export const outdatedCopyToJoin = (run: EvaluationRun, job: Job, group: TaskGroup): Allocation | undefined =>
  usesDeployments(job, group) ? copyBeforeFirstPull(run, job, group) : undefined;

/** Whether the group will wait for its first pull. Such groups are placed first, so that the others see that wait. */
export function lacksFirstPull(run: EvaluationRun, job: Job, group: TaskGroup): boolean {
  if (!copyBeforeFirstPull(run, job, group)) return false;
  const hasPulled = ({ ID }: Allocation): boolean =>
    run.context.pullsFor?.(job, ID).some(({ status }) => status === "ready") === true;
  return !copyBeforeFirstPull(run, job, group, run.allocs.filter(hasPulled));
}

/** An outdated copy that works, if the group pulls ahead and has no copy of the new version yet. */
function copyBeforeFirstPull(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  among = run.allocs,
): Allocation | undefined {
  if (pulledTasks(run, job, group).length === 0 || hasSwitched(run, job, group)) return undefined;
  return among.find(
    (one) =>
      presentGroup(one) === group.Name &&
      !terminalStatus(one) &&
      !run.usage.stops(one) &&
      mayServeAgain(run, one) &&
      needsReplacement(one.Job, job, group.Name),
  );
}

/** Whether a service's group gets no copy of the new version, because its first one waits. */
export const holdsAllCopies = (run: EvaluationRun, job: Job, group: TaskGroup): boolean =>
  hasWaitingCopy(run, group) && !hasSwitched(run, job, group);

/**
 * Whether the update of a copy waits for the pull of an earlier one. If each had its own, they would all choose the
 * same node, unless they have sticky disks.
 */
export function holdsUpdate(run: EvaluationRun, job: Job, group: TaskGroup, previous: Allocation): boolean {
  if (pulledTasks(run, job, group).length === 0)
    return awaitsOtherGroup(run, job, group) && mayServe(run.view, previous);
  if (keepsDisk(group)) return holdsAllCopies(run, job, group);
  return hasWaitingCopy(run, group) && !mayReplaceOthers(run, job, group);
}

/** Whether a service's group must not begin its rolling update, because another one waits for its first pull. */
function awaitsOtherGroup(run: EvaluationRun, job: Job, group: TaskGroup): boolean {
  if (job.Type !== JobType.service || !usesDeployments(job, group)) return false;
  const isFirstOfOther = ({ group: Name }: AwaitedPull): boolean =>
    Name !== group.Name && !hasSwitched(run, job, { Name });
  return run.awaitedPulls.some(isFirstOfOther) && !hasSwitched(run, job, group);
}

const hasWaitingCopy = ({ awaitedPulls }: EvaluationRun, { Name }: TaskGroup): boolean =>
  awaitedPulls.some(({ group }) => group === Name);

/** Each step of a rolling update needs a pull that has succeeded, because the registry can go away in between. */
const mayReplaceOthers = (run: EvaluationRun, job: Job, group: TaskGroup): boolean =>
  usesDeployments(job, group) ? run.switchedGroups.has(group.Name) : hasSwitched(run, job, group);

/**
 * Whether a release that has begun has yet to start a copy of the group, and so to show that a node can get its images.
 * An old copy that is lost, has failed or moves then returns in its own version.
 */
export function awaitsImages(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  current: Deployment | undefined,
): boolean {
  if (pulledTasks(run, job, group).length === 0) return false;
  if (allocs.some((alloc) => isOfVersion(alloc, job) && hasStarted(alloc))) return false;
  return usesDeployments(job, group)
    ? current?.Status === DeploymentStatus.running
    : run.recordedImageWait(group.Name) !== undefined;
}

/** Whether the node can pull for the group's update while an old copy runs there. */
export const pullsAheadOn = (run: EvaluationRun, job: Job, group: TaskGroup, node: Node): boolean =>
  pulledTasks(run, job, group).every((task) => canPullAhead(node, task));

/**
 * The node for an old copy that returns in its own version: its last one, because the registry that delays the release
 * may not deliver the old image either. A copy that fails there for a second time moves as usual.
 */
export function nodeWithOldImages(
  run: EvaluationRun,
  { Name }: TaskGroup,
  { previous, job: oldVersion }: Placement,
): Node | undefined {
  // A move with `start_first` is for another node, and its old copy serves meanwhile.
  if (!previous || !oldVersion || previous.DesiredTransition?.StartFirst) return undefined;
  const hasFailedAgain =
    previous.ClientStatus === AllocClientStatus.failed && previous.RescheduleTracker?.Events?.length;
  if (!run.groupsWithoutImages.has(Name) || hasFailedAgain || !hasStarted(previous)) return undefined;
  const node = run.view.get("nodes", previous.NodeID);
  return node && !isUnresponsiveNode(node) ? node : undefined;
}

/** The tasks whose images an update pulls ahead. The command of a Compose release has pulled already. */
function tasksToPull(job: Job, group: TaskGroup): Task[] {
  const isReleased = job.Type === JobType.service || job.Type === JobType.system;
  if (!isReleased || job.Meta?.[PROJECT_META] !== undefined) return [];
  return group.Tasks.some(mayProvideImage) ? [] : group.Tasks.filter(({ Driver }) => runsContainers(Driver));
}

const pulledTasks = ({ context }: EvaluationRun, job: Job, group: TaskGroup): Task[] =>
  context.pullsFor ? tasksToPull(job, group) : [];

/** Whether the outdated copy of a system job would stay on the node until that has the images of the job's version. */
export function staysForImages(job: Job, alloc: Allocation, node: Node): boolean {
  const group = findGroup(job, alloc.TaskGroup);
  if (job.Type !== JobType.system || !group || isCanary(alloc) || !hasStarted(alloc)) return false;
  const tasks = tasksToPull(job, group);
  return tasks.length > 0 && tasks.every((task) => canPullAhead(node, task));
}

/**
 * Whether the allocation, or its version of the job, has passed a deployment. Nothing judges a version without
 * deployments, so it is enough that one of its copies has started.
 */
export function isProven({ view, allocs }: EvaluationRun, alloc: Allocation): boolean {
  const { DeploymentStatus: status, Job: own, TaskGroup: name } = alloc;
  if (typeof status?.Healthy === "boolean") return status.Healthy;
  if (view.get("jobVersions", versionKey(own.Namespace, own.ID, own.Version))?.Stable === true) return true;
  const group = findGroup(own, name);
  if (!group || usesDeployments(own, group)) return false;
  return allocs.some((one) => one.TaskGroup === name && isOfVersion(one, own) && hasStarted(one));
}

/** A copy of a version that has worked counts also while it restarts or fails a check, which may last a moment. */
const mayServeAgain = (run: EvaluationRun, alloc: Allocation): boolean =>
  mayServe(run.view, alloc) ||
  (isProven(run, alloc) && !waitsForEngine(alloc) && withoutSilentCopies(run.view, [alloc]).length > 0);

/** A prestart task that can reach the engine may build or load the image, which no pull would find. */
function mayProvideImage({ Lifecycle, Driver, Config, VolumeMounts }: Task): boolean {
  if (Lifecycle?.Hook !== "prestart" || Lifecycle.Sidecar) return false;
  const mounts = JSON.stringify([Config?.["volumes"], Config?.["mount"], Config?.["mounts"], VolumeMounts]);
  return Driver === "raw_exec" || /(docker|podman)\.sock/.test(mounts);
}

/** Whether a copy other than those that are `leaving` serves after the plan so far. */
const hasServingCopy = ({ view, allocs, usage }: EvaluationRun, group: TaskGroup, leaving: readonly Allocation[]) =>
  allocs.some(
    (one) =>
      !usage.stops(one) && presentGroup(one) === group.Name && !leaving.includes(one) && isKnownToServe(view, one),
  );

/** Whether a copy of the new version has started, or this plan has one whose node has pulled its images. */
const hasSwitched = ({ allocs, switchedGroups }: EvaluationRun, job: Job, { Name }: Pick<TaskGroup, "Name">): boolean =>
  switchedGroups.has(Name) || allocs.some((one) => one.TaskGroup === Name && isOfVersion(one, job) && hasStarted(one));

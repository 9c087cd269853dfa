// A rolling update stops a group's last serving copy only for a node that has the images of the replacement.
import { type ReadView, versionKey } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type Deployment,
  DeploymentStatus,
  hasNodeFeature,
  hasStarted,
  isUnresponsiveNode,
  type Job,
  type Node,
  PROJECT_META,
  runsContainers,
  type Task,
  TASK_PULL_FEATURE,
  type TaskGroup,
  waitsForEngine,
} from "@steppe/structs";

import { isKnownToServe, mayServe, withoutSilentCopies } from "../availability.js";
import type { AwaitedPull, PullStatus } from "../context.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { isOfVersion } from "./classification.js";
import { usesDeployments } from "./deployments.js";
import type { Placement } from "./reconciler.js";
import { presentGroup } from "./renamed-copies.js";

/** After failures on this many nodes, the image is taken to be out of reach of all. */
const FAILED_NODES_MAX = 3;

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
  const { view, deploymentID, context } = run;
  const tasks = pulledTasks(run, job, group);
  if (!context.pullsFor || deploymentID === "" || tasks.length === 0 || !mayServeAgain(view, previous))
    return undefined;
  const pulls = new Map(context.pullsFor(deploymentID, previous.ID));
  const nodesWith = (status: PullStatus): string[] => [...pulls.keys()].filter((id) => pulls.get(id) === status);
  const failed = new Set(nodesWith("failed"));
  // An image that is in no registry is most likely where the group runs now.
  const home = failed.size > 0 && !failed.has(previous.NodeID) ? previous.NodeID : "";
  return {
    failed,
    preferred: view.get("nodes", nodesWith("ready").at(-1) ?? nodesWith("pulling").at(-1) ?? home),
    awaitedOn(node, leaving) {
      const status = pulls.get(node.ID);
      if (status === "ready" || !tasks.every((task) => canPullAhead(node, task))) return undefined;
      if (hasServingCopy(run, group, leaving)) return undefined;
      const isHopeless = status === "failed" || failed.size >= FAILED_NODES_MAX;
      return { deploymentID, job, group: group.Name, allocID: previous.ID, nodeID: node.ID, isHopeless };
    },
  };
}

/**
 * Whether a running deployment has yet to start a copy of the group, and so to show that a node can get its images. An
 * old copy that is lost, has failed or moves then returns in its own version.
 */
export function awaitsImages(
  run: EvaluationRun,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  current: Deployment | undefined,
): boolean {
  if (current?.Status !== DeploymentStatus.running || pulledTasks(run, job, group).length === 0) return false;
  return !allocs.some((alloc) => isOfVersion(alloc, job) && hasStarted(alloc));
}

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
function pulledTasks({ context }: EvaluationRun, job: Job, group: TaskGroup): Task[] {
  if (!context.pullsFor || !usesDeployments(job, group) || job.Meta?.[PROJECT_META] !== undefined) return [];
  return group.Tasks.some(mayProvideImage) ? [] : group.Tasks.filter(({ Driver }) => runsContainers(Driver));
}

/** Whether the allocation, or its version of the job, has passed a deployment. */
export const isProven = (
  view: ReadView,
  { DeploymentStatus: status, Job: { Namespace, ID, Version } }: Allocation,
): boolean => status?.Healthy ?? view.get("jobVersions", versionKey(Namespace, ID, Version))?.Stable === true;

/** A copy of a version that has worked counts also while it restarts or fails a check, which may last a moment. */
const mayServeAgain = (view: ReadView, alloc: Allocation): boolean =>
  mayServe(view, alloc) ||
  (isProven(view, alloc) && !waitsForEngine(alloc) && withoutSilentCopies(view, [alloc]).length > 0);

/** A prestart task that can reach the engine may build or load the image, which no pull would find. */
function mayProvideImage({ Lifecycle, Driver, Config, VolumeMounts }: Task): boolean {
  if (Lifecycle?.Hook !== "prestart" || Lifecycle.Sidecar) return false;
  const mounts = JSON.stringify([Config?.["volumes"], Config?.["mount"], Config?.["mounts"], VolumeMounts]);
  return Driver === "raw_exec" || /(docker|podman)\.sock/.test(mounts);
}

/** Whether a copy serves after the plan so far, which has released the one that is being replaced. */
const hasServingCopy = ({ view, allocs, usage }: EvaluationRun, group: TaskGroup, leaving: readonly Allocation[]) =>
  allocs.some(
    (one) =>
      !usage.stops(one) && presentGroup(one) === group.Name && !leaving.includes(one) && isKnownToServe(view, one),
  );

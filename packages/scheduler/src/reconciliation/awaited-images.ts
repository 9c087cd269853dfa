// A rolling update stops a group's last serving copy only for a node that has the images of the replacement.
import {
  type Allocation,
  hasNodeFeature,
  type Job,
  type Node,
  PROJECT_META,
  runsContainers,
  type Task,
  TASK_PULL_FEATURE,
  type TaskGroup,
} from "@steppe/structs";

import { isKnownToServe, mayServe } from "../availability.js";
import type { AwaitedPull, PullStatus } from "../context.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { usesDeployments } from "./deployments.js";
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
  if (!context.pullsFor || deploymentID === "" || !usesDeployments(job, group)) return undefined;
  // The command of a Compose release has pulled already.
  if (job.Meta?.[PROJECT_META] !== undefined) return undefined;
  const tasks = group.Tasks.filter(({ Driver }) => runsContainers(Driver));
  if (tasks.length === 0 || !mayServe(view, previous) || group.Tasks.some(mayProvideImage)) return undefined;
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

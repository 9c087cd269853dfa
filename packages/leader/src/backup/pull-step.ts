// Has the new node pull the images of the volumes' users, so that no data goes to a node on which they cannot start.
import { canPullAhead, obstacleToMove, type VolumeMove } from "@steppe/scheduler";
import {
  type DynamicHostVolume,
  findGroup,
  IMAGE_PULL_PATH,
  isUnresponsiveNode,
  type Node,
  NodeEligibility,
  type NodeImage,
  type Task,
} from "@steppe/structs";

import { ignoresSoftFail, imagePullOf, pullFailureOf, pullLimitMs } from "../allocations/image-pulls.js";
import { errors } from "./errors.js";
import { requestOfNode } from "./node-work.js";
import { sourcesOf, type StepResult, volumeOf } from "./operation.js";
import { pollUntil, type StepRun } from "./step-run.js";
import { isNodeSilent, usersOf } from "./switching-steps.js";
import { nodeNameOf, volumeMoveOf } from "./volume-sets.js";

/** The service is down meanwhile, and the task pulls its image anyway. */
const PULL_AFTER_LOSS_MS_MAX = 120_000;
const OTHER_NODES_MAX = 3;

interface MissingImage {
  readonly image: string;
  /** Undefined if the pull has not ended in time. */
  readonly reason: string | undefined;
}

/** A missing image fails a move or a restore while the tasks still run. */
export async function pullImages(run: StepRun): Promise<StepResult> {
  const { state } = run.context;
  const { Operation } = run.row;
  if (Operation.Request?.Force) return {};
  const targets = new Set(Operation.Transfers.map((each) => volumeOf(state, each, "TargetID").NodeID));
  const [nodeID = ""] = targets;
  const moving = usersOf(run).filter(({ NodeID }) => !targets.has(NodeID) && !isNodeSilent(state, NodeID));
  const tasks = moving.flatMap(({ Job, TaskGroup }) => findGroup(Job, TaskGroup)?.Tasks ?? []);
  for await (const { image, reason = "it takes too long" } of missingImages(run, nodeID, tasks))
    throw errors.imageMissing({ node: nodeNameOf(state, nodeID), image, reason });
  const lost = sourcesOf(state, Operation).filter(({ NodeID }) => !targets.has(NodeID) && isNodeSilent(state, NodeID));
  await pullAfterLoss(run, nodeID, lost);
  return {};
}

/**
 * Fails only for a node that lacks just a part of these images, or none, so that two nodes never name each other.
 * Otherwise the data has to return before a release can correct the image.
 */
async function pullAfterLoss(run: StepRun, nodeID: string, volumes: readonly DynamicHostVolume[]): Promise<void> {
  const { state } = run.context;
  const names = run.row.Operation.Transfers.map(({ Name }) => Name);
  const move = volumeMoveOf(state, volumes, names);
  const tasks = move.users.flatMap(({ group }) => group.Tasks);
  const missingOn = async (id: string): Promise<Map<string, string | undefined>> => {
    const reasons = new Map<string, string | undefined>();
    for await (const { image, reason } of missingImages(run, id, tasks, PULL_AFTER_LOSS_MS_MAX))
      reasons.set(image, reason);
    return reasons;
  };
  const failed = new Map([...(await missingOn(nodeID))].filter(([, reason]) => reason !== undefined));
  if (failed.size === 0) return;
  const others = otherNodesFor(run, nodeID, move);
  const results = await Promise.all(others.map(({ ID }) => missingOn(ID).catch(() => failed)));
  run.signal.throwIfAborted();
  for (const [at, missing] of results.entries()) {
    const [image, reason = ""] = [...failed].find(([name]) => !missing.has(name)) ?? [];
    if (image === undefined || [...missing.keys()].some((name) => !failed.has(name))) continue;
    throw errors.imageElsewhere({ node: nodeNameOf(state, nodeID), image, reason, other: others[at]?.Name ?? "" });
  }
}

/** Some nodes to which the same restore would not be refused. */
function otherNodesFor({ context: { state, random } }: StepRun, nodeID: string, move: VolumeMove): Node[] {
  const found: Node[] = [];
  for (const node of state.scan("nodes")) {
    const isOpen = !isUnresponsiveNode(node) && node.SchedulingEligibility === NodeEligibility.eligible;
    if (node.ID !== nodeID && isOpen && !obstacleToMove(state, move, node, random)) found.push(node);
    if (found.length === OTHER_NODES_MAX) break;
  }
  return found;
}

/** The images that the node does not get. One that needs a task's values is left to that task. */
async function* missingImages(
  run: StepRun,
  nodeID: string,
  tasks: readonly Task[],
  limitMs?: number,
): AsyncGenerator<MissingImage> {
  const { context, row } = run;
  for (const task of new Set(tasks)) {
    const wanted = imagePullOf(context, row.Namespace, task);
    const node = context.state.get("nodes", nodeID);
    // An older node would pull a `podman` task's image with Docker.
    if (!wanted || ignoresSoftFail(node, wanted) || (task.Driver !== "docker" && !canPullAhead(node, task))) continue;
    const image = wanted.Image;
    run.report(`Pulling ${image}`);
    const body = { ...wanted, Attempt: row.Operation.ID };
    const request = (): Promise<Partial<NodeImage>> =>
      requestOfNode(context, nodeID, { url: IMAGE_PULL_PATH, body }, run);
    const pull = await pollUntil(run, limitMs ?? pullLimitMs(wanted), request, ({ Status }) => Status !== "pulling");
    if (pull.Status === "pulling") yield { image, reason: undefined };
    else if (pull.Status === "failed" || pull.Image?.Warning) yield { image, reason: pullFailureOf(pull) };
  }
}

// The name of an image, or its login, can have variables from a task's templates and `secret` blocks. Only a task's
// identity can read their data, so the node of the old copy interpolates them. The leader passes the result on to the
// replacement's node, as it does with a namespace's login, and stores nothing.
//
// A pull on the old copy's node was rejected: it would show nothing about another node, as in a drain.
import { jsonEqual } from "@steppe/scheduler";
import { callNode, type ServerContext } from "@steppe/server-context";
import { pause } from "@steppe/shared";
import {
  type Allocation,
  findGroup,
  hasNodeFeature,
  type Node,
  NodeStatus,
  runsContainers,
  type Task,
  TASK_PREVIEW_FEATURE,
  TASK_PREVIEW_PATH,
  type TaskPreview,
  type TaskPreviewRequest,
} from "@steppe/structs";

import { CALL_TIMEOUT_MS, IMAGE_FIELDS, POLL_MS, SILENCE_MS_MAX, type TaskScope, usesArchive } from "./image-pulls.js";

/** A preview has the old copy's ports. Any other variable that it leaves in a text would stay at a start too. */
export const UNKNOWN_IN_PREVIEW = /\$\{\s*NOMAD_(\w+_)?(IP|PORT|ADDR)_/;

/** Undefined if only the start of the replacement on `target` can tell its values. */
export async function previewOf(
  context: Pick<ServerContext, "state" | "clock" | "nodeAgents">,
  alloc: Allocation,
  target: Node,
  scope: TaskScope,
  signal: AbortSignal,
): Promise<TaskPreview | undefined> {
  const { state, clock } = context;
  if (!hasSameAccess(alloc, scope.task)) return undefined;
  const call = { url: TASK_PREVIEW_PATH, body: requestOf(alloc, target, scope), timeoutMs: CALL_TIMEOUT_MS, signal };
  const untilMs = clock.monotonicMs() + SILENCE_MS_MAX;
  for (; !signal.aborted && clock.monotonicMs() < untilMs; await pause(clock, POLL_MS, signal)) {
    const node = state.get("nodes", alloc.NodeID);
    if (node?.Status !== NodeStatus.ready || !hasNodeFeature(node, TASK_PREVIEW_FEATURE)) return undefined;
    const response = await callNode(context, node, call).catch(() => undefined);
    if (response?.status === 200) return parsePreview(response.text);
  }
  return undefined;
}

/** The error of a parser would quote the secrets. */
function parsePreview(text: string): TaskPreview | undefined {
  try {
    return (JSON.parse(text) as TaskPreview | null) ?? undefined;
  } catch {
    return undefined;
  }
}

/** Whether the old copy has a task whose tokens can stand in for those of the replacement. */
function hasSameAccess(alloc: Allocation, task: Task): boolean {
  const accessOf = ({ Vault, Identity, Identities }: Task): unknown => [Vault, Identity, Identities];
  const old = findGroup(alloc.Job, alloc.TaskGroup)?.Tasks.find(({ Name }) => Name === task.Name);
  return old !== undefined && runsContainers(old.Driver) && jsonEqual(accessOf(old), accessOf(task));
}

/** The node gets only the fields that name the image, so that it returns no other secrets. */
function requestOf({ ID: AllocID }: Allocation, target: Node, { job, group, task }: TaskScope): TaskPreviewRequest {
  const { ID, Name, Datacenter, NodeClass, NodePool, Attributes, Meta } = target;
  const Config = Object.fromEntries(Object.entries(task.Config ?? {}).filter(([key]) => IMAGE_FIELDS.includes(key)));
  const Templates = task.Templates?.filter(({ Envvars }) => Envvars) ?? null;
  const Artifacts = usesArchive(task) ? task.Artifacts : null;
  return {
    AllocID,
    Job: { ...job, TaskGroups: [{ ...group, Tasks: [{ ...task, Config, Templates, Artifacts }] }] },
    Node: { ID, Name, Datacenter, NodeClass, NodePool, Attributes, Meta },
  };
}

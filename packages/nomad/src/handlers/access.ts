import type { ReadView } from "@steppe/state";
import { type Allocation, findGroup, type Job, type Node } from "@steppe/structs";

import { NODE_SECRET_HEADER, type ParsedRequest, sameSecret } from "@steppe/pipeline";
import { errors } from "./errors.js";

/**
 * Where a row or a body names the namespace, that one counts, whatever the query says (`namespaceOf: "object"`).
 * @throws 403
 */
export function requireNamespace(request: ParsedRequest, namespace: string): void {
  if (!request.identity.allows(request.endpoint.capability, namespace)) throw errors.permissionDenied();
}

/**
 * Whether the caller may mount the host volumes that the job asks for: a node's directories belong to nobody's namespace.
 * @throws 403
 */
export function requireHostVolumes({ identity }: Pick<ParsedRequest, "identity">, job: Job): void {
  for (const { Type, Source, ReadOnly } of job.TaskGroups.flatMap((group) => Object.values(group.Volumes ?? {}))) {
    if (Type !== "host" || identity.allowsHostVolume("mount-readwrite", Source)) continue;
    if (!ReadOnly || !identity.allowsHostVolume("mount-readonly", Source))
      throw errors.hostVolumeDenied({ volume: Source, policy: ReadOnly ? "read" : "write" });
  }
}

/** Drivers whose tasks are not kept apart from their node: a command beside such a task is one on the node itself. */
const UNCONFINED: ReadonlySet<string> = new Set(["raw_exec"]);

/**
 * Whether the caller may run commands beside a task; that it may do so beside confined ones (`alloc-exec`) has been checked.
 * @throws 403
 */
export function requireExec(request: ParsedRequest, alloc: Allocation, taskName: string): void {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  const driver = group?.Tasks.find((task) => task.Name === taskName)?.Driver ?? "";
  if (UNCONFINED.has(driver) && !request.identity.allows("alloc-node-exec", alloc.Namespace))
    throw errors.permissionDenied();
}

/** The node that the path names and whose secret the request has. @throws 404, 403 */
export function provenNode(view: ReadView, request: ParsedRequest<"id">): Node {
  const node = view.get("nodes", request.params.id);
  if (!node) throw errors.nodeNotFound();
  if (!sameSecret(node.SecretID, request.header(NODE_SECRET_HEADER))) throw errors.permissionDenied();
  return node;
}

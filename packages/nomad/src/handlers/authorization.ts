import { isHashOf } from "@steppe/access";
import { locationOfInstance, NODE_INSTANCE_HEADER } from "@steppe/api";
import type { ReadView } from "@steppe/state";
import { type Allocation, findGroup, groupCSIUses, type Job, type Node } from "@steppe/structs";

import { NODE_SECRET_HEADER, type ParsedRequest, sameSecret } from "@steppe/pipeline";
import { errors } from "../errors.js";
import { csiErrors } from "./csi/errors.js";
import { instanceOf } from "./nodes/node-holders.js";

/**
 * Checks the endpoint's capability in an object's own namespace, whatever the query gives (`namespaceOf: "object"`).
 * @throws 403
 */
export function requireNamespace(request: ParsedRequest, object: NonNullable<ParsedRequest["checkedObject"]>): void {
  if (!request.identity.allows(request.endpoint.capability, object.Namespace)) throw errors.permissionDenied();
  request.checkedObject ??= object;
}

/**
 * Checks that the caller may mount the job's volumes. Namespace permissions do not cover a node's directories.
 * @throws 403
 */
export function requireVolumes({ identity }: Pick<ParsedRequest, "identity">, job: Job): void {
  requireCSI({ identity }, job);
  for (const { Type, Source, ReadOnly } of job.TaskGroups.flatMap((group) => Object.values(group.Volumes ?? {}))) {
    if (Type !== "host" || identity.allowsHostVolume("mount-readwrite", Source)) continue;
    if (!ReadOnly || !identity.allowsHostVolume("mount-readonly", Source))
      throw errors.hostVolumeDenied({ volume: Source, policy: ReadOnly ? "read" : "write" });
  }
}

/** Checks that the caller may run the job's CSI plugins, which get their node's devices, and mount its CSI volumes. */
function requireCSI({ identity }: Pick<ParsedRequest, "identity">, { Namespace, TaskGroups }: Job): void {
  const runsPlugin = TaskGroups.some(({ Tasks }) => Tasks.some(({ CSIPluginConfig }) => CSIPluginConfig));
  if (runsPlugin && !identity.allows("csi-register-plugin", Namespace))
    throw csiErrors.denied({ subject: "a task with csi_plugin", needed: "the capability csi-register-plugin" });
  const mounts = TaskGroups.some((group) => groupCSIUses(group, 0).length > 0);
  if (mounts && !identity.allows("csi-mount-volume+plugin:read", Namespace)) {
    const needed = 'the capability csi-mount-volume, and plugin { policy = "read" }';
    throw csiErrors.denied({ subject: "a CSI volume", needed });
  }
}

/** Drivers without isolation. A command in such a task runs directly on the node. */
const UNCONFINED: ReadonlySet<string> = new Set(["raw_exec"]);

/**
 * Requires `alloc-node-exec` for a task without isolation. The pipeline has already checked `alloc-exec`.
 * @throws 403
 */
export function requireExec(request: ParsedRequest, alloc: Allocation, taskName: string): void {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  const driver = group?.Tasks.find((task) => task.Name === taskName)?.Driver ?? "";
  if (UNCONFINED.has(driver) && !request.identity.allows("alloc-node-exec", alloc.Namespace))
    throw errors.permissionDenied();
}

/** A host of the Controller API has only its token's hash as a secret, which a snapshot reveals. */
export const isSecretOf = (view: Pick<ReadView, "get">, node: Node, secret: string | undefined): boolean =>
  sameSecret(node.SecretID, secret) && view.get("controllerHosts", node.ID) === undefined;

/**
 * The node that the path names, authenticated by its secret. An agent with a copy of the node's data directory gets
 * 404, which makes it register. A restarted agent is served before it has registered, unless `exactly` is set.
 * @throws 404, 403
 */
export function authenticatedNode(view: ReadView, request: ParsedRequest<"id">, { exactly = false } = {}): Node {
  const node = view.get("nodes", request.params.id);
  if (!node) throw errors.nodeNotFound();
  const secret = request.header(NODE_SECRET_HEADER);
  // The registration stores the secret again, which the servers need for their calls to the node.
  if (isHashOf(node.SecretID, secret)) throw errors.nodeNotFound();
  if (!isSecretOf(view, node, secret)) throw errors.permissionDenied();
  // Older agents send no instance, and older servers do not forward it.
  const [held, sent = held] = [instanceOf(node), request.header(NODE_INSTANCE_HEADER)];
  if (exactly ? sent !== held : locationOfInstance(sent) !== locationOfInstance(held) && held !== "")
    throw errors.otherAgentRegistered();
  return node;
}

// The return of a node that the servers have marked as down or disconnected.
import { requiredLogVersion } from "@steppe/peers";
import { keptByReturningNode, lostWithNode } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import { isUnreachableNode, type Node, NodeStatus, SILENT_NODES_LOG_VERSION } from "@steppe/structs";

import { errors } from "../../errors.js";

/** A server of an older release does not call `requireReturned`, so the node may have stopped its allocations. */
const canKeepAllocations = (view: ReadView): boolean => requiredLogVersion(view) >= SILENT_NODES_LOG_VERSION;

/** The field of a command that changes a node from `before` to `after`, if the node keeps lost allocations. */
export function keptAllocations(view: ReadView, before: Node | undefined, after: Node): { keptAllocIDs?: string[] } {
  if (!before || after.Status === NodeStatus.down || !canKeepAllocations(view)) return {};
  const keptAllocIDs = keptByReturningNode(view, before, after).map(({ ID }) => ID);
  return keptAllocIDs.length > 0 ? { keptAllocIDs } : {};
}

/**
 * A node does not read its lost allocations until the servers have decided which of them it keeps. It would
 * stop them, and a task that is stopped reports the same status as one that has done its work.
 * @throws 404
 */
export function requireReturned(view: ReadView, node: Node): void {
  if (lostWithNode(view, node).length > 0 && canKeepAllocations(view)) throw errors.nodeMustRegister();
}

/** A report would overwrite the status `lost`, also that of a plan which is not applied yet. @throws 404 */
export function requireReachable(view: ReadView, node: Node): void {
  if (isUnreachableNode(node) && canKeepAllocations(view)) throw errors.nodeMustRegister();
}

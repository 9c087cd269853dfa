// A replacement starts when its predecessors have exited. Its node sees only those that it runs itself.
import { mustRunAlone } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  hasStarted,
  isUnreachableNode,
  predecessorsOf,
  serverTerminal,
} from "@steppe/structs";

interface PredecessorWait {
  /** The predecessor that is still stopping on another node. */
  readonly awaitedID?: string;
  /** The index of the change that has ended the wait, or a later one. It wakes the node's blocking query. */
  readonly index: number;
}

export function predecessorWait(view: ReadView, alloc: Allocation): PredecessorWait {
  // An allocation can become unknown while it waits, and its node then starts it on its return.
  const isUnstarted = alloc.ClientStatus === AllocClientStatus.unknown && !hasStarted(alloc);
  const isPending = (alloc.ClientStatus === AllocClientStatus.pending || isUnstarted) && !serverTerminal(alloc);
  let index = 0;
  let awaitedID: string | undefined;
  for (const id of predecessorsOf(alloc)) {
    const previous = view.get("allocations", id);
    // With `start_first` or a `disconnect` block, the predecessor is meant to run beside its replacement.
    if (!previous || previous.NodeID === alloc.NodeID || !serverTerminal(previous)) continue;
    const node = clientTerminal(previous) ? undefined : view.get("nodes", previous.NodeID);
    if (isPending && node && (!isUnreachableNode(node) || mustRunAlone(previous))) awaitedID ??= id;
    // These count during and after the wait too, or the index would fall when the allocation starts.
    // Of the predecessor's own reports, only that of its end concerns this node.
    const isStopping = node !== undefined;
    index = Math.max(index, isStopping ? previous.AllocModifyIndex : previous.ModifyIndex, node?.ModifyIndex ?? 0);
  }
  return awaitedID === undefined ? { index } : { awaitedID, index };
}

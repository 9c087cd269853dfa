// A replacement starts when its predecessors have exited. Its node sees only those that it runs itself.
import { earlierRivals } from "@steppe/leader";
import { mustRunAlone } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  hasStarted,
  isExclusiveRun,
  isUnreachableNode,
  predecessorsOf,
  serverTerminal,
} from "@steppe/structs";

interface PredecessorWait {
  /** The predecessor that is still stopping on another node, or the rival of an exclusive run. */
  readonly awaitedID?: string;
  /** The index of the change that has ended the wait, or a later one. It wakes the node's blocking query. */
  readonly index: number;
}

const NO_WAIT: PredecessorWait = { index: 0 };

export function predecessorWait(view: ReadView, alloc: Allocation): PredecessorWait {
  // An allocation can become unknown while it waits, and its node then starts it on its return.
  const isUnstarted = alloc.ClientStatus === AllocClientStatus.unknown && !hasStarted(alloc);
  const isPending = (alloc.ClientStatus === AllocClientStatus.pending || isUnstarted) && !serverTerminal(alloc);
  let { index, awaitedID } = isExclusiveRun(alloc) ? rivalWait(view, alloc, isPending) : NO_WAIT;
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

/** After the wait, the run's own index is above those of its rivals, so the project is not searched any more. */
function rivalWait(view: ReadView, run: Allocation, isPending: boolean): PredecessorWait {
  let index = run.ModifyIndex;
  let awaitedID: string | undefined;
  for (const rival of isPending ? earlierRivals(view, run) : []) {
    index = Math.max(index, rival.ModifyIndex);
    if (clientTerminal(rival)) continue;
    if (view.get("nodes", rival.NodeID)) awaitedID ??= rival.ID;
    else index = Math.max(index, view.tableIndex("nodes"));
  }
  return awaitedID === undefined ? { index } : { awaitedID, index };
}

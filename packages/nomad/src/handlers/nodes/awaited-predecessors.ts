// A replacement starts when its predecessors have exited. Its node sees only those that it runs itself.
import { earlierRivals, mayStillRun, replacedRuns } from "@steppe/leader";
import { mustRunAlone } from "@steppe/scheduler";
import { jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  hasStarted,
  isComposeRun,
  isExclusiveRun,
  isUnreachableNode,
  predecessorsOf,
  serverTerminal,
} from "@steppe/structs";

interface PredecessorWait {
  /** The predecessor that is still stopping on another node, or the rival of a Compose run. */
  readonly awaitedID?: string;
  /** The index of the change that has ended the wait, or a later one. It wakes the node's blocking query. */
  readonly index: number;
}

const NO_WAIT: PredecessorWait = { index: 0 };

export function predecessorWait(view: ReadView, alloc: Allocation): PredecessorWait {
  // An allocation can become unknown while it waits, and its node then starts it on its return.
  const isUnstarted = alloc.ClientStatus === AllocClientStatus.unknown && !hasStarted(alloc);
  const isPending = (alloc.ClientStatus === AllocClientStatus.pending || isUnstarted) && !serverTerminal(alloc);
  let { index, awaitedID } = isComposeRun(alloc.Job) ? rivalWait(view, alloc, isPending) : NO_WAIT;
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

const rivalsOf = (view: ReadView, run: Allocation): Allocation[] => [
  ...(isExclusiveRun(run) ? earlierRivals(view, run) : []),
  ...replacedRuns(view, run),
];

/** After the wait, the run's own index is above those of its rivals, so the project is not searched any more. */
function rivalWait(view: ReadView, run: Allocation, isPending: boolean): PredecessorWait {
  let index = run.ModifyIndex;
  let awaitedID: string | undefined;
  for (const rival of isPending ? rivalsOf(view, run) : []) {
    index = Math.max(index, rival.ModifyIndex);
    if (!mayStillRun(rival)) continue;
    if (view.get("nodes", rival.NodeID)) awaitedID ??= rival.ID;
    else index = Math.max(index, view.tableIndex("nodes"));
  }
  return awaitedID === undefined ? { index } : { awaitedID, index };
}

/**
 * A node reports nothing about a lost allocation of which it has no record, or whose end an earlier agent has seen. A
 * changed Compose service waits for that report, so the node gets the run as `unknown`, and confirms its end.
 */
export function awaitedEnd(view: ReadView, run: Allocation): { index: number; fields?: { ClientStatus: string } } {
  if (!isComposeRun(run.Job) || !serverTerminal(run)) return NO_WAIT;
  const job = run.ClientStatus === AllocClientStatus.lost ? view.get("jobs", jobKeyOf(run)) : undefined;
  const isReplaced = job?.CreateIndex === run.Job.CreateIndex && job.Version > run.Job.Version;
  // The report raises the run's own index above that of the job.
  if (!isReplaced || !mayStillRun(run)) return { index: run.ModifyIndex };
  return { index: Math.max(run.ModifyIndex, job.JobModifyIndex), fields: { ClientStatus: AllocClientStatus.unknown } };
}

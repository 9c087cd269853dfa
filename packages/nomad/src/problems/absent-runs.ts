// A run of a Compose service on a node that is away holds back the later ones, without a limit in time.
import { type Finding, mayStillRun, replacedRuns, unendedRuns } from "@steppe/leader";
import { jobKey, type ReadView } from "@steppe/state";
import {
  absentRunAdvice,
  type Allocation,
  hasStarted,
  isComposeRun,
  isUnreachableNode,
  type Job,
  type Node,
  terminalStatus,
} from "@steppe/structs";

export function absentRunOf(view: ReadView, job: Job): Pick<Finding, "Summary" | "Detail" | "Command"> | undefined {
  if (!isComposeRun(job)) return undefined;
  const nodes = [...view.scan("nodes")].filter(isUnreachableNode);
  const run = unendedRuns(view, job, nodes)[0] ?? awaitedRun(view, job, nodes);
  if (run === undefined) return undefined;
  return {
    Summary: `may still run on ${run.NodeName}, which does not respond, so no other run starts`,
    Detail: absentRunAdvice(run),
    Command: `steppe node status ${run.NodeID.slice(0, 8)}`,
  };
}

/** The lost run on one of these nodes that a change of its service waits for. */
const awaitedRun = (view: ReadView, { Namespace, ID }: Job, nodes: readonly Node[]): Allocation | undefined =>
  (nodes.length === 0 ? [] : view.byIndex("allocations", "byJob", jobKey(Namespace, ID)))
    .filter((run) => !terminalStatus(run) && !hasStarted(run))
    .flatMap((run) => replacedRuns(view, run))
    .find((run) => mayStillRun(run) && nodes.some((node) => node.ID === run.NodeID));

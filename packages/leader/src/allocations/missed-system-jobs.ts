// The command that opens a node carries an evaluation for each system job that existed when it was proposed. A job
// whose registration was in flight at that moment gets none, and its own evaluation can run before the node is there.
import { NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import { type Job, JobType, type Node, nodeReady, serverTerminal } from "@steppe/structs";

/** Far longer than a command is in flight, also across an election. Older jobs need not be examined. */
const RECENT_MS = 10 * 60_000;

export const recentSystemJobs = (view: ReadView, nowMs: number): Job[] =>
  view
    .byIndex("jobs", "onEveryNode", JobType.system)
    .filter(({ Stop, SubmitTime }) => !Stop && nowMs - (SubmitTime ?? 0) / NS_PER_MS < RECENT_MS);

/** Whether the node may now take a job that it could not take before. */
export const opensNode = ({ before, after }: Change<"nodes">): boolean =>
  after !== undefined &&
  nodeReady(after) &&
  (!before || !nodeReady(before) || before.ComputedClass !== after.ComputedClass);

/** The system jobs that do not run on this open node, and that no evaluation has tried since its last change. */
export function missedSystemJobs(view: ReadView, node: Node, nowMs: number): Job[] {
  if (!nodeReady(node)) return [];
  return recentSystemJobs(view, nowMs).filter(({ Namespace, ID }) => {
    const runs = view
      .byIndex("allocations", "byNode", node.ID)
      .some((alloc) => alloc.JobID === ID && alloc.Namespace === Namespace && !serverTerminal(alloc));
    const evaluations = runs ? [] : view.byIndex("evaluations", "byJob", jobKey(Namespace, ID));
    return !runs && evaluations.every((one) => Math.max(one.CreateIndex, one.SnapshotIndex ?? 0) < node.ModifyIndex);
  });
}

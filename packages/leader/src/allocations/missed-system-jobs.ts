import { NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import { type Job, JobType, nodeReady, serverTerminal } from "@steppe/structs";
import type { NodeRace } from "./missed-evaluations.js";

/** Far longer than a command is in flight, also across an election. Older jobs need not be examined. */
const RECENT_MS = 10 * 60_000;

/** A system job whose registration is in flight while a node opens can be evaluated before that node is there. */
export const missedSystemJobs: NodeRace = {
  loopName: "missed-system-jobs",
  allNodes: openNodes,
  *changedNodes(view, changes, nowMs) {
    for (const change of changes)
      if (change.table === "nodes" && opensNode(change) && lacksEvaluation(view, changes, nowMs)) yield change.key;
  },
  missedJobs,
};

function* openNodes(view: ReadView, nowMs: number): Generator<string | undefined> {
  if (recentSystemJobs(view, nowMs).length === 0) return;
  for (const node of view.scan("nodes")) yield nodeReady(node) ? node.ID : undefined;
}

/** Whether these changes leave a new system job without an evaluation. */
const lacksEvaluation = (view: ReadView, changes: readonly Change[], nowMs: number): boolean =>
  recentSystemJobs(view, nowMs).some(({ Namespace, ID }) =>
    changes.every((one) => one.table !== "evaluations" || one.after?.JobID !== ID || one.after.Namespace !== Namespace),
  );

const recentSystemJobs = (view: ReadView, nowMs: number): Job[] =>
  view
    .byIndex("jobs", "onEveryNode", JobType.system)
    .filter(({ Stop, SubmitTime }) => !Stop && nowMs - (SubmitTime ?? 0) / NS_PER_MS < RECENT_MS);

/** Whether the node may now take a job that it could not take before. */
const opensNode = ({ before, after }: Change<"nodes">): boolean =>
  after !== undefined &&
  nodeReady(after) &&
  (!before || !nodeReady(before) || before.ComputedClass !== after.ComputedClass);

/** The system jobs that do not run on this open node, and that no evaluation has tried since its last change. */
function missedJobs(view: ReadView, nodeID: string, nowMs: number): Job[] {
  const node = view.get("nodes", nodeID);
  if (!node || !nodeReady(node)) return [];
  return recentSystemJobs(view, nowMs).filter(({ Namespace, ID }) => {
    const runs = view
      .byIndex("allocations", "byNode", node.ID)
      .some((alloc) => alloc.JobID === ID && alloc.Namespace === Namespace && !serverTerminal(alloc));
    const evaluations = runs ? [] : view.byIndex("evaluations", "byJob", jobKey(Namespace, ID));
    return !runs && evaluations.every((one) => Math.max(one.CreateIndex, one.SnapshotIndex ?? 0) < node.ModifyIndex);
  });
}

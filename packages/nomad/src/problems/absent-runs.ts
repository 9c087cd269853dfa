// A Compose migration or launch on a node that is away holds back all later ones, without a limit in time.
import { type Finding, unendedRuns } from "@steppe/leader";
import type { ReadView } from "@steppe/state";
import { absentRunAdvice, isComposeRun, isUnreachableNode, type Job } from "@steppe/structs";

export function absentRunOf(view: ReadView, job: Job): Pick<Finding, "Summary" | "Detail" | "Command"> | undefined {
  if (!isComposeRun(job)) return undefined;
  const [run] = unendedRuns(view, job, [...view.scan("nodes")].filter(isUnreachableNode));
  if (run === undefined) return undefined;
  return {
    Summary: `may still run on ${run.NodeName}, which does not respond, so no other run starts`,
    Detail: absentRunAdvice(run),
    Command: `steppe node status ${run.NodeID.slice(0, 8)}`,
  };
}

import { jobKey, type ReadView } from "@steppe/state";
import type { AwaitedDisk, Evaluation, Job } from "@steppe/structs";

/** The sticky disks that a job's copies waited for in the scheduler's last run. That wait has no blocked evaluation. */
export function awaitedDisksOf(view: ReadView, job: Job, evaluations: readonly Evaluation[]): AwaitedDisk[] {
  const key = jobKey(job.Namespace, job.ID);
  const lastIndex = evaluations.reduce((last, { SnapshotIndex = 0 }) => Math.max(last, SnapshotIndex), 0);
  const recorded = evaluations.find((one) => one.SnapshotIndex === lastIndex && one.AwaitedDisks)?.AwaitedDisks ?? [];
  // The collector may have deleted a later evaluation that has ended the wait.
  return recorded.filter(({ TaskGroup }) => (view.get("jobSummaries", key)?.Summary?.[TaskGroup]?.Queued ?? 0) > 0);
}

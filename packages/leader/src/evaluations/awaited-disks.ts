// A wait for a sticky disk has no blocked evaluation, so the scheduler's last run of the job is its only record.
import { jobKey, type ReadView } from "@steppe/state";
import type { AwaitedDisk, Evaluation, Job } from "@steppe/structs";

/** That run, among all `evaluations` of a job, if it has found such a wait. */
export function diskWaitRecordOf(evaluations: readonly Evaluation[]): Evaluation | undefined {
  const lastIndex = evaluations.reduce((last, { SnapshotIndex = 0 }) => Math.max(last, SnapshotIndex), 0);
  return evaluations.find((one) => one.SnapshotIndex === lastIndex && one.AwaitedDisks);
}

/** The sticky disks that a job's copies wait for. */
export function awaitedDisksOf(view: ReadView, job: Job, evaluations: readonly Evaluation[]): AwaitedDisk[] {
  const summary = view.get("jobSummaries", jobKey(job.Namespace, job.ID))?.Summary;
  const recorded = diskWaitRecordOf(evaluations)?.AwaitedDisks ?? [];
  // The collector may have deleted a later evaluation that has ended the wait.
  return recorded.filter(({ TaskGroup }) => (summary?.[TaskGroup]?.Queued ?? 0) > 0);
}

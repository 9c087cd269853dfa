import { type Clock, EventLoopSlices } from "@steppe/shared";
import { jobKey, newestRunFirst, type ReadView, rememberedRuns } from "@steppe/state";
import { childJobLabels, type Job, JobStatus, type JobSummary, type MetricName, RunStatus } from "@steppe/structs";

import type { LabelledGauge } from "./metrics-registry.js";

export interface JobSummaryOptions {
  /** Omits dispatched jobs, of which there can be very many (`disable_dispatched_job_summary_metrics`). */
  readonly withoutDispatched: boolean;
}

const GROUP_GAUGES = {
  Queued: "nomad.nomad.job_summary.queued",
  Complete: "nomad.nomad.job_summary.complete",
  Failed: "nomad.nomad.job_summary.failed",
  Running: "nomad.nomad.job_summary.running",
  Starting: "nomad.nomad.job_summary.starting",
  Lost: "nomad.nomad.job_summary.lost",
  Unknown: "nomad.nomad.job_summary.unknown",
} as const satisfies Record<keyof JobSummary["Summary"][string], MetricName>;

const STATUS_GAUGES = {
  [JobStatus.pending]: "nomad.nomad.job_status.pending",
  [JobStatus.running]: "nomad.nomad.job_status.running",
  [JobStatus.dead]: "nomad.nomad.job_status.dead",
} as const satisfies Record<string, MetricName>;

/**
 * Gauges for jobs by status, and for each group's allocations by status. They are collected in time slices, because
 * there can be tens of thousands of jobs.
 */
export async function jobGauges(view: ReadView, clock: Clock, options: JobSummaryOptions): Promise<LabelledGauge[]> {
  const slices = new EventLoopSlices(clock);
  slices.begin();
  return await slices.run(collect(view, options));
}

function* collect(view: ReadView, { withoutDispatched }: JobSummaryOptions): Generator<void, LabelledGauge[]> {
  const gauges: LabelledGauge[] = [];
  const jobs = new Map<string, number>();
  for (const job of view.scan("jobs")) {
    jobs.set(job.Status, (jobs.get(job.Status) ?? 0) + 1);
    const summary = view.get("jobSummaries", jobKey(job.Namespace, job.ID));
    yield;
    const lastRun = lastRunGauge(view, job);
    if (lastRun) gauges.push(lastRun);
    if (summary === undefined || (withoutDispatched && job.Dispatched)) continue;
    for (const [group, counts] of Object.entries(summary.Summary)) {
      const labels = { job: job.ID, task_group: group, namespace: job.Namespace, ...childJobLabels(job) };
      for (const [state, name] of Object.entries(GROUP_GAUGES) as [keyof typeof GROUP_GAUGES, MetricName][])
        gauges.push({ name, labels, value: counts[state] });
    }
  }
  for (const [status, name] of Object.entries(STATUS_GAUGES))
    gauges.push({ name, labels: {}, value: jobs.get(status) ?? 0 });
  return gauges;
}

/** The counts of allocations cannot show this: one that ran out of time is `complete`, and runs are collected. */
function lastRunGauge(view: ReadView, { ID, Namespace, Type, ParentID, Stop }: Job): LabelledGauge | undefined {
  if (!Type.endsWith("batch") || ParentID !== "" || Stop) return undefined;
  const [last] = rememberedRuns(view, jobKey(Namespace, ID)).toSorted(newestRunFirst);
  const value = Number(last?.Status === RunStatus.failed);
  return last && { name: "steppe.job.last_run_failed", labels: { job: ID, namespace: Namespace }, value };
}

import { allocationEvents, deploymentEvents, jobEvent } from "@steppe/leader";
import { jobKey, newestEvents, type ReadView, rememberedRuns, versionKey } from "@steppe/state";
import { type Job, type JobEvent, type JobRun, RunStatus } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";

const EVENTS_MAX = 200;
/** Unpacking the events of more allocations than this would hold the event loop for too long. */
const ALLOCATIONS_MAX = 1000;

/** What has happened to a job, put together from its rows. */
export const jobTimelineHandlers = {
  getJobTimeline: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const job = view.get("jobs", key);
    const runs = rememberedRuns(view, key);
    const index = view.tableIndex("jobs", "jobVersions", "jobRuns", "allocations", "deployments", "scalingEvents");
    if (!job && runs.length === 0) return { missing: "job not found", index };
    const failures = runs.filter(({ Status }) => Status === RunStatus.failed).map(failedRunEvent);
    return { data: newestEvents([...(job ? eventsOf(view, job) : []), ...failures], EVENTS_MAX), index };
  },
} satisfies Partial<Handlers>;

function eventsOf(view: ReadView, job: Job): JobEvent[] {
  const key = jobKey(job.Namespace, job.ID);
  const deployments = view.byIndex("deployments", "byJob", key).filter((row) => row.JobCreateIndex === job.CreateIndex);
  const allocs = view
    .byIndex("allocations", "byJob", key)
    .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex)
    .sort((a, b) => b.ModifyIndex - a.ModifyIndex)
    .slice(0, ALLOCATIONS_MAX);
  return [
    ...versionEvents(view, job),
    ...(view.get("collectedEvents", key)?.Events ?? []),
    ...deployments.flatMap(deploymentEvents),
    ...allocs.flatMap(allocationEvents),
  ];
}

/** A change of a count makes a version too. The two are one event. */
function versionEvents(view: ReadView, job: Job): JobEvent[] {
  const key = jobKey(job.Namespace, job.ID);
  const versions = [...view.withPrefix("jobVersions", `${key}\0`), job];
  const unexplained = new Map(versions.map((version) => [version.JobModifyIndex, version]));
  const submitterOf = ({ Version }: Job): string =>
    view.get("versionSubmitters", versionKey(job.Namespace, job.ID, Version))?.Submitter ?? "";
  const events: JobEvent[] = [];
  for (const [group, ofGroup] of Object.entries(view.get("scalingEvents", key)?.ScalingEvents ?? {})) {
    for (const { Time, Count, PreviousCount, Message, Error: IsProblem, CreateIndex } of ofGroup ?? []) {
      const version = unexplained.get(CreateIndex);
      unexplained.delete(CreateIndex);
      const change = Count === null ? "was not scaled" : `scaled from ${PreviousCount} to ${Count}`;
      const text = `Group ${group} ${change}${version ? ` (version ${version.Version})` : ""}${Message && `: ${Message}`}`;
      events.push(jobEvent(Time, "scaling", text, { IsProblem, Submitter: version ? submitterOf(version) : "" }));
    }
  }
  for (const version of unexplained.values()) {
    const tag = version.VersionTag ? ` (${version.VersionTag.Name})` : "";
    const text = `Version ${version.Version}${tag} ${version.Stop ? "stopped the job" : "submitted"}`;
    events.push(jobEvent(version.SubmitTime, "version", text, { Submitter: submitterOf(version) }));
  }
  return events;
}

const failedRunEvent = ({ ID, FinishTime, Reason, AllocID }: JobRun): JobEvent =>
  jobEvent(FinishTime, "run", `Run ${ID} failed: ${Reason}`, { IsProblem: true, AllocID });

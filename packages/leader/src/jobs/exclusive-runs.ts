import { isSameProject, projectJobsIn } from "@steppe/scheduler";
import { jobKey, jobKeyOf, type ReadView, versionKey } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  ATTACHED_META,
  clientTerminal,
  isComposeRun,
  isExclusiveRun,
  type Job,
  JobStatus,
  type Node,
  ONE_OFF_META,
  PROJECT_META,
  serverTerminal,
} from "@steppe/structs";

const serviceOf = ({ Meta, TaskGroups }: Job): string | undefined => Meta?.[ONE_OFF_META] ?? TaskGroups[0]?.Name;

const isLaunchOrCommand = ({ ParentID, Meta }: Job): boolean => ParentID !== "" || Meta?.[ONE_OFF_META] !== undefined;

/**
 * The exclusive runs of a job, or of its launches, whose end these nodes have not reported. The status of a job does
 * not tell: a stopped one is `dead` at once, and a purged one is found only through the nodes. An attached one-off
 * command counts for the job of its service, because its own job is never a problem.
 */
export function unendedRuns(view: ReadView, job: Job, nodes: Iterable<Node>): Allocation[] {
  if (job.Meta?.[PROJECT_META] === undefined) return [];
  const isCommand = (other: Job): boolean =>
    other.Meta?.[ATTACHED_META] !== undefined && !job.ParentID && serviceOf(other) === serviceOf(job);
  const isOwn = ({ Job: other }: Allocation): boolean =>
    isSameProject(job, other) && (other.ID === job.ID || other.ParentID === job.ID || isCommand(other));
  const isUnended = (alloc: Allocation): boolean => !clientTerminal(alloc) && isOwn(alloc) && isExclusiveRun(alloc);
  return [...nodes].flatMap((node) => view.byIndex("allocations", "byNode", node.ID).filter(isUnended));
}

/** The ID of a launch of the periodic job that another one would overlap. */
export function unendedLaunch(view: ReadView, job: Job): string | undefined {
  const launches = view.byIndex("jobs", "byParent", jobKey(job.Namespace, job.ID));
  const live = launches.find(({ Status }) => Status !== JobStatus.dead);
  return live?.ID ?? unendedRuns(view, job, view.scan("nodes")).find(({ Job }) => Job.ParentID)?.JobID;
}

/**
 * The exclusive runs of other jobs that must have ended before this one starts, also those that have. The order of
 * their creation decides, so two runs never wait for each other. The scheduler orders those of one job.
 */
export function earlierRivals(view: ReadView, run: Allocation): Allocation[] {
  const runsIn = (table: "jobs" | "allocJobs"): Job[] => projectJobsIn(view, table, run.Job).filter(isComposeRun);
  const jobs = runsIn("jobs");
  const owners = jobs.filter((job) => !isLaunchOrCommand(job));
  const isRival = (other: Job): boolean =>
    serviceOf(run.Job) === serviceOf(other) ||
    mayRename(view, owners, run.Job, other) ||
    mayRename(view, owners, other, run.Job);
  const rivals = [...jobs, ...runsIn("allocJobs")].filter((job) => job.ID !== run.JobID && isRival(job));
  return [...new Set(rivals.map(({ Namespace, ID }) => jobKey(Namespace, ID)))]
    .flatMap((key) => view.byIndex("allocations", "byJob", key))
    .filter((other) => other.CreateIndex < run.CreateIndex && isExclusiveRun(other));
}

/**
 * The stopped runs of earlier versions that must have ended before this run of a Compose service starts, also those
 * that have. They are the only rivals of a service that nothing awaits. That one may be meant to last, so it holds up
 * neither a one-off command nor its own removal, and a purge of its job ends the wait.
 */
export function replacedRuns(view: ReadView, run: Allocation): Allocation[] {
  const { Version, CreateIndex } = run.Job;
  return view
    .byIndex("allocations", "byJob", jobKeyOf(run))
    .filter((other) => other.Job.CreateIndex === CreateIndex && other.Job.Version < Version && serverTerminal(other));
}

/** A node reports the end of a lost run when it returns. */
export const mayStillRun = (run: Allocation): boolean =>
  !clientTerminal(run) || (run.ClientStatus === AllocClientStatus.lost && !isExclusiveRun(run));

/** The job of the service that a launch or a one-off command runs, unless that is purged. */
function ownerOf(owners: readonly Job[], run: Job): Job | undefined {
  const own = owners.filter((job) => (run.ParentID ? job.ID === run.ParentID : serviceOf(job) === serviceOf(run)));
  return own.find(({ Stop }) => !Stop) ?? own[0];
}

/** A file does not mark a rename, so any schedule that is newer than a removed one's run may be its new name. */
function mayRename(view: ReadView, owners: readonly Job[], run: Job, oldRun: Job): boolean {
  if (!isLaunchOrCommand(run) || !isLaunchOrCommand(oldRun)) return false;
  const [schedule, old] = [ownerOf(owners, run), ownerOf(owners, oldRun)];
  if (!schedule?.Periodic || old?.Stop === false) return false;
  const { Namespace, ID, Version } = schedule;
  const before = Version > 0 ? view.get("jobVersions", versionKey(Namespace, ID, Version - 1)) : undefined;
  return (before?.Stop ? schedule.JobModifyIndex : schedule.CreateIndex) > oldRun.CreateIndex;
}

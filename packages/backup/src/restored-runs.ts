// A restore of the state does not undo what a Compose migration or launch has done, and does not end one at once.
import { initialSummary, jobKey, type ReadView, storedForm } from "@steppe/state";
import {
  type Allocation,
  AllocDesiredStatus,
  clientTerminal,
  isComposeRun,
  isExclusiveRun,
  type Job,
  JobStatus,
  laterRunsMeta,
  laterRunsOf,
  ONE_OFF_META,
  PROJECT_META,
  REVISION_META,
  runOutcome,
} from "@steppe/structs";

import type { AddedRow } from "./restored-rows.js";

const STOP_DESCRIPTION = "alloc is not in the restored snapshot";
const REVISIONS_MAX = 100;

/** What the snapshot knows of runs. */
export interface SavedRuns {
  /** Those of the services that run once. */
  readonly jobs: readonly Job[];
  /** Those of all jobs. */
  readonly keys: ReadonlySet<string>;
  readonly allocationIDs: ReadonlySet<string>;
  readonly namespaces: ReadonlySet<string>;
}

export function* savedRuns(saved: ReadView): Generator<void, SavedRuns> {
  const [jobs, keys, allocationIDs] = [[] as Job[], new Set<string>(), new Set<string>()];
  let count = 0;
  for (const table of ["jobs", "allocJobs"] as const)
    for (const job of saved.scan(table)) {
      if (++count % 1024 === 0) yield;
      if (table === "jobs") keys.add(keyOf(job));
      if (!isComposeRun(job)) continue;
      if (table === "jobs" && runsOnce(job)) jobs.push(job);
      for (const { ID } of allocationsOf(saved, job)) allocationIDs.add(ID);
    }
  return { jobs, keys, allocationIDs, namespaces: new Set([...saved.scan("namespaces")].map(({ Name }) => Name)) };
}

const keyOf = ({ Namespace, ID }: Job): string => jobKey(Namespace, ID);

const runsOnce = (job: Job): boolean => isComposeRun(job) && !job.Periodic && !job.ParentID;

const allocationsOf = (view: ReadView, job: Job): Allocation[] => view.byIndex("allocations", "byJob", keyOf(job));

/** The rows that follow those of the cluster's own snapshot. Of two rows with one key, the later one counts. */
export const restoredRunRows = (live: ReadView, saved: SavedRuns): AddedRow[] => [
  ...saved.jobs.flatMap((job) => withLaterRuns(live, job, saved.allocationIDs)),
  ...[...live.scan("jobs")].filter((job) => isAddedService(job, saved)).flatMap((job) => asRecord(live, job)),
  ...unendedRuns(live)
    .filter(({ ID, Namespace }) => !saved.allocationIDs.has(ID) && saved.namespaces.has(Namespace))
    .flatMap(asStopped),
];

/** Without its project, the snapshot also lacks the key and the volumes from which a revision follows. */
const isAddedService = (job: Job, { keys }: SavedRuns): boolean =>
  runsOnce(job) &&
  job.Meta?.[ONE_OFF_META] === undefined &&
  !keys.has(keyOf(job)) &&
  keys.has(jobKey(job.Namespace, job.Meta?.[PROJECT_META] ?? ""));

/** A job that only holds the notes on its runs. It has no copy, because the snapshot lacks its variables. */
function asRecord(live: ReadView, job: Job): AddedRow[] {
  const { CreateIndex } = job;
  const record: Job = {
    ...job,
    Version: 0,
    Status: JobStatus.dead,
    Meta: { [PROJECT_META]: job.Meta?.[PROJECT_META] ?? "" },
    TaskGroups: job.TaskGroups.map((group) => ({ ...group, Count: 0 })),
  };
  const rows = notedRuns(live, job, record, { savedIDs: new Set(), isNews: true });
  const summary = { ...initialSummary(live, record), CreateIndex, ModifyIndex: CreateIndex };
  return rows.length === 0 ? [] : [...rows, { table: "jobSummaries", row: summary }];
}

/** The job itself stays as it was saved, because its later version needs variables that the snapshot lacks. */
function withLaterRuns(live: ReadView, saved: Job, savedIDs: ReadonlySet<string>): AddedRow[] {
  const job = live.get("jobs", keyOf(saved));
  if (!job) return [];
  const isNews = job.JobModifyIndex !== saved.JobModifyIndex || job.Status !== saved.Status;
  return notedRuns(live, job, saved, { savedIDs, isNews });
}

/** `saved` with the notes on the runs of the live `job`, if there are any. `isNews`: its last run counts too. */
function notedRuns(
  live: ReadView,
  job: Job,
  saved: Job,
  { savedIDs, isNews }: { savedIDs: ReadonlySet<string>; isNews: boolean },
): AddedRow[] {
  if (job.Stop) return [];
  const all = allocationsOf(live, job)
    .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex)
    .sort((a, b) => a.CreateIndex - b.CreateIndex);
  const own = all.filter((alloc) => alloc.Job.Version === job.Version);
  const known = laterRunsOf(job);
  const finished = new Set([
    ...known.finishedRevisions,
    ...finishedRevisions(all.filter(({ ID }) => !savedIDs.has(ID))),
    ...(isNews ? finishedRevision(job, own) : []),
  ]);
  // It may finish before the stop reaches it, or have finished unreported.
  const unended = own.find((alloc) => !clientTerminal(alloc) && isExclusiveRun(alloc) && !savedIDs.has(alloc.ID));
  const stopped = unended ? { revision: job.Meta?.[REVISION_META] ?? "", allocationID: unended.ID } : known.stopped;
  if (finished.size === 0 && stopped === undefined) return [];
  const Meta = { ...saved.Meta, ...laterRunsMeta({ finishedRevisions: [...finished].slice(-REVISIONS_MAX), stopped }) };
  return [{ table: "jobs", row: { ...saved, Meta } }];
}

function finishedRevision(version: Job, allocs: readonly Allocation[]): string[] {
  const revision = version.Meta?.[REVISION_META];
  return revision !== undefined && runOutcome(version, allocs).status === "complete" ? [revision] : [];
}

const finishedRevisions = (allocs: readonly Allocation[]): string[] =>
  [...Map.groupBy(allocs, (alloc) => alloc.Job.Version).values()].flatMap((own) =>
    own[0] ? finishedRevision(own[0].Job, own) : [],
  );

function unendedRuns(live: ReadView): Allocation[] {
  const jobs = [...live.scan("jobs"), ...live.scan("allocJobs")].filter(isComposeRun);
  const all = new Map(jobs.flatMap((job) => allocationsOf(live, job)).map((alloc) => [alloc.ID, alloc]));
  return [...all.values()].filter((alloc) => !clientTerminal(alloc) && isExclusiveRun(alloc));
}

/**
 * The run holds back the next one until its node reports its end, like that of a purged job. Its job gets an identity
 * of its own, because the restored job will use its version's number again.
 */
function asStopped(alloc: Allocation): AddedRow[] {
  const reference = { CreateIndex: alloc.CreateIndex, Version: 0 };
  const row = {
    ...alloc,
    DesiredStatus: AllocDesiredStatus.stop,
    DesiredDescription: STOP_DESCRIPTION,
    Job: reference,
  };
  return [
    { table: "allocJobs", row: { ...alloc.Job, ...reference } },
    { table: "allocations", row: storedForm("allocations", row) },
  ];
}

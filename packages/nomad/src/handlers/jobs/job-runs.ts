import { decryptRunOutput } from "@steppe/access";
import { activeRun, runsToCompletion, unrecordedRuns } from "@steppe/leader";
import { defineErrors } from "@steppe/shared";
import { jobKey, keptRuns, type ReadView, rememberedRuns, runKey } from "@steppe/state";
import {
  type Job,
  type JobRun,
  type JobRunsResponse,
  JobStatus,
  type RememberedRun,
  RunOutputStatus,
} from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { healthIn } from "./job-statuses.js";

const errors = defineErrors({
  runMissing: { message: "name a run with ?run=ID: GET /v1/job/JOB/runs lists them", status: 400 },
});

/** How many waiting runs are listed, and how many running ones. */
const LISTED_MAX = 100;

const NO_OUTPUT: Readonly<Record<string, string>> = {
  [RunOutputStatus.none]: "this run has no output: it is kept only for a failed task that started, with logs enabled",
  [RunOutputStatus.pending]: "the output of this run has not been read from its node yet",
  [RunOutputStatus.unavailable]: "the output of this run could not be read from its node",
};

/** The runs of periodic, parameterized and batch jobs. */
export const jobRunHandlers = {
  listJobRuns: (view, { params, namespace }, { config, clock }) => {
    const key = jobKey(namespace, params.id);
    const job = view.get("jobs", key);
    const remembered = rememberedRuns(view, key);
    const index = view.tableIndex("jobs", "jobRuns", "allocations", "evaluations");
    if (!job && remembered.length === 0) return { missing: "job not found", index };
    const rows = job && runsToCompletion(job) ? [job] : view.byIndex("jobs", "byParent", key);
    const withStatus = (status: string): Job[] =>
      rows
        .filter((row) => row.Status === status && runsToCompletion(row))
        .sort((a, b) => a.CreateIndex - b.CreateIndex);
    const [waiting, running] = [withStatus(JobStatus.pending), withStatus(JobStatus.running)];
    const listed = (jobs: Job[]): JobRun[] =>
      jobs
        .slice(0, LISTED_MAX)
        .map((row) => ({ ...activeRun(view, row), Reason: healthIn(view, row, clock.nowMs()).Description }));
    const active = { Waiting: listed(waiting), Running: listed(running) };
    // The leader records a run a moment after its end, and not at all while a server has an older release.
    const latest = rows.toSorted((a, b) => b.ModifyIndex - a.ModifyIndex).slice(0, LISTED_MAX);
    const unrecorded = latest.flatMap((row) => unrecordedRuns(view, row)).map(({ run }) => run);
    const finished = new Map(
      [...remembered.map((run) => listedRun(view, run)), ...unrecorded].map((run) => [run.ID, run]),
    );
    // A run that was started again is listed once.
    for (const { ID } of [...active.Waiting, ...active.Running]) finished.delete(ID);
    const data: JobRunsResponse = {
      ...active,
      WaitingCount: waiting.length,
      RunningCount: running.length,
      Finished: keptRuns([...finished.values()], config.settings.run_history.runs_per_job || LISTED_MAX),
    };
    return { data, index };
  },

  getJobRunOutput: (view, { params, namespace, query }, { keyring }) => {
    const ID = query.get("run");
    if (!ID) throw errors.runMissing();
    const run = view.get("jobRuns", runKey({ Namespace: namespace, JobID: params.id, ID }));
    const index = view.tableIndex("jobRuns", "rootKeys");
    if (!run?.Output) return { missing: NO_OUTPUT[run?.OutputStatus ?? ""] ?? "this run is not remembered", index };
    return { data: decryptRunOutput(keyring, run, run.Output), index };
  },
} satisfies Partial<Handlers>;

/** A list never has the output, not even encrypted. */
function listedRun(view: ReadView, { Output: _output, IsLastFailure: _flag, ...run }: RememberedRun): JobRun {
  const source = run.ChildID
    ? view.get("jobs", jobKey(run.Namespace, run.ChildID))
    : view.get("allocations", run.AllocID);
  return { ...run, IsCollected: source === undefined };
}

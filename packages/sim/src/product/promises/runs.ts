import { requiredLogVersion } from "@steppe/peers";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import { clientTerminal, type Job, JOB_HISTORY_LOG_VERSION, type JobRun, needsEvaluation } from "@steppe/structs";

import { RUN_HISTORY } from "../cluster/server-context.js";
import type { Story } from "../story/story.js";
import type { CommittedState } from "./committed-state.js";

const ONCE = "a finished run is remembered once";

/** The promises about remembered runs. They read the rows only, and share no rule with the leader. */
export class RunPromises {
  readonly #state: CommittedState;
  readonly #story: Story;
  /** The runs that were dropped since the last restore, by their key and allocation. */
  readonly #dropped = new Set<string>();
  #before: ReadView;
  /** When a server last had a release that remembers nothing. */
  #olderServerMs: number | undefined;

  constructor(state: CommittedState, story: Story) {
    this.#state = state;
    this.#story = story;
    this.#before = state.view;
  }

  onRestore(): void {
    this.#dropped.clear();
    this.#before = this.#state.view;
  }

  onCommit(changes: readonly Change[]): void {
    if (requiredLogVersion(this.#before) < JOB_HISTORY_LOG_VERSION) this.#olderServerMs = this.#state.nowMs;
    const isRecord = changes.some(({ table, after }) => table === "runMarks" && after);
    for (const change of changes) {
      if (change.table === "jobs" && change.before && !change.after) this.#checkDeleted(change.before, changes);
      if (change.table !== "jobRuns") continue;
      const { key, before, after } = change;
      if (after && !before && this.#dropped.has(`${key} ${after.AllocID}`))
        this.#story.broken(ONCE, `${after.JobID} has its run ${after.ID} again`, after.JobID);
      if (!before || after) continue;
      if (before.AllocID !== "") this.#dropped.add(`${key} ${before.AllocID}`);
      if (isRecord && before.Status === "failed") this.#checkFailureKept(before);
    }
    if (changes.some(({ table }) => table === "jobRuns")) this.#checkLimits();
    this.#before = this.#state.view;
  }

  /** A purge always comes with an evaluation, and a collection never. */
  #checkDeleted(job: Job, changes: readonly Change[]): void {
    const isCollected = !changes.some(({ table }) => table === "evaluations");
    if (isCollected && !this.#state.isRecent(this.#olderServerMs) && isForgotten(this.#before, job))
      this.#story.broken(ONCE, `${job.ID} was collected before its run was remembered`, job.ID);
  }

  #checkFailureKept({ Namespace, JobID, ID, FinishTime }: JobRun): void {
    const runs = this.#state.view.withPrefix("jobRuns", `${jobKey(Namespace, JobID)}\0`);
    if (!runs.some((run) => run.Status === "failed" && run.FinishTime >= FinishTime))
      this.#story.broken("the last failure is kept", `${JobID} has dropped its last failure, ${ID}`, JobID);
  }

  #checkLimits(): void {
    const { view } = this.#state;
    const rule = "remembered runs are bounded";
    if (view.count("jobRuns") > RUN_HISTORY.total_runs)
      this.#story.broken(rule, `${view.count("jobRuns")} runs are stored`);
    for (const [job, runs] of Map.groupBy(view.scan("jobRuns"), ({ JobID }) => JobID))
      if (runs.length > RUN_HISTORY.runs_per_job) this.#story.broken(rule, `${job} has ${runs.length} runs`, job);
  }
}

/** What the leader must still record, or read from a node. */
export function* unrememberedRuns(view: ReadView): Generator<{ rule: string; text: string; job: string }> {
  for (const job of view.scan("jobs"))
    if (isForgotten(view, job)) yield { rule: ONCE, text: `the run of ${job.ID} is not remembered`, job: job.ID };
  for (const { JobID: job, ID, OutputStatus, AllocID } of view.scan("jobRuns")) {
    const node = view.get("nodes", view.get("allocations", AllocID)?.NodeID ?? "");
    // A dead node that ran a proxy of the ingress stays `disconnected` for a week.
    if (OutputStatus === "pending" && node?.Status !== "down" && node?.Status !== "disconnected")
      yield { rule: "a failed run has its output", text: `the output of ${job}'s ${ID} is not read`, job };
  }
  for (const { Namespace, JobID: job } of view.scan("runMarks"))
    if (!view.get("jobs", jobKey(Namespace, job))) yield { rule: ONCE, text: `${job} has left its mark`, job };
}

/** Whether a job has finished, and its last allocation was never recorded. */
function isForgotten(view: ReadView, job: Job): boolean {
  if (!job.Type.endsWith("batch") || job.Status !== "dead" || !needsEvaluation(job)) return false;
  const parent = job.ParentID === "" ? job : view.get("jobs", jobKey(job.Namespace, job.ParentID));
  if (!parent || parent.CreateIndex > job.CreateIndex) return false;
  const key = jobKey(job.Namespace, job.ID);
  const allocs = view.byIndex("allocations", "byJob", key).filter((one) => one.Job.CreateIndex === job.CreateIndex);
  if (!allocs.every(clientTerminal) || (allocs.length === 0 && parent === job)) return false;
  const mark = view.get("runMarks", key);
  const isAfterMark = (version: number, index: number): boolean =>
    !mark || version > mark.Version || (version === mark.Version && index > mark.AllocIndex);
  return !mark || allocs.some((alloc) => isAfterMark(alloc.Job.Version, alloc.CreateIndex));
}

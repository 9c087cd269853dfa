import { COLLECTED_EVENTS_MAX, jobKey, jobKeyOf, newestEvents, runKey } from "@steppe/state";
import {
  type Allocation,
  clientTerminal,
  type Deployment,
  type JobEvent,
  JobStatus,
  RunOutputStatus,
} from "@steppe/structs";

import type { LeaderLoop } from "../loops/leader-loop.js";
import { allocationEvents, deploymentEvents } from "./job-events.js";
import { type RunOutputContext, RunOutputReader } from "./run-output-reader.js";
import { canKeepHistory, RunRecorder } from "./run-recorder.js";
import { runsToCompletion } from "./runs.js";

interface EventSource {
  readonly key: string;
  readonly jobCreateIndex: number;
  readonly events: readonly JobEvent[];
}

/** What is remembered of jobs: the loops that record runs, and the steps that precede a garbage collection. */
export class JobHistory {
  readonly loops: readonly LeaderLoop[];
  readonly #context: RunOutputContext;
  readonly #recorder: RunRecorder;
  readonly #reader: RunOutputReader;

  constructor(context: RunOutputContext) {
    this.#context = context;
    this.#recorder = new RunRecorder(context);
    this.#reader = new RunOutputReader(context);
    this.loops = [this.#recorder, this.#reader];
  }

  /** Whether a run of the job is under way or not recorded yet, so that the job and its allocations must stay. */
  needsRowsOf(key: string): boolean {
    const { state } = this.#context;
    const job = state.get("jobs", key);
    if (!job || !runsToCompletion(job) || !canKeepHistory(state)) return false;
    if (job.Status !== JobStatus.dead || this.#recorder.hasUnrecorded(key)) return true;
    return !state.byIndex("allocations", "byJob", key).every(clientTerminal);
  }

  /** Records the runs of these jobs now, and tries once to read their output from nodes that are not `silent`. */
  async keepRuns(keys: readonly string[], silent: Set<string>): Promise<void> {
    const { state } = this.#context;
    const jobs = new Set(keys);
    await this.#recorder.record([...jobs]);
    const pending = state
      .byIndex("jobRuns", "byOutputStatus", RunOutputStatus.pending)
      .filter(({ Namespace, JobID, ChildID }) => jobs.has(jobKey(Namespace, ChildID || JobID)));
    await this.#reader.read(pending.map(runKey), silent);
  }

  keepAllocationEvents(allocs: readonly Allocation[]): Promise<void> {
    return this.#keepEvents(
      allocs.map((alloc) => ({
        key: jobKeyOf(alloc),
        jobCreateIndex: alloc.Job.CreateIndex,
        events: allocationEvents(alloc),
      })),
    );
  }

  keepDeploymentEvents(deployments: readonly Deployment[]): Promise<void> {
    return this.#keepEvents(
      deployments.map((deployment) => ({
        key: jobKeyOf(deployment),
        jobCreateIndex: deployment.JobCreateIndex,
        events: deploymentEvents(deployment),
      })),
    );
  }

  async #keepEvents(sources: readonly EventSource[]): Promise<void> {
    const { state, propose } = this.#context;
    const jobs = [...Map.groupBy(sources, ({ key }) => key)].flatMap(([key, ofJob]) => {
      const job = state.get("jobs", key);
      const events = ofJob.flatMap((source) => (source.jobCreateIndex === job?.CreateIndex ? source.events : []));
      if (!job || events.length === 0) return [];
      const Events = newestEvents(events, COLLECTED_EVENTS_MAX);
      return { Namespace: job.Namespace, JobID: job.ID, jobCreateIndex: job.CreateIndex, Events };
    });
    if (jobs.length > 0 && canKeepHistory(state)) await propose("jobEventsKeep", { jobs });
  }
}

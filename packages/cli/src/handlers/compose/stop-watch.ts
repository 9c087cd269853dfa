// A stop takes no lock, so that no run can hold it up. A run looks for stops instead, and the later command wins.
import type { RowOf } from "@steppe/api";
import { isReleasedJob } from "@steppe/compose";
import { pause, systemClock } from "@steppe/shared";
import { hasStopAfter } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { hasItems, jobsNear, type ProjectJobRow, statePath } from "../../objects/project-jobs.js";
import { undefinedIfDenied } from "../../objects/resolve.js";

const POLL_MS = 2000;

interface Rows {
  readonly jobs: readonly ProjectJobRow[];
  /** Those of the main job. The servers keep that of the last stop for as long as the project has its variable. */
  readonly evaluations: readonly RowOf<"listJobEvaluations">[];
  /** The `CreateIndex` of that variable, which a purge can delete. */
  readonly stateIndex: number | undefined;
  readonly hasState: boolean;
}

async function readRows({ api }: Invocation, project: string): Promise<Rows> {
  const evaluations = await api.request("listJobEvaluations", { id: project });
  // The request for the lock explains a denial.
  const state = await api.find("getVariable", { path: statePath(project) }).catch(undefinedIfDenied);
  return { evaluations, stateIndex: state?.CreateIndex, hasState: hasItems(state), jobs: await jobsNear(api, project) };
}

export class StopWatch {
  /** The jobs that ran at the start. Servers of 0.3.0 collect a stop's evaluation, and make none for a schedule. */
  readonly #live: readonly ProjectJobRow[];
  /** A stop's evaluation with a higher index ends the run. Each registration has the servers check that too. */
  readonly startIndex: number;
  /** No run had written the project's variable at the start. So only a run that has the lock keeps it in existence. */
  readonly isFirstRun: boolean;
  #stateIndex: number | undefined;
  readonly #ignored = new Set<string>();

  private constructor(
    private readonly invocation: Invocation,
    private readonly project: string,
    { jobs, evaluations, stateIndex, hasState }: Rows,
  ) {
    const own = jobs.filter((job) => isReleasedJob(job, project));
    const main = own.filter(({ ID }) => ID === project);
    // Beside a main job, the stop of a schedule is only a pause.
    this.#live = (main.length > 0 ? main : own).filter(({ Stop, Status }) => !Stop && Status !== "dead");
    this.startIndex = evaluations.reduce((index, { CreateIndex }) => Math.max(index, CreateIndex), 0);
    this.isFirstRun = !hasState;
    if (hasState) this.#stateIndex = stateIndex;
  }

  /** Call this before anything that takes time: a build, a pull, the wait for the lock. */
  static async begin(invocation: Invocation, project: string): Promise<StopWatch> {
    return new StopWatch(invocation, project, await readRows(invocation, project));
  }

  /** For the variable that the run has locked. Without it no stop would be recorded, so its deletion ends the run. */
  watchState(createIndex: number): void {
    this.#stateIndex ??= createIndex;
  }

  /** For a job that the run removes itself. */
  ignore(id: string): void {
    this.#ignored.add(id);
  }

  /** For work that takes time. After a stop its signal aborts, with the error that ends the run as the reason. */
  async during<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const watch = new AbortController();
    void this.#abortAtStop(watch);
    return work(watch.signal).finally(() => watch.abort());
  }

  async #abortAtStop(watch: AbortController): Promise<void> {
    while (!watch.signal.aborted) {
      await pause(systemClock, POLL_MS, watch.signal);
      // A failed read decides nothing, because the run looks again before it writes.
      const stop = !watch.signal.aborted && (await this.findStop().catch(() => undefined));
      if (stop) watch.abort(stop);
    }
  }

  /**
   * The error that ends the run, if the project has been stopped or purged since the start. Call this between an
   * observation and its write.
   */
  async findStop(): Promise<Error | undefined> {
    const { jobs, evaluations, stateIndex } = await readRows(this.invocation, this.project);
    const ended = this.#live.filter(
      ({ ID, CreateIndex }) => !jobs.some((job) => job.ID === ID && job.CreateIndex === CreateIndex && !job.Stop),
    );
    const hasNewStop = hasStopAfter(evaluations, this.startIndex);
    const isPurged = this.#stateIndex !== undefined && stateIndex !== this.#stateIndex;
    const id = [...(hasNewStop || isPurged ? [this.project] : []), ...ended.map(({ ID }) => ID)].find(
      (each) => !this.#ignored.has(each),
    );
    if (id === undefined) return undefined;
    return errors.invalid({
      reason:
        `the job "${id}" was stopped after this command had started, so the command takes no further step. ` +
        "If the project is to run, use `steppe compose up`",
    });
  }
}

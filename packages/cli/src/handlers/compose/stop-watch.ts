// A stop takes no lock, so that no run can hold it up. A run looks for stops instead, and the later command wins.
import type { RowOf } from "@steppe/api";
import { isReleasedJob } from "@steppe/compose";
import { EvalTrigger } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { jobsNear, type ProjectJobRow } from "../../objects/project-jobs.js";

interface Rows {
  readonly jobs: readonly ProjectJobRow[];
  /** Those of the main job. They outlast its purge, and are the only trace of a repeated stop. */
  readonly evaluations: readonly RowOf<"listJobEvaluations">[];
}

async function readRows({ api }: Invocation, project: string): Promise<Rows> {
  const evaluations = await api.request("listJobEvaluations", { id: project });
  return { evaluations, jobs: await jobsNear(api, project) };
}

export class StopWatch {
  /** The jobs that ran at the start. `system gc` deletes evaluations at once, and a schedule has none. */
  readonly #live: readonly ProjectJobRow[];
  readonly #startIndex: number;
  readonly #ignored = new Set<string>();

  private constructor(
    private readonly invocation: Invocation,
    private readonly project: string,
    { jobs, evaluations }: Rows,
  ) {
    const own = jobs.filter((job) => isReleasedJob(job, project));
    const main = own.filter(({ ID }) => ID === project);
    // Beside a main job, the stop of a schedule is only a pause.
    this.#live = (main.length > 0 ? main : own).filter(({ Stop, Status }) => !Stop && Status !== "dead");
    this.#startIndex = evaluations.reduce((index, { CreateIndex }) => Math.max(index, CreateIndex), 0);
  }

  /** Call this before anything that takes time: a build, a pull, the wait for the lock. */
  static async begin(invocation: Invocation, project: string): Promise<StopWatch> {
    return new StopWatch(invocation, project, await readRows(invocation, project));
  }

  /** For a job that the run removes itself. */
  ignore(id: string): void {
    this.#ignored.add(id);
  }

  /**
   * The error that ends the run, if the project has been stopped or purged since the start. Call this between an
   * observation and its write: a later stop then changes the index that the registration enforces.
   */
  async findStop(): Promise<Error | undefined> {
    const { jobs, evaluations } = await readRows(this.invocation, this.project);
    const ended = this.#live.filter(
      ({ ID, CreateIndex }) => !jobs.some((job) => job.ID === ID && job.CreateIndex === CreateIndex && !job.Stop),
    );
    const hasNewStop = evaluations.some(
      ({ TriggeredBy, CreateIndex }) => TriggeredBy === EvalTrigger.jobDeregister && CreateIndex > this.#startIndex,
    );
    const id = [...(hasNewStop ? [this.project] : []), ...ended.map(({ ID }) => ID)].find(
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

import { Violation } from "../../violation.js";
import type { World } from "../../world.js";

/** A promise of the manual that was broken, for one job or for the whole cluster. */
export class BrokenPromise extends Violation {
  readonly job: string | undefined;

  constructor(rule: string, text: string, job?: string) {
    super(rule, text);
    this.job = job;
  }
}

/** What users did and saw during a run, in their own words. The trace also has the logs of all processes. */
export class Story {
  readonly #world: World;
  readonly #lines: { readonly atMs: number; readonly text: string; readonly job: string | undefined }[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** `job`: the line matters only to that job and its children. */
  tell(text: string, job?: string): void {
    this.#lines.push({ atMs: this.#world.nowMs, text, job: job && parentOf(job) });
    this.#world.trace(`* ${text}`);
  }

  /** Ends the run. */
  broken(rule: string, text: string, job?: string): void {
    this.#world.fail(new BrokenPromise(rule, text, job));
  }

  /** Without the lines of other jobs, if the violation concerns one. */
  linesFor(violation: Violation | undefined): string[] {
    const subject = violation instanceof BrokenPromise && violation.job ? parentOf(violation.job) : undefined;
    return this.#lines
      .filter(({ job }) => subject === undefined || job === undefined || job === subject)
      .map(({ atMs, text }) => `${(atMs / 1000).toFixed(1).padStart(6)} s  ${text}`);
  }
}

/** The part before a slash or a hyphen names the story, so `api-migration` and `worker/dispatch-1` have none. */
const parentOf = (jobID: string): string => jobID.split(/[/-]/, 1)[0] ?? jobID;

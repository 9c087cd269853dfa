// Takes the steps that `nextStep` decides on. A step that meets an outage is not repeated: the next decision sees in
// the cluster whether it has happened.
import {
  type Decision,
  type DeploymentStep,
  jobsOf,
  nextStep,
  type Observed,
  type Response,
  type Step,
  unreleasedAfter,
  type Wanted,
} from "@steppe/compose";
import { errorMessage, StatusError } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { purgeProjectJob } from "../../objects/project-removal.js";
import { isOutage, readThroughOutage } from "../../outage.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { planOf } from "./observer.js";
import { Progress } from "./progress.js";
import { endIfStopped, type Run } from "./run.js";
import { deleteUnusedValues, storeValues } from "./values.js";

/** The servers never collect a job with a tagged version, nor the allocations that show its outcome. */
const TAG = "compose";

type Write = Exclude<Step, { kind: "refuse" | "dryRun" | "wait" | "end" }>;

export type StorageStep = Extract<Step, { kind: "saveState" | "createVolume" }>;

/** What differs between the release of a file and a rollback. */
interface Source {
  look(): Promise<{ wanted: Wanted; observed: Observed }>;
  /** A rollback has no such steps. */
  prepare?(step: StorageStep, wanted: Wanted): Promise<void>;
}

export class Steps {
  readonly #invocation: Invocation;
  readonly #progress: Progress;
  #last: Decision | undefined;
  #response: Response = {};

  constructor(
    invocation: Invocation,
    private readonly run: Run,
    private readonly source: Source,
  ) {
    this.#invocation = invocation;
    this.#progress = new Progress(invocation);
  }

  /** Resolves with the exit code. */
  async takeAll(): Promise<number> {
    let code: number | undefined;
    // Each write begins a new wait, whose first pauses are short.
    while (code === undefined) code = await wait(this.#invocation, () => this.#advance());
    return code;
  }

  /** Takes one step. Resolves with the exit code after the last. */
  async #advance(): Promise<number | undefined | ReturnType<typeof waitingFor>> {
    const { wanted, observed } = await this.source.look();
    // What another run has done must not be judged, or reverted, as the outcome of this one's steps.
    await this.run.lock.check();
    const decision = nextStep(wanted, observed, this.#last?.memory, this.#response);
    const { step, notes } = decision;
    // A stage that follows a job sees its stop by itself. One that begins would take it for a job to start.
    if (!this.#last || !["wait", "dryRun", "end"].includes(step.kind)) await endIfStopped(this.run);
    this.#last = decision;
    this.#response = {};
    this.run.unreleased = () => unreleasedAt(step, wanted, observed);
    for (const note of notes) await this.#progress.print(note);
    if (step.kind === "refuse") throw errors.invalid({ reason: step.reason });
    if (step.kind === "end") return this.#deleteUnusedValues(wanted).then(() => step.code);
    if (step.kind === "wait") return waitingFor();
    if (step.kind === "dryRun") this.#response = { dryRun: await planOf(this.#invocation, step.job) };
    else await this.run.lock.confirm().then(() => this.#write(step, wanted));
    return undefined;
  }

  async #deleteUnusedValues({ translation, namespace }: Wanted): Promise<void> {
    const invocation = this.#invocation;
    for (const { job } of jobsOf(translation))
      await readThroughOutage(invocation, () =>
        this.run.lock.confirm().then(() => deleteUnusedValues(invocation, job.ID, namespace)),
      );
  }

  async #write(step: Write, wanted: Wanted): Promise<void> {
    const invocation = this.#invocation;
    switch (step.kind) {
      case "saveState":
      case "createVolume":
        return this.source.prepare?.(step, wanted);
      case "register":
        return this.#register(step);
      case "keepRecord":
        return keepFromCollection(invocation, step.jobID);
      case "promote":
      case "failDeployment":
        await changeDeployment(invocation, step);
        this.#response = { answered: step };
        return;
      case "markUnstable": {
        const body = { JobID: step.jobID, JobVersion: step.version, Stable: false };
        return void (await invocation.api.request("setJobStability", { id: step.jobID, body }));
      }
      case "purge":
        this.run.stops.ignore(step.jobID);
        if (step.onlyStops) return void (await invocation.api.request("deregisterJob", { id: step.jobID }));
        await purgeProjectJob(invocation, { ID: step.jobID, Namespace: wanted.namespace });
        return invocation.out.line(`Removed the job "${step.jobID}", which this release does not have`);
    }
  }

  /** The file is not submitted with the job, because it may hold passwords. */
  async #register(step: Extract<Step, { kind: "register" }>): Promise<void> {
    const { api, flags } = this.#invocation;
    await storeValues(this.#invocation, step);
    const EvalPriority = flags.number("eval-priority") ?? 0;
    const conditions = {
      EnforceIndex: true,
      JobModifyIndex: step.index,
      EnforceNoStopAfter: this.run.stops.startIndex,
    };
    const body = { Job: step.job, ...conditions, EvalPriority };
    try {
      const { Warnings, JobModifyIndex } = await api.request("registerJob", { body });
      this.#response = { registeredIndex: JobModifyIndex };
      this.#progress.printServerWarnings(Warnings);
    } catch (error) {
      if (errorMessage(error).includes("Enforcing no stop")) await endIfStopped(this.run);
      // The job has changed since it was read, and the next decision sees how.
      if (!errorMessage(error).includes("Enforcing job modify index")) throw error;
    }
  }
}

/** The last line of a run that ends at this step. A refusal has its own advice, since the same command would fail. */
function unreleasedAt(step: Step, wanted: Wanted, observed: Observed): string | undefined {
  if (step.kind === "refuse") return undefined;
  return step.kind === "end" ? step.unreleased : unreleasedAfter(wanted, observed);
}

/** If the servers refuse, the deployment has ended or the token lacks the right. A new version ends it too. */
async function changeDeployment({ api }: Invocation, step: DeploymentStep): Promise<void> {
  const { deploymentID: id } = step;
  try {
    if (step.kind === "failDeployment")
      await api.request("failDeployment", { id, body: { DeploymentID: id, Reason: step.reason } });
    else await api.request("promoteDeployment", { id, body: { DeploymentID: id, Groups: step.groups } });
  } catch (error) {
    if (!(error instanceof StatusError) || isOutage(error)) throw error;
  }
}

/** Moves the tag to the job's current version. */
async function keepFromCollection(invocation: Invocation, id: string): Promise<void> {
  const { api } = invocation;
  await readThroughOutage(invocation, async () => {
    const [current, ...earlier] = (await api.request("listJobVersions", { id })).Versions ?? [];
    if (!current || current.VersionTag) return;
    if (earlier.some(({ VersionTag }) => VersionTag?.Name === TAG))
      await api.request("untagJobVersion", { id, name: TAG });
    const Description = "Keeps the record that this has run";
    await api.request("tagJobVersion", { id, name: TAG, body: { Version: current.Version, Description } });
  }).catch((error: unknown) => {
    if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
    invocation.note(`Warning: "${id}" will run again once it has been garbage-collected: ${errorMessage(error)}`);
  });
}

import type { Mutation } from "../mutations.js";

const JOBS = "packages/nomad/src/handlers/jobs";
const START = "if (queue.signal !== undefined || queue.loop.isNeeded?.() === false) return;";

/** Bugs of multiregion jobs, most of which the product once had. The search must find them from seeds alone. */
const bugs: readonly Omit<Mutation, "suite">[] = [
  {
    name: "the other regions register a job before its index is checked",
    file: `${JOBS}/multiregion.ts`,
    before: "checkEnforceIndex(existing, enforceIndex);",
    after:
      "if (enforceIndex) for (const name of this.#named) if (name !== this.#own) await this.#registerDirectly(name); checkEnforceIndex(existing, enforceIndex);",
  },
  {
    name: "the regions that were reached register a job that another has not confirmed",
    file: `${JOBS}/multiregion.ts`,
    before: "this.#finish(region, false)",
    after: "this.#finish(region, true)",
  },
  {
    name: "a replacement under a pending deployment takes the new version",
    file: "packages/scheduler/src/reconciliation/deployments.ts",
    before: "isPaused: true, ",
    after: "",
  },
  {
    name: "a new count waits for the other regions",
    file: "packages/state/src/commands/jobs/scaling.ts",
    before: "isLocal ? withoutRolloutCoordination(running.job) : running.job",
    after: "running.job",
  },
  {
    name: "a job that is written back gives all regions the values of one",
    file: `${JOBS}/multiregion-copies.ts`,
    before: "if (!isReadBack(input)) return",
    after: "return",
  },
  {
    name: "a removed region that was cut off keeps the job",
    file: "packages/state/src/commands/jobs/multiregion.ts",
    before: "recordStop(txn, newChange(job, job.SubmitTime, removal));",
    after: "",
  },
  {
    name: "stopping an unproven version releases the next region",
    file: "packages/leader/src/deployments/multiregion-progress.ts",
    before: "if (left !== undefined)",
    after: "if (false)",
  },
  ...["multiregion-changes", "multiregion-deployments"].map((loop) => ({
    name: `without the loop ${loop}`,
    file: "packages/leader/src/loops/loop-runner.ts",
    before: START,
    after: `if (queue.loop.name === "${loop}") return; ${START}`,
  })),
];

export const regionMutations: readonly Mutation[] = bugs.map((bug) => ({ ...bug, suite: "regions" }));

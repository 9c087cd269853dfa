// `steppe compose up` and `rollback`: the real decisions, with requests on the simulated network. It takes no lock,
// because no two runs overlap, and it keeps the variables to itself, because simulated tasks do not read them.
import {
  type Decision,
  type DryRun,
  isReleasedJob,
  loginOf,
  nextStep,
  NO_NODE,
  type Observed,
  type ObservedJob,
  type PasswordChange,
  passwordsToTry,
  planRollback,
  type ProjectState,
  type Response,
  selectServices,
  type Step,
  type TriedPassword,
  type Variable,
  type Wanted,
} from "@steppe/compose";
import { errorMessage, SteppeError } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import type { Site } from "./site.js";
import { PROJECT, type ProjectFile, translateFile } from "./project-file.js";

const POLL_MS = 1000;
const OUTAGE_MAX_MS = 60_000;

type Volume = Observed["volumes"][number] & { readonly ID: string };

/** Called before and after each step. `Killed` ends the command there, and any other error is a lost response. */
export type Interference = (step: Step, isAfter: boolean) => void;

export class Killed extends Error {}

export class ReleaseCommand {
  /** Stands for the project's variable. */
  #state: ProjectState = {};
  /** By path. */
  readonly variables = new Map<string, Variable>();
  /** What the database accepts. */
  password: string | undefined;

  constructor(
    private readonly site: Site,
    private readonly pullSeconds: number,
  ) {}

  /** Resolves with the exit code, or with "refused", "killed" or "detached". */
  async run(
    goal: ProjectFile | { readonly rollbackTo: number | undefined },
    interfere: Interference,
    detaches = false,
  ): Promise<number | "refused" | "killed" | "detached"> {
    const { site } = this;
    let [last, response]: [Decision | undefined, Response] = [undefined, {}];
    let wanted: Wanted | undefined;
    let passwords: TriedPassword[] | undefined;
    for (let answeredMs = site.world.nowMs; ;) {
      try {
        const volumes = await site.request<Volume[]>("GET", "/v1/volumes?type=host");
        const observed = await this.#observe(volumes);
        if ("services" in goal) wanted ??= { ...this.#wanted(goal, volumes), options: { detaches } };
        else wanted ??= this.#rollback(goal.rollbackTo, observed);
        if (!wanted) return "refused";
        passwords ??= this.#tryPasswords(wanted, observed);
        last = nextStep(wanted, { ...observed, passwords }, last?.memory, response);
        response = {};
        const { step, notes } = last;
        for (const note of notes) if (note.kind === "heading") site.story.tell(`  ==> ${note.text}`);
        if (step.kind === "refuse") return (site.story.tell(`  refused: ${step.reason}`), "refused");
        if (step.kind === "end" && step.unreleased) site.story.tell(`  ==> ${step.unreleased}`);
        if (step.kind === "end") return detaches && step.code === 0 ? "detached" : step.code;
        if (step.kind === "createVolume") wanted = undefined;
        if ("summary" in step) site.story.tell(`  ${step.summary}`);
        interfere(step, false);
        const received = await this.#take(step);
        interfere(step, true);
        [response, answeredMs] = [received, site.world.nowMs];
      } catch (error) {
        if (error instanceof Killed) return "killed";
        if (site.world.nowMs - answeredMs > OUTAGE_MAX_MS || error instanceof TypeError) throw error;
        site.story.tell(`  retrying: ${errorMessage(error).slice(0, 200)}`);
        await site.sleep(POLL_MS);
      }
    }
  }

  /** The last step of a release by itself. */
  async registerSchedule(file: ProjectFile): Promise<void> {
    const volumes = await this.site.request<Volume[]>("GET", "/v1/volumes?type=host");
    for (const { job } of this.#wanted(file, volumes).translation.schedules)
      await this.site.request("PUT", "/v1/jobs", { Job: job });
  }

  #tryPasswords({ translation }: Wanted, { jobs, values = [] }: Observed): TriedPassword[] {
    const isUp = (change: PasswordChange): boolean =>
      this.site.processes.some(({ allocationId }) => allocationId === loginOf(jobs.get(PROJECT), change)?.allocationID);
    return passwordsToTry(translation, jobs, values).map((change) => ({
      ...change,
      accepted: isUp(change) && change.after === this.password ? "new" : "unknown",
    }));
  }

  #rollback(version: number | undefined, observed: Observed): Wanted | undefined {
    const plan = planRollback({ project: PROJECT, version, keeps: [], allowsOldImage: false }, observed);
    return "wanted" in plan ? plan.wanted : void this.site.story.tell(`  refused: ${plan.refusal}`);
  }

  #wanted(file: ProjectFile, volumes: readonly Volume[]): Omit<Wanted, "options"> {
    const own = this.#state.node ?? volumes[0]?.NodeID ?? NO_NODE;
    const nodeID = file.hasOldNode ? (volumes.find(({ NodeID }) => NodeID !== own)?.NodeID ?? own) : own;
    const ids = new Map(volumes.filter(({ NodeID }) => NodeID === nodeID).map(({ Name, ID }) => [Name, ID]));
    const target = { namespace: "default", key: "key", nodeID, volumes: ids, allowsUnlimitedMemory: true };
    const whole = translateFile(file, target, this.pullSeconds);
    return { ...target, translation: file.only ? selectServices(whole, file.only) : whole };
  }

  async #observe(volumes: readonly Volume[]): Promise<Observed> {
    const { site } = this;
    const nearJobs = await site.request<Observed["nearJobs"]>("GET", `/v1/jobs?prefix=${PROJECT}&meta=true`);
    const jobs = new Map<string, ObservedJob>();
    for (const { ID } of nearJobs.filter((job) => isReleasedJob(job, PROJECT))) {
      const read = <T>(rest: string): Promise<T> => site.request<T>("GET", `/v1/job/${ID}/${rest}`);
      const versions = (await read<{ Versions: Job[] }>("versions")).Versions;
      const all = await read<ObservedJob["allocations"]>("allocations?all=true");
      const createIndex = versions[0]?.CreateIndex ?? 0;
      jobs.set(ID, {
        versions,
        allocations: all.filter(({ CreateIndex }) => CreateIndex >= createIndex),
        purgedAllocations: all.filter(({ CreateIndex }) => CreateIndex < createIndex),
        deployments: await read("deployments"),
        evaluations: await read("evaluations"),
      });
    }
    const nodes = site.nodes.machines.map(({ name, settings }) => ({ ID: settings.id, Name: name }));
    return {
      nowMs: site.world.nowMs,
      state: this.#state,
      volumes,
      values: [...this.variables.values()],
      nodes,
      nearJobs,
      jobs,
    };
  }

  async #take(step: Exclude<Step, { kind: "refuse" | "end" }>): Promise<Response> {
    const { site } = this;
    switch (step.kind) {
      case "dryRun":
        return { dryRun: await site.request<DryRun>("PUT", `/v1/job/${step.job.ID}/plan`, { Job: step.job }) };
      case "register": {
        for (const variable of step.variables) this.variables.set(variable.path, variable);
        const body = { Job: step.job, EnforceIndex: true, JobModifyIndex: step.index };
        const { JobModifyIndex } = await site.request<Job>("PUT", "/v1/jobs", body);
        return { registeredIndex: JobModifyIndex };
      }
      case "saveState":
        this.#state = step.state;
        break;
      case "createVolume":
        await site.createVolume(step.name, site.storageMachine);
        break;
      case "promote":
      case "failDeployment": {
        const [action, fields] =
          step.kind === "promote" ? ["promote", { Groups: step.groups }] : ["fail", { Reason: step.reason }];
        const body = { DeploymentID: step.deploymentID, ...fields };
        await site.request("PUT", `/v1/deployment/${action}/${step.deploymentID}`, body).catch((error: unknown) => {
          if (!(error instanceof SteppeError) || error.status >= 500) throw error;
        });
        return { answered: step };
      }
      case "markUnstable": {
        const body = { JobID: step.jobID, JobVersion: step.version, Stable: false };
        await site.request("PUT", `/v1/job/${step.jobID}/stable`, body);
        break;
      }
      case "purge":
        await site.request("DELETE", `/v1/job/${step.jobID}?purge=${!step.onlyStops}`);
        break;
      case "wait":
        await site.sleep(POLL_MS);
        break;
      // No run lasts until the garbage collector's first turn.
      case "keepRecord":
    }
    return {};
  }
}

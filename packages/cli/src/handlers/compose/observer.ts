// Reads what the steps of a release depend on. It writes nothing.
import type { ResponseOf } from "@steppe/api";
import {
  jobsOf,
  type JobToRegister,
  type Observed,
  type ObservedJob,
  type PasswordChange,
  passwordsToTry,
  type Translation,
  type TriedPassword,
  type Variable,
  wholeOf,
} from "@steppe/compose";
import { systemClock } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import { jobsNear } from "../../objects/project-jobs.js";
import { readDataUsers } from "./data-users.js";
import { chooseImages } from "./images.js";
import { tryPasswords } from "./logins.js";
import type { Project } from "./project.js";
import { findNode, type Node, readableNodes } from "./storage.js";
import { readReleaseValues } from "./values.js";

export const planOf = ({ api }: Invocation, Job: JobToRegister): Promise<ResponseOf<"planJob">> =>
  api.request("planJob", { id: Job.ID, body: { Job, Diff: true } });

export class Observer {
  #jobs: Observed["jobs"] = new Map();
  #dataUsers: Observed["dataUsers"];
  #values: readonly Variable[] = [];
  #passwords: TriedPassword[] | undefined;

  private constructor(
    private readonly project: Project,
    readonly nodes: readonly Node[],
  ) {}

  /** Also sets the project's node, if anything decides it. */
  static async begin(project: Project): Promise<Observer> {
    const nodes = await readableNodes(project.invocation.api);
    await chooseImages(project, { pulls: false });
    await findNode(project, project.translate().storage, nodes);
    return new Observer(project, nodes);
  }

  /** As of the last observation. */
  currentVersion(id: string): Job | undefined {
    return this.#jobs.get(id)?.versions[0];
  }

  async observe(translation: Translation): Promise<Observed> {
    const { name } = translation;
    const dataUsers = (this.#dataUsers ??= await readDataUsers(this.project, translation));
    const { invocation, state, volumes } = this.project;
    const ids = [...jobsOf(translation), ...wholeOf(translation).schedules].map(({ job }) => job.ID);
    const { nearJobs, jobs } = await observeJobs(invocation, name, ids, this.#jobs);
    this.#jobs = jobs;
    this.#values = await readReleaseValues(invocation, translation, jobs, this.#values);
    const passwords = (this.#passwords ??= await this.#try(name, passwordsToTry(translation, jobs, this.#values)));
    const nowMs = systemClock.monotonicMs();
    return {
      nowMs,
      state,
      volumes,
      dataUsers,
      values: this.#values,
      passwords,
      nodes: this.nodes,
      nearJobs,
      jobs,
    };
  }

  /** Tries those again that were not known to work before the release, as of a database that did not run. */
  retryPasswords({ name }: Translation): Promise<TriedPassword[]> {
    return this.#try(
      name,
      this.#passwords?.filter(({ accepted }) => accepted === "old" || accepted === "unknown") ?? [],
    );
  }

  #try(project: string, changes: readonly PasswordChange[]): Promise<TriedPassword[]> {
    return Promise.all(changes.map((change) => tryPasswords(this.project.invocation, this.#jobs.get(project), change)));
  }
}

/** Reads the project's main job, and those of `ids`. `before` is the last result. */
export async function observeJobs(
  invocation: Invocation,
  project: string,
  ids: readonly string[],
  before: Observed["jobs"],
): Promise<Pick<Observed, "nearJobs" | "jobs">> {
  const nearJobs = await jobsNear(invocation.api, project);
  const jobs = new Map<string, ObservedJob>();
  for (const id of new Set([project, ...ids])) {
    const row = nearJobs.find(({ ID }) => ID === id);
    const known = before.get(id);
    const job =
      row && (await readJob(invocation, id, known?.versions[0]?.ModifyIndex === row.ModifyIndex ? known : undefined));
    if (job) jobs.set(id, job);
  }
  return { nearJobs, jobs };
}

/** The versions are large, so they are read again only after a change of the job. So is all of a finished job. */
async function readJob(
  { api }: Invocation,
  id: string,
  known: ObservedJob | undefined,
): Promise<ObservedJob | undefined> {
  if (known?.versions[0]?.Status === "dead") return known;
  const versions = known?.versions ?? (await api.find("listJobVersions", { id }))?.Versions;
  if (!versions) return undefined;
  const isService = versions[0]?.Type === "service";
  return {
    versions,
    allocations: await api.request("listJobAllocations", { id }),
    // In the other order, copies that a new deployment has updated in place could seem to need none.
    deployments: isService ? await api.request("listJobDeployments", { id }) : [],
    evaluations: await api.request("listJobEvaluations", { id }),
  };
}

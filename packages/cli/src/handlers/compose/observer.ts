// Reads what the steps of a release depend on. It writes nothing.
import type { ResponseOf } from "@steppe/api";
import {
  earlierPasswords,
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
import { clientTerminal } from "@steppe/structs/status";

import type { Invocation } from "../../invocation.js";
import { jobsNear, projectOf } from "../../objects/project-jobs.js";
import { readDataUsers } from "./data-users.js";
import { chooseImages } from "./images.js";
import { confirmPassword, tryPasswords } from "./logins.js";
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
    const passwords = (this.#passwords ??= await Promise.all(
      passwordsToTry(translation, jobs, this.#values).map((change) => tryPasswords(invocation, jobs.get(name), change)),
    ));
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

  /**
   * The file's passwords that do not work after the release. The database may not have run before it, and an earlier
   * run may have given the services the password. Only one that this run gives out counts if no login is possible.
   */
  async doubtfulPasswords(translation: Translation): Promise<TriedPassword[]> {
    const main = this.#jobs.get(translation.name);
    const triedOf = ({ task, setting }: PasswordChange): TriedPassword[] =>
      (this.#passwords ?? []).filter((tried) => tried.task === task && tried.setting === setting);
    const unconfirmed = earlierPasswords(translation, main?.versions ?? [], this.#values).filter((change) =>
      triedOf(change).every(({ accepted }) => accepted === "old" || accepted === "unknown"),
    );
    const results = await Promise.all(unconfirmed.map((one) => confirmPassword(this.project.invocation, main, one)));
    return results.flatMap((one) => (one && (one.accepted === "old" || triedOf(one).length > 0) ? one : []));
  }
}

/**
 * Reads the project's main job, its services that run once, its one-off commands, and the jobs of `ids`. `before` is
 * the last result.
 */
export async function observeJobs(
  invocation: Invocation,
  project: string,
  ids: readonly string[],
  before: Observed["jobs"],
): Promise<Pick<Observed, "nearJobs" | "jobs">> {
  const nearJobs = await jobsNear(invocation.api, project);
  const jobs = new Map<string, ObservedJob>();
  const runs = nearJobs.filter((row) => projectOf(row) === project && !row.ParentID && !row.Periodic);
  for (const id of new Set([project, ...ids, ...runs.map(({ ID }) => ID)])) {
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
  if (known?.versions[0]?.Status === "dead" && known.allocations.every(clientTerminal)) return known;
  const versions = known?.versions ?? (await api.find("listJobVersions", { id }))?.Versions;
  if (!versions) return undefined;
  const isService = versions[0]?.Type === "service";
  const all = await api.request("listJobAllocations", { id, query: isService ? {} : { all: true } });
  const isPurged = ({ CreateIndex }: (typeof all)[number]): boolean => CreateIndex < (versions[0]?.CreateIndex ?? 0);
  return {
    versions,
    allocations: all.filter((each) => !isPurged(each)),
    purgedAllocations: all.filter(isPurged),
    // In the other order, copies that a new deployment has updated in place could seem to need none.
    deployments: isService ? await api.request("listJobDeployments", { id }) : [],
    evaluations: await api.request("listJobEvaluations", { id }),
  };
}

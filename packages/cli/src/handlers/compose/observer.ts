// Reads what the steps of a release depend on. It writes nothing.
import type { ResponseOf } from "@steppe/api";
import type { JobToRegister, Observed, ObservedJob, Translation, Variable } from "@steppe/compose";
import { systemClock } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import { jobsNear } from "../../objects/project-jobs.js";
import { readDataUsers } from "./data-users.js";
import { chooseImages } from "./images.js";
import type { Project } from "./project.js";
import { findNode, type Node, readableNodes } from "./storage.js";
import { readStorageValues } from "./values.js";

export const planOf = ({ api }: Invocation, Job: JobToRegister): Promise<ResponseOf<"planJob">> =>
  api.request("planJob", { id: Job.ID, body: { Job, Diff: true } });

export class Observer {
  readonly #jobs = new Map<string, ObservedJob>();
  #dataUsers: Observed["dataUsers"];
  #values: readonly Variable[] = [];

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
    const { name, oneShots } = translation;
    const dataUsers = (this.#dataUsers ??= await readDataUsers(this.project, translation));
    const { invocation, state, volumes } = this.project;
    const nearJobs = await jobsNear(invocation.api, name);
    for (const id of [name, ...oneShots.map(({ job }) => job.ID)]) {
      const row = nearJobs.find(({ ID }) => ID === id);
      const job = row && (await this.#read(id, row.ModifyIndex));
      if (job) this.#jobs.set(id, job);
      else this.#jobs.delete(id);
    }
    this.#values = await readStorageValues(invocation, this.currentVersion(name), this.#values);
    const nowMs = systemClock.monotonicMs();
    return {
      nowMs,
      state,
      volumes,
      dataUsers,
      values: this.#values,
      nodes: this.nodes,
      nearJobs,
      jobs: new Map(this.#jobs),
    };
  }

  /** The versions are large, so they are read again only after a change of the job. So is all of a finished job. */
  async #read(id: string, modifyIndex: number): Promise<ObservedJob | undefined> {
    const { api } = this.project.invocation;
    const known = this.currentVersion(id)?.ModifyIndex === modifyIndex ? this.#jobs.get(id) : undefined;
    if (known?.versions[0]?.Status === "dead") return known;
    const versions = known?.versions ?? (await api.find("listJobVersions", { id }))?.Versions;
    if (!versions) return undefined;
    const isService = versions[0]?.Type === "service";
    return {
      versions,
      deployments: isService ? await api.request("listJobDeployments", { id }) : [],
      allocations: await api.request("listJobAllocations", { id }),
      evaluations: await api.request("listJobEvaluations", { id }),
    };
  }
}

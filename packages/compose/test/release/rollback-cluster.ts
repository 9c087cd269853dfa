import { expect } from "@jest/globals";
import { canonicalizeJob, decodeJob, validateJob } from "@steppe/structs";

import { loadProject, planRollback, rehearse, translateProject } from "../../src/index.js";

export const database = (name = "db", tag = 15, source = "data") =>
  `${name}: { image: "postgres:${tag}", volumes: ["${source}:/var/lib/postgresql/data"] }`;
export const web = (tag: number, more = "", name = "web") => `${name}: { image: "app:${tag}", ${more} }`;
export const FILES = 'volumes: ["files:/files"]';
export const nightly = (tag: number, more = "") => web(tag, `x-schedule: "@daily", ${more}`, "report");
export const stored = (job) => canonicalizeJob(decodeJob(JSON.parse(JSON.stringify(job))));
const dryRun = () => Promise.resolve({ Warnings: "", FailedTGAllocs: null, Annotations: null });

export function wantedOf(services: string[], nodeID = "n1", environment = {}) {
  const declarations = "volumes: { data: {}, files: {} }\nsecrets: { password: { environment: PASSWORD } }";
  const content = `name: shop\nservices:\n  ${services.join("\n  ")}\n${declarations}`;
  const target = { namespace: "default", key: "key", nodeID, volumes: new Map(), allowsUnlimitedMemory: true };
  const loaded = loadProject({ content, file: "compose.yaml", directory: "/shop", environment });
  const options = { allows: ["unused-volume", "other-node"] };
  return { ...target, translation: translateProject(loaded, "/shop", target), options };
}

/** A cluster in which every step succeeds. */
export class Cluster {
  readonly jobs = new Map();
  #index = 0;

  static async after(...files: string[][]): Promise<Cluster> {
    const cluster = new Cluster();
    for (const file of files) await cluster.release(wantedOf(file));
    return cluster;
  }

  get versions() {
    return this.jobs.get("shop").versions;
  }

  get images(): string {
    const tasks = [...this.jobs.values()]
      .flatMap(({ versions }) => versions[0].TaskGroups)
      .flatMap(({ Tasks }) => Tasks);
    return tasks
      .map(({ Name, Config }) => `${Name}=${Config.image}`)
      .sort()
      .join(" ");
  }

  register(job): void {
    const earlier = this.jobs.get(job.ID)?.versions ?? [];
    const version = { ...stored(job), Version: earlier.length, JobModifyIndex: ++this.#index, Stable: true };
    this.jobs.set(job.ID, { versions: [version, ...earlier], deployments: [], allocations: [], evaluations: [] });
  }

  async release(wanted): Promise<void> {
    const nearJobs = [...this.jobs.values()].map(({ versions }) => versions[0]);
    const observed = { nowMs: 0, state: {}, volumes: [], nodes: [], nearJobs, jobs: new Map(this.jobs) };
    for (const step of (await rehearse(wanted, observed, dryRun)).steps) {
      if (step.kind === "refuse") throw new Error(step.reason);
      if (step.kind === "register") this.register(step.job);
      if (step.onlyStops) this.register({ ...this.jobs.get(step.jobID).versions[0], Stop: true });
      else if (step.kind === "purge") this.jobs.delete(step.jobID);
    }
  }

  /** Resolves with the refusal, or with what runs afterwards. */
  async rollBack(request = {}): Promise<string> {
    const plan = planRollback({ project: "shop", keeps: [], allowsOldImage: false, ...request }, this);
    if ("refusal" in plan) return plan.refusal;
    await this.release(plan.wanted);
    expect(validateJob(this.versions[0]).errors).toEqual([]);
    return this.images;
  }
}

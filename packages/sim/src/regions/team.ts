// The users of a multiregion job: their commands, and what each tells the model.
import { errorMessage, NS_PER_MS, SteppeError } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Job, regionsOf } from "@steppe/structs";

import type { Outcome } from "../product/model/possibilities.js";
import { MIN_HEALTHY_MS, REGION_COUNTS, type RegionalRelease, type RegionsModel } from "../product/model/regions.js";
import { MAIN_TASK } from "../product/nodes/application.js";
import type { Story } from "../product/story/story.js";
import type { Federation } from "./federation.js";
import type { RegionScript, RegionStep } from "./script.js";

export const JOB_KEY = jobKey("default", "web");
const SECOND = 1e9;
/** As long as the command line waits. */
const TIMEOUT_MS = 60_000;
const ALONE_MS = 40_000;
const SCALE_ATTEMPTS = 30;
const SCALE_RETRY_MS = 5000;

export const releaseOf = (job: Job | undefined): string => job?.TaskGroups[0]?.Tasks[0]?.Env?.["RELEASE"] ?? "";

export class Team {
  constructor(
    private readonly script: RegionScript,
    private readonly federation: Federation,
    private readonly model: RegionsModel,
    private readonly story: Story,
  ) {}

  async take({ name, region, other }: Omit<RegionStep, "pauseMs">): Promise<unknown> {
    const { model } = this;
    const regions = this.federation.names;
    this.story.tell(`$ ${name}, in ${region}`);
    switch (name) {
      case "run":
        return this.#run(region, model.newRelease({ regions }));
      case "run with an old index":
        return this.#run(region, model.newRelease({ regions }), { EnforceIndex: true, JobModifyIndex: 1 });
      case "run with a bug":
        return this.#run(region, model.newRelease({ regions, bugIn: other }));
      case "run without a region":
        return this.#run(region, model.newRelease({ regions: regions.filter((one) => one !== other) }));
      case "run twice at once":
        return Promise.all(
          [region, other].map((one) => this.#run(one, model.newRelease({ regions, isDisturbed: true }))),
        );
      case "write back":
      case "change and write back":
        return this.#writeBack(region, name !== "write back");
      case "scale":
        return this.#scale(region);
      case "crash":
        return this.#crash(region);
      case "stop":
      case "stop -global":
      case "stop -global -purge":
        return this.#stop(region, name !== "stop", name.endsWith("purge"));
    }
  }

  #job(region: string): Job | undefined {
    return this.federation.site(region).view.get("jobs", JOB_KEY);
  }

  async #send(region: string, method: "PUT" | "DELETE", path: string, body?: object): Promise<[Outcome, string]> {
    try {
      await this.federation.site(region).request(method, path, body, TIMEOUT_MS);
      return ["acknowledged", ""];
    } catch (error) {
      const text = errorMessage(error);
      this.story.tell(`  it fails: ${text}`);
      const isRefusal = error instanceof SteppeError && error.code === "unexpectedResponse" && error.status < 499;
      return [isRefusal || text.includes("changed in no region") ? "refused" : "unknown", text];
    }
  }

  async #run(region: string, release: RegionalRelease, fields: object = {}): Promise<Outcome> {
    const bug = release.bugIn === undefined ? "" : `, with a bug in ${release.bugIn}`;
    this.story.tell(`  ${release.name} for ${release.regions.join(", ")}${bug}`);
    release.isUnrecorded = region === this.script.older;
    [release.outcome] = await this.#send(region, "PUT", "/v1/jobs", { Job: jobFile(this.script, release), ...fields });
    return release.outcome;
  }

  async #writeBack(region: string, changes: boolean): Promise<void> {
    const job = structuredClone(this.#job(region));
    const task = job?.TaskGroups[0]?.Tasks[0];
    if (!job || !task || job.Stop) return;
    const body = { Job: job, EnforceIndex: true, JobModifyIndex: job.JobModifyIndex };
    if (!changes) return void (await this.#send(region, "PUT", "/v1/jobs", body));
    const release = this.model.newRelease({ regions: regionsOf(job), keepsCounts: true });
    task.Env = { RELEASE: release.name };
    await this.#run(region, release, body);
  }

  async #stop(region: string, global: boolean, purge: boolean): Promise<void> {
    const job = this.#job(region);
    if (!job) return;
    const [outcome, text] = await this.#send(region, "DELETE", `/v1/job/web?global=${global}&purge=${purge}`);
    // A region that was removed from the job can stop the others only at once.
    const isNamed = regionsOf(job).every((name) => regionsOf(this.#job(name) ?? job).includes(region));
    const isRecorded = text.includes("is stopped in region") && isNamed && this.script.older === undefined;
    const regions = [region, ...(global ? regionsOf(job) : [])];
    this.model.note({ kind: "stop", regions, outcome: isRecorded ? "acknowledged" : outcome });
  }

  /** The fault lasts until the region has scaled. */
  async #scale(region: string): Promise<void> {
    const { model, story } = this;
    for (let attempt = 0; attempt < SCALE_ATTEMPTS; attempt++) {
      const job = this.#job(region);
      if (job?.Stop !== false || region === this.script.older) return;
      const count = ((job.TaskGroups[0]?.Count ?? 0) % 3) + 1;
      model.beforeScaling(region, releaseOf(job));
      const body = { Target: { Group: "app" }, Count: count };
      const isSettled = model.running(region).some(({ release }) => release === releaseOf(job));
      const [outcome, text] = await this.#send(region, "PUT", "/v1/job/web/scale", body);
      model.note({ kind: "scale", region, count, outcome });
      // A count that arrives just after a release becomes a part of it.
      if (outcome === "acknowledged" && (isSettled || attempt > 0))
        await this.#require("a region scales alone", region, count);
      if (!text.includes("active deployment")) return;
      await this.federation.site(region).sleep(SCALE_RETRY_MS);
    }
    story.broken("a region scales alone", `a deployment keeps ${region} from scaling`);
  }

  async #crash(region: string): Promise<void> {
    const { nodes, world } = this.federation.site(region);
    const machine = nodes.machines.find(({ running }) => running.length > 0);
    const [task] = machine?.running ?? [];
    if (!machine || !task) return;
    const isProven = world.nowMs - task.startedMs > 2 * MIN_HEALTHY_MS;
    const count = Math.min(this.model.running(region).length, this.#job(region)?.TaskGroups[0]?.Count ?? 0);
    this.model.onCrash();
    machine.crash(task);
    if (isProven) await this.#require("a region heals alone", region, count);
  }

  /** Requires `count` copies, unless the job changes meanwhile or cannot run. */
  async #require(rule: string, region: string, count: number): Promise<void> {
    const { model } = this;
    const job = this.#job(region);
    if (job?.Stop !== false || model.hasBug(releaseOf(job), region)) return;
    const isMet = (): boolean =>
      model.running(region).length >= count || this.#job(region)?.JobModifyIndex !== job.JobModifyIndex;
    if (!(await this.federation.site(region).until(isMet, ALONE_MS)))
      this.story.broken(rule, `${region} runs ${model.running(region).length} of ${count} copies`);
  }
}

function jobFile({ type, onFailure, autoRevert }: RegionScript, { name, regions }: RegionalRelease): object {
  const task = {
    Name: MAIN_TASK,
    Driver: "raw_exec",
    Config: { command: "application" },
    Env: { RELEASE: name },
    Resources: { CPU: 20, MemoryMB: 16 },
  };
  const Update = {
    MaxParallel: 3,
    MinHealthyTime: MIN_HEALTHY_MS * NS_PER_MS,
    AutoRevert: autoRevert,
    ProgressDeadline: 0,
  };
  const group = {
    Name: "app",
    Count: 0,
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    ReschedulePolicy: { Unlimited: true, Attempts: 0, Delay: 5 * SECOND, DelayFunction: "constant" },
    ...(type === "service" && { Update }),
    Tasks: [task],
  };
  const Regions = regions.map((Name) => ({ Name, Count: REGION_COUNTS[Name], Meta: { [`of_${Name}`]: Name } }));
  const Multiregion = { Strategy: { MaxParallel: 1, OnFailure: onFailure }, Regions };
  return { ID: "web", Type: type, Multiregion, TaskGroups: [group] };
}

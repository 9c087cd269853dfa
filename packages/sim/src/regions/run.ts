import { must } from "@steppe/shared";
import { type CommandName, deploymentOf } from "@steppe/state";
import { deploymentActive } from "@steppe/structs";

import { SimulatedProcess } from "../process.js";
import { RegionsModel } from "../product/model/regions.js";
import type { Application } from "../product/nodes/application.js";
import { Story } from "../product/story/story.js";
import type { Site } from "../releases/site.js";
import type { Violation } from "../violation.js";
import { World } from "../world.js";
import { Federation } from "./federation.js";
import type { RegionScript } from "./script.js";
import { JOB_KEY, releaseOf, Team } from "./team.js";

const RUN_MAX_MS = 3_600_000;
const SETTLE_MS = 120_000;
/** A killed leader is back by then. */
const QUIET_MS = 6000;
const CRASH_AFTER_MS = 400;

export interface RegionsResult {
  /** Undefined if every promise was kept. */
  readonly violation: Violation | undefined;
  readonly story: readonly string[];
  readonly commands: ReadonlySet<CommandName>;
}

/** Runs one multiregion job through a script. A broken promise is returned, not thrown. */
export async function simulateRegions(script: RegionScript, onTrace?: (line: string) => void): Promise<RegionsResult> {
  const world = new World(script.seed, onTrace);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  return await world.withSystemClock(clock, async () => {
    const run = new RegionsRun(world, script);
    const violation = await world.play(run.play(), RUN_MAX_MS, () => run.federation.observe());
    const commands = new Set(script.regions.flatMap((name) => [...run.federation.site(name).servers.commands]));
    return { violation, story: run.story.linesFor(violation), commands };
  });
}

class RegionsRun {
  readonly story: Story;
  readonly federation: Federation;
  readonly #model: RegionsModel;
  readonly #team: Team;
  /** The last line of the story about each region's job. */
  readonly #told = new Map<string, string>();

  constructor(
    private readonly world: World,
    private readonly script: RegionScript,
  ) {
    const story = (this.story = new Story(world));
    this.#model = new RegionsModel(script, (rule, text) => story.broken(rule, text));
    this.federation = new Federation(world, story, script, (region) => ({
      onLaunch: (task) => this.#onLaunch(region, task),
      onCommit: () => this.#onCommit(region),
    }));
    this.#team = new Team(script, this.federation, this.#model, story);
  }

  get #sites(): Site[] {
    return this.federation.names.map((name) => this.federation.site(name));
  }

  get #first(): string {
    return must(this.federation.names[0], "a region is left");
  }

  async play(): Promise<void> {
    const { federation } = this;
    const { rounds, loss, ...settings } = this.script;
    this.story.tell(JSON.stringify(settings));
    await Promise.all(this.#sites.map((site) => site.start()));
    await this.#releaseEverywhere();
    for (const round of rounds) {
      federation.arm(round);
      for (const step of round.steps) {
        await this.#team.take(step);
        await federation.site(step.region).sleep(step.pauseMs);
      }
      federation.heal();
      await this.#settle();
    }
    if (loss) {
      federation.arm({ ...loss, fault: "isolation" });
      await this.#team.take({ name: "run", region: this.#first, other: "" });
      federation.retire(loss.victim);
      this.#model.retired.add(loss.victim);
      await this.#settle();
    }
    await this.#releaseEverywhere();
  }

  async #releaseEverywhere(): Promise<void> {
    if ((await this.#team.take({ name: "run", region: this.#first, other: "" })) !== "acknowledged")
      this.story.broken("commands succeed", "a release fails without a fault");
    await this.#settle();
    await this.#require("a rollout ends", () =>
      this.#sites.flatMap(({ view }) =>
        [...view.scan("deployments")].filter(deploymentActive).map((one) => one.StatusDescription),
      ),
    );
  }

  async #settle(): Promise<void> {
    await this.federation.site(this.#first).sleep(QUIET_MS);
    await this.#require("an intention is finished or undone", () =>
      this.#sites.flatMap(({ view, servers }) => [
        ...(servers.leader ? [] : ["a region has no leader"]),
        ...[...view.scan("preparedJobs")].map(({ Job }) => `${Job.Region} has a prepared copy`),
        ...[...view.scan("multiregionChanges")].map(({ Status, Regions }) => `${Status} in ${Regions.join(", ")}`),
      ]),
    );
    this.#model.settle();
    await this.#require("the regions run what was asked for", () => this.#model.differences());
    // The last copies become healthy, so that a crash in the next round fails no rollout of this one.
    await this.federation.site(this.#first).sleep(QUIET_MS);
  }

  async #require(rule: string, faults: () => string[]): Promise<void> {
    if (!(await this.federation.site(this.#first).until(() => faults().length === 0, SETTLE_MS)))
      this.story.broken(rule, faults().join("; "));
  }

  #onLaunch(region: string, task: Application): void {
    const release = task.env["RELEASE"] ?? "";
    const meta = this.script.regions.flatMap((name) => task.env[`NOMAD_META_of_${name}`] ?? []).join(" and ");
    this.story.tell(`    ${region}: ${task.name} starts with ${release}`);
    this.#model.onLaunch({ region, release, meta, task });
    if (this.#model.hasBug(release, region)) this.world.after(CRASH_AFTER_MS, () => task.end(1));
  }

  #onCommit(region: string): void {
    const { view } = this.federation.site(region);
    const job = view.get("jobs", JOB_KEY);
    this.#model.onStored(region, releaseOf(job));
    const status = job?.Stop ? "stopped" : ((job && deploymentOf(view, job))?.StatusDescription ?? "registered");
    const line = job ? `version ${job.Version}, ${job.TaskGroups[0]?.Count} of ${releaseOf(job)}: ${status}` : "no job";
    if (line !== this.#told.get(region)) this.story.tell(`    ${region}: ${line}`);
    this.#told.set(region, line);
  }
}

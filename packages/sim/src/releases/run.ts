import type { Step } from "@steppe/compose";
import { inBackground, must } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Deployment, deploymentActive } from "@steppe/structs";

import { SimulatedProcess } from "../process.js";
import type { Application } from "../product/nodes/application.js";
import type { Violation } from "../violation.js";
import { World } from "../world.js";
import { playAbsence } from "./absence.js";
import { type Interference, Killed, ReleaseCommand } from "./command.js";
import { playEnding } from "./ending.js";
import {
  type ChangeName,
  CHANGES,
  FIRST_FILE,
  PROJECT,
  type ProjectFile,
  REFUSED_CHANGES,
  type Service,
  withBug,
} from "./project-file.js";
import { ReleasePromises } from "./promises.js";
import type { ReleaseScript, ScriptedRelease } from "./script.js";
import { Site } from "./site.js";

const TICK_MS = 250;
/** Long enough for old copies to stop, and for a node to be found down or up. */
const SETTLE_MS = 30_000;
/** Longer than any other wait of the servers. */
const DEADLINE_MARGIN_MS = 25_000;
const LEADER_DOWN_MS = 20_000;
const RUN_MAX_MS = 3_600_000;
const KILLS = ["killed", "killed and repeated", "killed before an election"];

type Outcome = Awaited<ReturnType<ReleaseCommand["run"]>>;

interface ProvenRelease {
  readonly file: ProjectFile;
  readonly version: number;
  /** Its place in the script. */
  readonly number: number;
}

export interface ReleaseResult {
  /** Undefined if every promise was kept. */
  readonly violation: Violation | undefined;
  readonly story: readonly string[];
  /** For each release: how the command has ended, and what served afterwards, as `NAME:VERSION`. */
  readonly outcomes: readonly { readonly end: Outcome; readonly serving: readonly string[] }[];
  readonly rollbacks: readonly Outcome[];
  /** In virtual time. */
  readonly seconds: number;
}

/** Releases a project several times, and then once more without a bug. A broken promise is returned, not thrown. */
export async function simulateReleases(
  script: ReleaseScript,
  onTrace?: (line: string) => void,
): Promise<ReleaseResult> {
  const world = new World(script.seed, onTrace);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  return await world.withSystemClock(clock, async () => {
    const team = new Team(world, script);
    const { site, outcomes, rollbacks } = team;
    const violation = await world.play(team.play(), RUN_MAX_MS, () => site.servers.observe());
    return { violation, story: site.story.linesFor(violation), outcomes, rollbacks, seconds: world.nowMs / 1000 };
  });
}

class Team {
  readonly site: Site;
  readonly outcomes: ReleaseResult["outcomes"][number][] = [];
  readonly rollbacks: Outcome[] = [];
  readonly #promises: ReleasePromises = new ReleasePromises(() => this.site);
  readonly #command: ReleaseCommand;
  /** Without bugs. */
  #file = FIRST_FILE;
  /** The last release that has succeeded. */
  #proven: ProvenRelease | undefined;
  /** The version of the schedule after the last command. */
  #schedule: number | undefined;

  constructor(
    world: World,
    private readonly script: ReleaseScript,
  ) {
    const hasElection = script.releases.some(({ interruption }) => interruption?.kind.endsWith("election"));
    this.site = new Site(world, hasElection ? 3 : 1, this.#promises);
    this.#command = new ReleaseCommand(this.site, script.pullSeconds);
    if (script.releases.some(({ changesPassword }) => changesPassword)) this.#command.password = "first";
  }

  async play(): Promise<void> {
    await this.site.start();
    inBackground(this.#watch());
    for (const [number, release] of this.script.releases.entries()) await this.#release(release, number);
    if (this.#promises.differences().length > 0) await this.#releaseCorrection();
    const { absence, ending } = this.script;
    const team = { site: this.site, command: this.#command, promises: this.#promises };
    if (absence) {
      this.#file = await playAbsence(team, absence, this.#file);
      await this.#releaseCorrection();
    }
    const killLeader = (): void => this.#killLeader(this.site.servers.leader);
    if (ending) await playEnding({ ...team, killLeader }, ending, this.#file);
  }

  async #releaseCorrection(): Promise<void> {
    this.site.story.tell("$ job run, with the corrected file");
    this.#promises.accept(this.#file);
    await this.#requireSuccess(await this.#command.run(this.#file, () => undefined));
  }

  async #watch(): Promise<never> {
    for (;;) {
      await this.site.sleep(TICK_MS);
      this.#promises.onTick();
    }
  }

  /** The bug that the release gets. */
  #failureOf({ change, failure, interruption, crashesLate }: ScriptedRelease): ScriptedRelease["failure"] {
    const keepsWeb = !["renamed web", "moved domain"].includes(change) && interruption?.kind !== "node down";
    const hasOldCopies = keepsWeb && this.#promises.differences().length === 0;
    const isLate = crashesLate && hasOldCopies && failure?.role === "web" && failure.bug === "crash";
    return isLate ? { role: "web", bug: "late-crash" } : failure;
  }

  async #release(release: ScriptedRelease, number: number): Promise<void> {
    const { change, interruption, hasSchedule, rollback, breaksWeb, changesPassword } = release;
    const failure = this.#failureOf(release);
    const { site } = this;
    const promises = this.#promises;
    const isRefused = REFUSED_CHANGES.includes(change);
    // Otherwise a service that stays down can keep the others' new copies from their promotion.
    const wasSound = changesPassword === true && promises.differences().length === 0;
    const hasNewPassword = changesPassword === true && !isRefused && this.#changePassword(change, interruption, number);
    const changed: ProjectFile = {
      ...CHANGES[change](this.#file, number),
      password: this.#command.password,
      schedule: hasSchedule ? number + 1 : undefined,
    };
    const file = failure ? withBug(changed, failure.role, failure.bug) : changed;
    const broken = file.services.find(({ bug }) => bug);
    if (file.hasOldNode && !(await this.#copyVolumes())) return;
    // A volume can be created only on a node that is up.
    const volumesOf = ({ services }: ProjectFile): number => new Set(services.map(({ volume }) => volume)).size;
    const losesNode = interruption?.kind === "node down" && this.#hasVolumes(volumesOf(file) - 1);
    if (losesNode) await this.#setStorageNode("down");
    site.story.tell(`$ job run, with the change "${change}"${broken ? `, and ${broken.bug} in ${broken.name}` : ""}`);
    if (!isRefused) {
      this.#file = changed;
      promises.accept(file);
    }
    const before = promises.serving();
    if (breaksWeb) {
      site.story.tell(`  web's running image has stopped working ${breaksWeb}`);
      promises.breakWeb(breaksWeb === "at once");
      await site.sleep(SETTLE_MS);
    }
    let end = await this.#command.run(file, this.#interference(interruption), interruption?.kind === "detached");
    if (end === "killed" && interruption?.kind === "killed and repeated") {
      site.story.tell("$ job run, with the same file");
      end = await this.#command.run(file, () => undefined);
    }
    site.story.tell(`  the command ends: ${end}`);
    if (end === 0) this.#requireEndedDeployment();
    if (losesNode) await this.#awaitServers().then(() => this.#setStorageNode("up"));
    if (end !== "refused" || !isRefused) await this.#judge(end, file, { before, losesNode });
    if (hasNewPassword && wasSound) await this.#requirePassword();
    const serving = site.processes.filter((each) => each.isServing && !each.env["BUG"]);
    this.outcomes.push({
      end,
      serving: [...new Set(serving.map((each) => `${each.group}:${each.env["RELEASE"]}`))].sort(),
    });
    // A command that was killed may or may not have come to the schedule.
    await this.#requireSchedule(
      end === "killed"
        ? [this.#schedule, file.schedule]
        : [end === 0 || (end === "detached" && !broken) ? file.schedule : this.#schedule],
    );
    if (hasNewPassword && end !== "killed" && hasSchedule) this.#requirePasswordOf(promises.launch);
    if (end !== 0 || broken || losesNode || isRefused) return;
    const target = this.#proven;
    this.#proven = { file, version: this.#version, number };
    if (rollback && target) await this.#rollBack(target, this.#proven, rollback);
  }

  /** Canaries of a service that is down still need their deployment. */
  #requireEndedDeployment(): void {
    const { view, story } = this.site;
    const active = view.byIndex("deployments", "byJob", jobKey("default", PROJECT)).find(deploymentActive);
    if (active && !Object.values(active.TaskGroups).some((group) => group.DesiredCanaries > 0 && !group.Promoted))
      story.broken("a release that has succeeded is finished", `version ${active.JobVersion} is still being deployed`);
  }

  /** The team needs a database that runs for this. The manual promises nothing for one that the file renames. */
  #changePassword(change: ChangeName, interruption: ScriptedRelease["interruption"], number: number): boolean {
    const database = this.#file.services.find(({ volume }) => volume === "data")?.name;
    const isUp = this.site.processes.some(({ group, isServing }) => group === database && isServing);
    if (!isUp || change === "renamed database" || interruption?.kind === "node down") return false;
    this.site.story.tell("$ compose exec, which gives the database a new password");
    this.#command.password = `password-${number}`;
    // A rollback to a release with the old one is refused.
    this.#proven = undefined;
    return true;
  }

  async #requirePassword(): Promise<void> {
    const { site } = this;
    const lacking = (): Application | undefined =>
      site.processes.find((each) => !each.env["BUG"] && each.jobID === PROJECT && !this.#hasPassword(each));
    if (!(await site.until(() => !lacking(), SETTLE_MS))) this.#requirePasswordOf(lacking());
  }

  #requirePasswordOf(application: Application | undefined): void {
    if (application && !this.#hasPassword(application))
      this.site.story.broken("what runs has the database's password", `${application.group} has an earlier one`);
  }

  #hasPassword({ env }: Application): boolean {
    const { variables, password = "" } = this.#command;
    const variable = variables.get(env["VALUES"] ?? "");
    return variable === undefined || JSON.stringify(variable.items).includes(password);
  }

  get #version(): number {
    return this.site.view.get("jobs", jobKey("default", PROJECT))?.Version ?? -1;
  }

  async #requireSchedule(versions: readonly (number | undefined)[]): Promise<void> {
    this.#schedule = await this.#promises.launchSchedule();
    if (!versions.includes(this.#schedule))
      this.site.story.broken(
        "a schedule is that of the last successful command",
        `it has ${this.#schedule}, not ${versions.map(String).join(" or ")}`,
      );
  }

  async #rollBack(
    target: ProvenRelease,
    last: ProvenRelease,
    { interruption }: NonNullable<ScriptedRelease["rollback"]>,
  ): Promise<void> {
    const { story } = this.site;
    const promises = this.#promises;
    const stays = ({ role }: Service): boolean => role === "db" || role === "migrate";
    const [old = [], now = []] = [target, last].map(({ file }) => file.services.filter((each) => !stays(each)));
    // The manual allows no refusal of these, and they need no number.
    const isPlain =
      target.number === last.number - 1 &&
      JSON.stringify(old) !== JSON.stringify(now) &&
      [...old, ...now].every(({ volume }) => !volume) &&
      (!target.file.schedule || last.file.schedule !== undefined);
    const goal = { rollbackTo: isPlain ? undefined : target.version };
    story.tell(`$ compose rollback ${goal.rollbackTo ?? ""}`);
    promises.accept({ services: [...old, ...last.file.services.filter(stays)] });
    promises.isRollingBack = true;
    let end = await this.#command.run(goal, this.#interference(interruption));
    if (end === "killed") end = await this.#command.run(goal, () => undefined);
    this.rollbacks.push(end);
    const isRefused = end === "refused" && !isPlain && this.#version === last.version;
    if (isRefused) promises.accept(last.file);
    else this.#proven = undefined;
    await this.#requireSuccess(isRefused ? 0 : end);
    await this.#requireSchedule([(isRefused ? last : target).file.schedule]);
    promises.isRollingBack = false;
  }

  async #judge(end: Outcome, file: ProjectFile, { before, losesNode }: { before: string[]; losesNode: boolean }) {
    const { site } = this;
    const broken = file.services.find(({ bug }) => bug);
    const isLeft = end === "killed" || end === "detached";
    if (!broken && !isLeft && (end === 0 || !losesNode)) return this.#requireSuccess(end);
    if (broken && end === 0 && !losesNode)
      site.story.broken("a failure is reported", `the exit code is 0, with ${broken.bug} in ${broken.name}`);
    await this.#awaitServers();
    if (!broken && end === "detached") return this.#requireSuccess(0);
    // A service with storage that has started keeps its image, and so its bug.
    const mayStayDown =
      broken?.volume !== undefined && ["crash", "unhealthy"].includes(broken.bug ?? "") ? broken.name : undefined;
    const lost = (): string[] =>
      before.filter((name) => name !== mayStayDown && !this.#promises.serving().includes(name));
    if (!(await site.until(() => lost().length === 0, SETTLE_MS)))
      site.story.broken("a failed release leaves what ran", `these no longer serve: ${lost().join(", ")}`);
  }

  async #requireSuccess(end: Outcome): Promise<void> {
    const { site } = this;
    const promises = this.#promises;
    if (end !== 0) site.story.broken("a sound file is released", `the command ends with ${end}`);
    if (!(await site.until(() => promises.differences().length === 0, SETTLE_MS)))
      site.story.broken("a sound file is released", promises.differences().join("; "));
  }

  /** Lets the servers finish or give up what the command has left to them. */
  async #awaitServers(): Promise<void> {
    const { site } = this;
    const deployments = (): readonly Deployment[] =>
      site.view.byIndex("deployments", "byJob", jobKey("default", PROJECT));
    const isIdle = (): boolean => !deployments().some(deploymentActive);
    const { index } = site.view;
    // A deployment, and then that of its revert. Each begins a moment after its version.
    for (let round = 0; round < 2; round++) {
      await site.sleep(2000);
      await site.until(isIdle, this.script.pullSeconds * 1000 + DEADLINE_MARGIN_MS);
    }
    for (const { JobVersion, StatusDescription, ModifyIndex } of deployments())
      if (ModifyIndex > index) site.story.tell(`  the servers, of version ${JobVersion}: ${StatusDescription}`);
  }

  #interference(interruption: ScriptedRelease["interruption"]): Interference {
    const { servers } = this.site;
    let registrations = 0;
    return ({ kind }: Step, isAfter) => {
      if (interruption?.kind === "killed in the revert" && isAfter && ["promote", "failDeployment"].includes(kind))
        throw new Killed();
      if (kind !== "register" || !interruption) return;
      if (!isAfter) registrations++;
      if (registrations !== interruption.registration) return;
      if (interruption.kind === "election" && !isAfter)
        // The leader dies a moment after it has begun to write the job.
        servers.atNextProposal.set("jobRegister", (leader) =>
          this.site.world.after(this.script.seed % 8, () => this.#killLeader(leader)),
        );
      if (isAfter && interruption.kind === "killed before an election")
        this.site.world.after(1000 * (this.script.seed % 30), () => this.#killLeader(servers.leader));
      if (isAfter && interruption.kind === "lost response") throw new Error("the response is lost");
      if (isAfter && KILLS.includes(interruption.kind)) throw new Killed();
    };
  }

  #killLeader(leader: Site["servers"]["all"][number] | undefined): void {
    if (!leader) return;
    this.site.story.tell(`the leader ${leader.name} is killed`);
    leader.crash("killed");
    this.#promises.isLeaderAway = true;
    this.site.world.after(LEADER_DOWN_MS, () => {
      this.#promises.isLeaderAway = false;
      leader.start();
    });
  }

  #hasVolumes(count: number): boolean {
    return this.site.view.byIndex("hostVolumes", "byNode", this.site.storageMachine.settings.id).length >= count;
  }

  /** Gives the other node volumes of the same names, as an earlier move leaves them. False if there are none yet. */
  async #copyVolumes(): Promise<boolean> {
    const { site } = this;
    const volumes = site.view.byIndex("hostVolumes", "byNode", site.storageMachine.settings.id);
    for (const { Name } of volumes) await site.createVolume(Name, must(site.nodes.machines[1], "there are two nodes"));
    return volumes.length > 0;
  }

  async #setStorageNode(status: "down" | "up"): Promise<void> {
    const { nodes, story, storageMachine } = this.site;
    story.tell(`${storageMachine.name}, which has the storage, is ${status}`);
    this.#promises.isMachineAway = true;
    if (status === "down") nodes.powerOff(storageMachine);
    else nodes.boot(storageMachine);
    await this.site.sleep(SETTLE_MS);
    this.#promises.isMachineAway = false;
  }
}

import { inBackground, must, type Random } from "@steppe/shared";
import { type CommandName, jobKey } from "@steppe/state";

import { EPOCH_MS, SimulatedProcess } from "../process.js";
import type { Machine } from "../product/nodes/machine.js";
import { chance, oneOf } from "../product/steps/choices.js";
import { Site } from "../releases/site.js";
import type { SimulatedServer } from "../server.js";
import type { Violation } from "../violation.js";
import { World } from "../world.js";
import { ALERT_FAULTS, insist, serviceJob, type Stage } from "./faults.js";
import { type Alert, ProblemModel, type Truth } from "./model.js";
import { SimulatedReceiver } from "./receiver.js";

const RUN_MAX_MS = 3_600_000;
const FAULTS_END_MS = 900_000;
/** Longer than the model waits for an end. */
const QUIET_MS = 200_000;
const LIST_EVERY_SECONDS = 17;

export interface AlertsResult {
  /** Undefined if every promise was kept. */
  readonly violation: Violation | undefined;
  readonly story: readonly string[];
  readonly commands: ReadonlySet<CommandName>;
}

/** Lets problems come and go for a quarter of an hour. A broken promise is returned, not thrown. */
export async function simulateAlerts(seed: number, onTrace?: (line: string) => void): Promise<AlertsResult> {
  const world = new World(seed, onTrace);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  return await world.withSystemClock(clock, async () => {
    const run = new AlertsRun(world);
    const { servers, story } = run.site;
    const violation = await world.play(run.play(), RUN_MAX_MS, () => servers.observe());
    return { violation, story: story.linesFor(violation), commands: servers.commands };
  });
}

/** A problem that can arise. */
interface Subject {
  /** How its summary begins. */
  readonly name: string;
  readonly truth: () => Truth;
  /** The leader's term, or the process of the server that has to send it. */
  readonly sender: () => unknown;
  readonly model: ProblemModel;
}

class AlertsRun implements Stage {
  readonly site: Site;
  readonly receiver = new SimulatedReceiver((summary, alert) => this.#onAlert(summary, alert));
  readonly spare: Machine;
  atNextAlert: (() => void) | undefined;
  readonly #subjects: Subject[] = [];
  #isSetUp = false;

  constructor(world: World) {
    const ignore = (): void => undefined;
    const count = oneOf(world.randomFor("servers"), 1, 3, 3, 3);
    this.site = new Site(world, count, { onLaunch: ignore, onCommit: ignore }, undefined, { receiver: this.receiver });
    const { nodes, servers } = this.site;
    const spare = (this.spare = must(nodes.machines[1], "there are two nodes"));
    const criticalIf = (isSo: boolean): Truth => (isSo ? "critical" : "absent");
    this.#add("Job huge", () => criticalIf(this.site.view.get("jobs", jobKey("default", "huge"))?.Stop === false));
    this.#add("Job web", () => {
      const serving = nodes.running.filter(({ isServing }) => isServing).length;
      return serving === 1 ? "warning" : criticalIf(serving === 0 && this.#isSetUp);
    });
    this.#add(`Node ${spare.name}`, () => criticalIf(!spare.isOn));
    this.#add(`The disk of ${spare.name}`, () => {
      if (spare.settings.isDiskLow) return spare.isOn ? "warning" : "hidden";
      return spare.isOn ? "absent" : "unknown";
    });
    for (const server of servers.all) {
      const isAlone = (): boolean => count > 1 && servers.all.filter((to) => servers.reaches(server, to)).length < 2;
      this.#add(`Server ${server.name} does not respond`, () => criticalIf(!server.alive || isAlone()));
      this.#add(
        `Server ${server.name} has no leader`,
        () => (server.alive ? criticalIf(isAlone()) : "unknown"),
        server,
      );
    }
  }

  #add(name: string, truth: () => Truth, server?: SimulatedServer): void {
    const sender = (): unknown => (server ? server.process : this.site.servers.leader?.driver?.term());
    const broken = (rule: string, text: string): void => this.site.story.broken(rule, `${name}: ${text}`);
    this.#subjects.push({ name, truth, sender, model: new ProblemModel(server !== undefined, broken) });
  }

  async play(): Promise<void> {
    const { site } = this;
    inBackground(this.#watch());
    await site.start();
    await insist(site, "PUT", "/v1/alerts", { Webhook: "https://ntfy.example.com/topic" });
    await insist(site, "PUT", "/v1/jobs", serviceJob("web", 10));
    await site.until(() => [...site.view.scan("deployments")].some(({ Status }) => Status === "successful"), Infinity);
    this.#isSetUp = true;
    await Promise.all(Object.keys(ALERT_FAULTS).map((name) => this.#repeat(name, site.world.randomFor(name))));
    site.story.tell("the faults have ended");
    await site.sleep(QUIET_MS);
  }

  /** A seed has only some of the faults, because one can hide the effects of another. */
  async #repeat(name: string, random: Random): Promise<void> {
    const { site } = this;
    const leftMs = (): number => Math.max(0, FAULTS_END_MS - site.world.nowMs);
    // Shorter and longer than each time in the manual.
    const spanMs = (): number =>
      Math.min(leftMs(), oneOf(random, 20, 60, 100, 200, 300) * (500 + 1000 * random.next()));
    const lasts = (text: string): Promise<void> => {
      const durationMs = spanMs();
      site.story.tell(`${text}, ${(durationMs / 1000).toFixed(0)} s`);
      return site.sleep(durationMs);
    };
    if (chance(random, 0.45)) return;
    for (await site.sleep(spanMs()); leftMs() > 0; await site.sleep(spanMs()))
      await must(ALERT_FAULTS[name], `no fault ${name}`)(this, random, lasts);
  }

  async #watch(): Promise<never> {
    for (let second = 1; ; second++) {
      await this.site.sleep(1000);
      for (const { truth, sender, model } of this.#subjects)
        model.pass(truth(), sender(), this.receiver.mode === "works");
      if (second % LIST_EVERY_SECONDS === 0) inBackground(this.#checkList());
    }
  }

  async #checkList(): Promise<void> {
    const { servers } = this.site;
    const problems = await servers.programOf(servers.leader)?.parts?.context.problems?.ownList();
    for (const { Summary, SinceMs } of problems ?? [])
      this.#subjectOf(Summary)?.model.onListed(Math.round((SinceMs - EPOCH_MS) / 1000));
  }

  #onAlert(summary: string, alert: Alert): void {
    const { story } = this.site;
    const { label, isOnAndOff, sinceSeconds, toSeconds = "now" } = alert;
    story.tell(`  ${label}: ${summary} (${isOnAndOff ? "on and off " : ""}from ${sinceSeconds} to ${toSeconds})`);
    const subject = this.#subjectOf(summary);
    if (subject) subject.model.onAlert(alert, subject.truth(), subject.sender());
    else story.broken("only a real problem is sent", summary);
    this.atNextAlert?.();
    this.atNextAlert = undefined;
  }

  #subjectOf(summary: string): Subject | undefined {
    return this.#subjects.find(({ name }) => summary.startsWith(name));
  }
}

// Brings the cluster to what a Compose file says. Each step first looks at what is, so a run can end anywhere, and the
// next one goes on from there.
import type { NamedGroup, OneShot, ProjectJob, Translation } from "@steppe/compose";
import { must } from "@steppe/shared";

import { errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { purgeProjectJob } from "../../objects/project-removal.js";
import { reportUrls } from "../https/domains.js";
import { preserved } from "../jobs/job-run.js";
import {
  groupsDuring,
  type MainJob,
  planOf,
  readRunning,
  startsCopies,
  successorOf,
  withSharedVolumes,
} from "./main-job.js";
import { awaitEarlierRun, followRun, keepFromCollection, lastRunOf, nextAttempt } from "./one-shots.js";
import { checkOwnership } from "./ownership.js";
import { printPorts } from "./ports.js";
import type { ProjectLock } from "./project-lock.js";
import { jobsOf, type Project } from "./project.js";
import { Rollout } from "./rollout.js";
import { checkDroppedVolumes, createStorage, findNode, readableNodes } from "./storage.js";
import { deleteUnusedValues, storeValues } from "./values.js";

/** The items of the servers' list of warnings, without its heading. */
export const splitWarnings = (text: string): string[] => text.split("\n* ").slice(1);

export class Release {
  readonly #invocation: Invocation;
  readonly #warnings = new Set<string>();

  constructor(
    private readonly project: Project,
    private readonly lock: ProjectLock,
  ) {
    this.#invocation = project.invocation;
  }

  /** Resolves with the exit code. */
  async run(): Promise<number> {
    const { project, lock } = this;
    const invocation = this.#invocation;
    // The run before may have ended only now.
    await project.read();
    const draft = project.translate();
    const removed = await checkOwnership(project, draft);
    const nodes = await readableNodes(invocation.api);
    await findNode(project, draft.storage, nodes);
    for (const warning of await checkDroppedVolumes(project, draft)) invocation.note(warning);
    await this.#checkJobs(draft);
    if (project.state.key === undefined) {
      project.state = { ...project.state, key: project.newKey };
      await lock.save(project.state);
    }
    await createStorage(project, draft.storage, nodes, lock);
    const translation = project.translate();
    const code = await this.#runJobs(translation);
    for (const job of code === 0 ? removed : []) {
      lock.assertHeld();
      await purgeProjectJob(invocation, job);
      invocation.out.line(`Removed the job "${job.ID}", which the file no longer has`);
    }
    for (const { job } of jobsOf(translation)) {
      lock.assertHeld();
      await deleteUnusedValues(invocation, job.ID, project.namespace);
    }
    if (code !== 0 || !translation.main || invocation.flags.switch("detach")) return code;
    await printPorts(invocation, translation.main.job);
    await reportUrls(invocation, translation.main.job);
    return 0;
  }

  /** A migration must not run for a release that the servers will refuse. */
  async #checkJobs(draft: Translation): Promise<void> {
    const wanted = this.#invocation.flags.number("check-index");
    for (const { job } of jobsOf(draft)) {
      const { JobModifyIndex: index } = await planOf(this.#invocation, job);
      if (wanted !== undefined && job === draft.main?.job && index !== wanted)
        throw errors.invalid({
          reason: `the job "${job.ID}" has the modify index ${index}, not ${wanted}: nothing was changed`,
        });
    }
  }

  async #runJobs(translation: Translation): Promise<number> {
    const { main, oneShots } = translation;
    const detaches = this.#invocation.flags.switch("detach");
    const later = oneShots.filter(({ isBeforeRelease }) => !isBeforeRelease);
    for (const oneShot of oneShots) await awaitEarlierRun(this.#invocation, oneShot);
    const steps = [
      () => this.#shareVolumes(translation),
      ...oneShots.filter((each) => !later.includes(each)).map((each) => () => this.#runOnce(each, main, true)),
      () =>
        main ? this.#deploy(main, main.job.TaskGroups, !detaches || later.some(({ needs }) => needs.length > 0)) : 0,
      ...later.map((each) => () => this.#runOnce(each, undefined, !detaches || each !== later.at(-1))),
    ];
    for (const step of steps) {
      const code = await step();
      if (code !== 0) return code;
    }
    return 0;
  }

  async #shareVolumes(translation: Translation): Promise<number> {
    const { main, name } = translation;
    const groups = withSharedVolumes(jobsOf(translation), (await readRunning(this.#invocation, name)).stable);
    if (!main || !groups) return 0;
    this.#announce("A volume gets another writer, so the service that has it is restarted first");
    return this.#deploy(main, groups, true);
  }

  /** `main` is given if the services that it needs have yet to be released. */
  async #runOnce(oneShot: OneShot, main: ProjectJob | undefined, waits: boolean): Promise<number> {
    const invocation = this.#invocation;
    const last = await lastRunOf(invocation, oneShot);
    if (last.status === "due") {
      const code = main ? await this.#releaseNeeds(oneShot, main) : 0;
      if (code !== 0) return code;
      await this.#register(oneShot, nextAttempt(oneShot, last), last.job?.JobModifyIndex ?? 0);
    }
    await keepFromCollection(invocation, oneShot.job.ID);
    this.#announce(
      last.status === "complete"
        ? `${oneShot.service} is unchanged, and has run`
        : `Running ${oneShot.service} as job "${oneShot.job.ID}"`,
    );
    return last.status === "complete" || !waits ? 0 : followRun(invocation, oneShot);
  }

  async #releaseNeeds({ needs, service }: OneShot, main: ProjectJob): Promise<number> {
    if (needs.length === 0) return 0;
    const { current, stable } = await readRunning(this.#invocation, main.job.ID);
    const groups = groupsDuring(main.job, needs, stable);
    if (current && current === stable) {
      const plan = await planOf(this.#invocation, { ...main.job, TaskGroups: groups });
      if (!needs.some((name) => startsCopies(plan, name))) return 0;
    }
    this.#announce(`Starting what ${service} needs: ${needs.join(", ")}`);
    return this.#deploy(main, groups, true);
  }

  async #deploy(main: ProjectJob, TaskGroups: NamedGroup[], waits: boolean): Promise<number> {
    const invocation = this.#invocation;
    const { ID } = main.job;
    const { current, stable } = await readRunning(invocation, ID);
    const { job, notes } = await successorOf(invocation, { ...main.job, TaskGroups }, current);
    for (const note of notes) invocation.note(`Warning: ${note}`);
    await this.#register(main, job, current?.JobModifyIndex ?? 0);
    const registered = must((await readRunning(invocation, ID)).current, "a job that was just registered exists");
    this.#announce(
      registered.Version === current?.Version
        ? `Job "${ID}" is unchanged`
        : `Releasing version ${registered.Version} of job "${ID}"`,
    );
    return waits ? new Rollout(invocation, registered, stable).follow() : 0;
  }

  /** The file is not submitted with the job, because it may hold passwords. */
  async #register(source: ProjectJob, Job: MainJob, JobModifyIndex: number): Promise<void> {
    const { api, flags } = this.#invocation;
    this.lock.assertHeld();
    await storeValues(this.#invocation, source);
    this.lock.assertHeld();
    const EvalPriority = flags.number("eval-priority") ?? 0;
    const body = { Job, EnforceIndex: true, JobModifyIndex, EvalPriority, ...preserved(flags) };
    const { Warnings } = await api.request("registerJob", { body });
    // The progress shows what waits.
    for (const warning of splitWarnings(Warnings).filter((text) => !text.startsWith("waits ")))
      if (!this.#warnings.has(warning)) {
        this.#warnings.add(warning);
        this.#invocation.note(`Warning: ${warning}`);
      }
  }

  #announce(text: string): void {
    this.#invocation.out.line(`==> ${nowText()}: ${text}`);
  }
}

// The release of a Compose file.
import { NO_NODE, passwordVerdict, type Wanted } from "@steppe/compose";

import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { awaitOldCopies } from "../../waiting/old-copies.js";
import { EXIT, report } from "../../waiting/verdict.js";
import { reportUrls } from "../https/domains.js";
import { chooseImages } from "./images.js";
import { Observer } from "./observer.js";
import { printPorts } from "./ports.js";
import type { Project } from "./project.js";
import type { Run } from "./run.js";
import { Steps, type StorageStep } from "./steps.js";
import { createVolume, findNode, mentionMissingBackups, setBackupMethods } from "./storage.js";

export class Release {
  readonly #invocation: Invocation;
  /** Undefined while the project's volumes may have changed since the file was translated. */
  #wanted: Wanted | undefined;

  constructor(
    private readonly project: Project,
    private readonly run: Run,
  ) {
    this.#invocation = project.invocation;
  }

  /** Resolves with the exit code. */
  async perform(): Promise<number> {
    const { project, run } = this;
    const invocation = this.#invocation;
    // The run before may have ended only now.
    await readThroughOutage(invocation, () => project.read());
    const observer = await readThroughOutage(invocation, () => Observer.begin(project));
    await run.stops.during((signal) => chooseImages(project, { pulls: true, signal }));
    const code = await new Steps(invocation, run, {
      look: async () => {
        const wanted = (this.#wanted ??= await this.#translateAgain(observer));
        return { wanted, observed: await observer.observe(wanted.translation) };
      },
      prepare: (step, wanted) => this.#prepare(step, wanted, observer),
    }).takeAll();
    const translation = project.translate();
    await readThroughOutage(invocation, () => setBackupMethods(project, translation.storage));
    const { main } = translation;
    if (!main || invocation.flags.switch("detach")) return code;
    const { lines, isFailure } = passwordVerdict(
      translation,
      await observer.doubtfulPasswords(translation),
      code !== 0,
    );
    for (const line of lines) invocation.note(line);
    if (code !== 0 || isFailure) return code || EXIT.failed;
    await mentionMissingBackups(project, translation.storage);
    await readThroughOutage(invocation, () => printPorts(invocation, main.job));
    await reportUrls(invocation, main.job);
    return report(invocation, await awaitOldCopies(invocation, { ID: main.job.ID, Namespace: project.namespace }));
  }

  async #translateAgain({ nodes }: Observer): Promise<Wanted> {
    const { project } = this;
    await project.readVolumes();
    if (project.nodeID === NO_NODE) await findNode(project, project.translate().storage, nodes);
    return project.wanted();
  }

  async #prepare(step: StorageStep, { translation }: Wanted, { nodes }: Observer): Promise<void> {
    const { project } = this;
    const invocation = this.#invocation;
    switch (step.kind) {
      case "saveState":
        await this.run.lock.save(step.state);
        project.state = step.state;
        return;
      case "createVolume":
        this.#wanted = undefined;
        project.nodeID = await createVolume(project, step.name, translation.storage, nodes);
        return invocation.out.line(`Created the empty volume ${step.name}`);
    }
  }
}

import type { Change, StateStore } from "@steppe/state";
import { shownNodeStatus } from "@steppe/structs";

import type { SimulatedAuthority } from "../cluster/authority.js";
import type { Model } from "../model/model.js";
import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { ApplicationObserver, Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import type { Story } from "../story/story.js";
import { changedAddress, missingNetwork } from "./cluster-network.js";
import type { CommittedState } from "./committed-state.js";
import { DisruptionPromises } from "./disruptions.js";
import { wastedCertificate } from "./https.js";
import { launchProblem } from "./launches.js";
import { PlacementPromises } from "./placements.js";
import { PromptWork } from "./prompt-work.js";
import { RequestPromises } from "./requests.js";
import { RunPromises } from "./runs.js";

/** Checks the manual's promises at every committed entry, and at every start and stop of an application. */
export class Promises implements ApplicationObserver {
  readonly disruptions: DisruptionPromises;
  readonly placements: PlacementPromises;
  readonly requests: RequestPromises;
  readonly #promptWork: PromptWork;
  readonly #runs: RunPromises;
  readonly #state: CommittedState;
  readonly #nodes: Nodes;
  readonly #story: Story;
  readonly #authority: SimulatedAuthority;

  constructor(state: CommittedState, nodes: Nodes, story: Story, authority: SimulatedAuthority, model: Model) {
    this.#authority = authority;
    this.#state = state;
    this.#nodes = nodes;
    this.#story = story;
    this.disruptions = new DisruptionPromises(state, nodes, story);
    this.placements = new PlacementPromises(state, story);
    this.requests = new RequestPromises(model, state, nodes);
    this.#promptWork = new PromptWork(state);
    this.#runs = new RunPromises(state, story);
  }

  /** `changes` is undefined if the whole state was replaced. */
  onCommit(store: StateStore, changes: readonly Change[] | undefined): void {
    this.disruptions.sample();
    const before = this.#state.view;
    this.#state.view = store.snapshotView();
    for (const promises of [this.disruptions, this.placements, this.#runs])
      if (changes) promises.onCommit(changes);
      else promises.onRestore();
    if (!changes) this.#authority.forgetCounts();
    for (const change of changes ?? []) {
      this.#tell(change);
      this.#report(changedAddress(change) ?? wastedCertificate(change, this.#authority));
      this.#report(this.requests.onChange(change, before));
    }
  }

  onLaunch(application: Application, machine: Machine): void {
    const problem = launchProblem(application, machine, this.#nodes) ?? missingNetwork(application, machine);
    if (problem) this.#story.broken(problem.rule, problem.text, application.jobID);
    this.#report(this.requests.onLaunch(application, machine));
  }

  onTick(): void {
    this.#report(this.#promptWork.overdue());
    for (const problem of this.requests.onTick()) this.#report(problem);
  }

  onTerminate(application: Application, machine: Machine): void {
    if (application.task === MAIN_TASK) this.disruptions.onTerminate(application, machine);
  }

  beforeChange(): void {
    this.disruptions.sample();
  }

  #report(problem: Problem | undefined): void {
    if (problem) this.#story.broken(problem.rule, problem.text, problem.job);
  }

  #tell(change: Change): void {
    if (change.table === "nodes" && change.before && change.after) {
      const status = shownNodeStatus(change.after);
      if (status !== shownNodeStatus(change.before)) this.#story.tell(`  node ${change.after.Name} is ${status}`);
    }
    if (change.table === "deployments" && change.after && change.before?.Status !== change.after.Status) {
      const { JobID, JobVersion, StatusDescription } = change.after;
      this.#story.tell(`  ${JobID}, version ${JobVersion}: ${StatusDescription}`, JobID);
    }
  }
}

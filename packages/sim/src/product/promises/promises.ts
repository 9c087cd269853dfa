import type { Change, StateStore } from "@steppe/state";
import { shownNodeStatus } from "@steppe/structs";

import type { SimulatedAuthority } from "../cluster/authority.js";
import type { Model } from "../model/model.js";
import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { ApplicationObserver, Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import type { Story } from "../story/story.js";
import { ChildPromises, wrongStart, wrongStop } from "./children.js";
import { ClientStopPromises } from "./client-stops.js";
import { changedAddress, missingNetwork, StandbyPromises } from "./cluster-network.js";
import { wrongDeletion } from "./collection.js";
import type { CommittedState } from "./committed-state.js";
import { DeparturePromises } from "./departures.js";
import { DeploymentPromises, missedRevert, wrongScaling, wrongUpdate } from "./deployments.js";
import { DisruptionPromises } from "./disruptions.js";
import { type Entry, KnownRows } from "./entry.js";
import { wastedCertificate } from "./https.js";
import { missingImage, stopWithoutImage } from "./images.js";
import { earlyReplacement, launchProblem } from "./launches.js";
import { wrongNode } from "./node-choice.js";
import { PlacementPromises } from "./placements.js";
import { PromptWork } from "./prompt-work.js";
import { RequestPromises } from "./requests.js";
import { RetryPromises, wrongRestart } from "./retries.js";
import { RunPromises } from "./runs.js";

interface PromiseParts {
  readonly state: CommittedState;
  readonly nodes: Nodes;
  readonly story: Story;
  readonly authority: SimulatedAuthority;
  readonly model: Model;
  readonly hasFastCollector: boolean;
}

/** Checks the manual's promises at every committed entry, and at every start and stop of an application. */
export class Promises implements ApplicationObserver {
  readonly disruptions: DisruptionPromises;
  readonly children = new ChildPromises();
  readonly requests: RequestPromises;
  readonly #placements: PlacementPromises;
  readonly #departures: DeparturePromises;
  readonly #clientStops: ClientStopPromises;
  readonly #deployments = new DeploymentPromises();
  readonly #retries = new RetryPromises();
  readonly #standbys = new StandbyPromises();
  readonly #known: KnownRows;
  readonly #promptWork: PromptWork;
  readonly #runs: RunPromises;
  readonly #state: CommittedState;
  readonly #nodes: Nodes;
  readonly #story: Story;
  readonly #authority: SimulatedAuthority;
  readonly #model: Model;
  readonly #hasFastCollector: boolean;

  constructor({ state, nodes, story, authority, model, hasFastCollector }: PromiseParts) {
    this.#model = model;
    this.#hasFastCollector = hasFastCollector;
    this.#known = new KnownRows(state);
    this.#authority = authority;
    this.#state = state;
    this.#nodes = nodes;
    this.#story = story;
    this.disruptions = new DisruptionPromises(state, nodes, story);
    this.#departures = new DeparturePromises(this.disruptions);
    this.#clientStops = new ClientStopPromises(model, state, nodes);
    this.#placements = new PlacementPromises(state, nodes, story);
    this.requests = new RequestPromises(model, state, nodes);
    this.#promptWork = new PromptWork(state);
    this.#runs = new RunPromises(state, story);
  }

  /** `changes` is undefined if the whole state was replaced. */
  onCommit(store: StateStore, changes: readonly Change[] | undefined): void {
    this.disruptions.sample();
    const before = this.#state.view;
    this.#state.view = store.snapshotView();
    for (const promises of [this.#known, this.disruptions, this.#placements, this.#runs])
      if (changes) promises.onCommit(changes);
      else promises.onRestore();
    if (!changes) return this.#authority.forgetCounts();
    const [state, known, model, nodes] = [this.#state, this.#known, this.#model, this.#nodes];
    const entry: Entry = { changes, before, view: state.view, state, known, model, nodes };
    this.#report(wrongScaling(entry));
    for (const change of changes) {
      this.#tell(change);
      this.#report(this.#judge(entry, change) ?? wrongDeletion(entry, change, this.#hasFastCollector));
      this.#report(changedAddress(change) ?? wastedCertificate(change, this.#authority) ?? missingImage(entry, change));
      this.#report(this.requests.onChange(change, before));
    }
  }

  onLaunch(application: Application, machine: Machine): void {
    const problem = launchProblem(application, machine, this.#nodes) ?? missingNetwork(application, machine);
    if (problem) this.#story.broken(problem.rule, problem.text, application.jobID);
    const alloc = this.#nodes.agentOn(machine)?.allocations.get(application.allocationId)?.allocation;
    if (alloc) this.#report(wrongRestart(application, machine, alloc));
    if (alloc) this.#report(earlyReplacement(alloc, this.#nodes, this.#model, this.#state));
    if (alloc) this.#report(this.#clientStops.onLaunch(application, machine, alloc));
    this.#report(this.requests.onLaunch(application, machine));
  }

  onTick(): void {
    this.#report(this.#promptWork.overdue());
    this.#report(this.#clientStops.overdue());
    const isPrompt = this.#known.isPrompt && !this.#model.hasHappened("restore", "", 0);
    this.#report(this.#standbys.overdue(this.#state, this.#nodes, isPrompt));
    for (const problem of this.requests.onTick()) this.#report(problem);
  }

  onTerminate(application: Application, machine: Machine): void {
    if (application.task === MAIN_TASK && !this.#clientStops.mayStop(application, machine))
      this.disruptions.onTerminate(application, machine);
  }

  beforeChange(): void {
    this.disruptions.sample();
  }

  #judge(entry: Entry, change: Change): Problem | undefined {
    if (change.table === "jobs" && change.after && !change.before) return this.children.onNewJob(entry, change.after);
    if (change.table === "jobs" && change.before?.Stop === false && change.after?.Stop !== false)
      return wrongStop(entry, change.before);
    if (change.table === "nodes") return this.#departures.onNode(entry, change);
    if (change.table === "deployments") return this.#deployments.onDeployment(entry, change);
    if (change.table !== "allocations") return undefined;
    const placed = change.before ? undefined : change.after;
    return (
      (placed && (wrongNode(entry, placed) ?? wrongStart(entry, placed))) ??
      this.#retries.onAllocation(entry, change) ??
      this.#departures.onAllocation(entry, change) ??
      wrongUpdate(entry, change) ??
      stopWithoutImage(entry, change) ??
      missedRevert(entry, change)
    );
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

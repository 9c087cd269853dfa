import { requiredLogVersion } from "@steppe/peers";
import { canPullAhead, planRebalance } from "@steppe/scheduler";
import { EventLoopSlices } from "@steppe/shared";
import { deploymentOf, jobKeyOf, lacksPromotion, type ReadView } from "@steppe/state";
import {
  type Allocation,
  DeploymentStatus,
  findGroup,
  type Job,
  JOB_FEATURES_LOG_VERSION,
  type Node,
  nodeReady,
  runsContainers,
  type Task,
  terminalStatus,
} from "@steppe/structs";

import type { Move, TargetImages } from "../allocations/target-images.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/** Few enough that a plan is complete also among many thousand nodes. */
const PLAN_SIZE_MAX = 100;
/** The search pauses after this many failed pulls, and when it has tried all nodes. */
const FAILURES_PER_PAUSE = 10;
const PAUSE_MS = 30_000;
/** After so many nodes, the scheduler's reason is taken to hold for all, as a quota does. */
const REFUSALS_MAX = 3;
/** A shorter pull is not worth an entry in the log. */
const SLOW_PULL_MS = 5_000;
/** A registry that is down takes a while to fail again, and the reason is not to alternate meanwhile. */
const SLOW_RETRY_MS = 60_000;

const PULLING = "its new node is pulling the images";
const NO_ROOM = "no other node can take it now";

/** Either the copy may stop, for a replacement on `nodeID` or else on any node, or it waits. A reason can be empty. */
export type Departure = { readonly nodeID: string } | { readonly waitsFor: string };
const ANYWHERE: Departure = { nodeID: "" };

/** The search for one copy's next node. */
interface Search {
  /** The version that the replacement gets. */
  readonly job: Job;
  readonly tasks: readonly Task[];
  /** The nodes that have failed to pull, or on which the scheduler has not placed the replacement. */
  readonly tried: Set<string>;
  refusals: number;
  /** Why the last attempt has failed. */
  failure: string;
  /** A node has had room. From then on the copy waits, even if none has any more: that may last only for a moment. */
  hasHadTarget: boolean;
  step:
    | { readonly is: "planning" | "withoutRoom" }
    | { readonly is: "pulling"; readonly move: Move; readonly sinceMs: number }
    | { readonly is: "marked" }
    | { readonly is: "paused"; readonly untilMs: number };
}

/**
 * Finds a node that has room and the images for a group's last serving copy, before a drain stops that copy. The
 * drainer polls, and so advances each search. A key is the ID of an allocation that needs its next candidate.
 *
 * The searches are only in memory: the next leader begins again, and a node that has an image confirms that at once.
 */
export class DrainTargets implements Reconciler {
  readonly name = "drain-targets";
  readonly pace: Pace = { batchSize: PLAN_SIZE_MAX };
  readonly #context: LeaderContext;
  readonly #images: TargetImages;
  /** By the ID of the allocation. */
  readonly #searches = new Map<string, Search>();
  #queue: LoopQueue | undefined;

  constructor(context: LeaderContext, images: TargetImages) {
    this.#context = context;
    this.#images = images;
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
  }

  stop(): void {
    this.#searches.clear();
  }

  /** The first call for a copy begins its search. */
  departureOf(alloc: Allocation): Departure {
    const { state, clock } = this.#context;
    const job = versionOfReplacement(state, alloc);
    const tasks = findGroup(job, alloc.TaskGroup)?.Tasks.filter(({ Driver }) => runsContainers(Driver)) ?? [];
    // An older server does not know `MoveTo`.
    if (tasks.length === 0 || requiredLogVersion(state) < JOB_FEATURES_LOG_VERSION) return ANYWHERE;
    const known = this.#searches.get(alloc.ID);
    const search = known?.job.Version === job.Version ? known : this.#begin(alloc, job, tasks, known);
    const { step } = search;
    if (step.is === "withoutRoom") return ANYWHERE;
    if (step.is === "pulling") return this.#followPull(alloc.ID, search, step);
    // The drainer has taken the mark back, because the scheduler has not placed the replacement on its target.
    if (step.is === "marked") search.refusals++;
    if (step.is === "marked" || (step.is === "paused" && clock.monotonicMs() >= step.untilMs))
      this.#replan(alloc.ID, search);
    return { waitsFor: search.failure };
  }

  /** Ends the searches that a run of the drainer has not polled, except those whose move has begun. */
  keepOnly(polled: ReadonlySet<string>): void {
    for (const [id, search] of this.#searches) {
      if (polled.has(id)) continue;
      const alloc = this.#context.state.get("allocations", id);
      this.#images.end(this.name, id);
      if (alloc?.DesiredTransition?.Migrate && !terminalStatus(alloc)) search.step = { is: "marked" };
      else this.#searches.delete(id);
    }
  }

  /** Plans the copies together, so that they do not all count on the same room. */
  async reconcile(keys: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock, random } = this.#context;
    const jobs = new Map<string, Job>();
    const batch = new Map<string, Search>();
    for (const id of keys) {
      const [alloc, search] = [state.get("allocations", id), this.#searches.get(id)];
      if (!alloc || search?.step.is !== "planning") continue;
      if (!jobs.has(jobKeyOf(alloc))) jobs.set(jobKeyOf(alloc), search.job);
      // A plan has one version of each job.
      if (jobs.get(jobKeyOf(alloc))?.Version === search.job.Version) batch.set(id, search);
      else run.enqueue(id);
    }
    const accepts = ({ ID }: Allocation, node: Node): boolean => isCandidate(batch.get(ID), node);
    const planning = planRebalance(state.snapshotView(), jobs.values(), random, new Set(batch.keys()), accepts);
    const { Moves } = await new EventLoopSlices(clock).run(planning);
    const targets = new Map(Moves.map(({ AllocID, NodeID }) => [AllocID, NodeID]));
    for (const [id, search] of batch) if (this.#searches.get(id) === search) this.#try(id, search, targets.get(id));
  }

  /** The mark of an earlier leader shows that its search has had a target. */
  #begin({ ID: id, DesiredTransition: marks }: Allocation, job: Job, tasks: readonly Task[], earlier?: Search): Search {
    const shown = marks?.DrainWait ?? "";
    const hasHadTarget = shown !== "" || earlier?.hasHadTarget === true;
    const search: Search = {
      job,
      tasks,
      tried: new Set(),
      refusals: 0,
      failure: shown,
      hasHadTarget,
      step: { is: "planning" },
    };
    this.#searches.set(id, search);
    this.#replan(id, search);
    return search;
  }

  #replan(id: string, search: Search): void {
    this.#images.end(this.name, id);
    search.step = { is: "planning" };
    this.#queue?.enqueue(id);
  }

  #try(id: string, search: Search, nodeID: string | undefined): void {
    const nowMs = this.#context.clock.monotonicMs();
    if (nodeID !== undefined) {
      search.tried.add(nodeID);
      search.hasHadTarget = true;
      if (search.failure === NO_ROOM) search.failure = "";
      const move = this.#images.begin(this.name, { allocID: id, job: search.job, nodeID });
      search.step = { is: "pulling", move, sinceMs: nowMs };
    } else if (!search.hasHadTarget) {
      search.step = { is: "withoutRoom" };
    } else {
      if (search.failure === "" || search.failure === PULLING) search.failure = NO_ROOM;
      search.tried.clear();
      search.refusals = 0;
      search.step = { is: "paused", untilMs: nowMs + PAUSE_MS };
    }
  }

  #followPull(id: string, search: Search, { move, sinceMs }: { move: Move; sinceMs: number }): Departure {
    const { state, clock } = this.#context;
    const { nodeID, readiness } = move;
    const node = state.get("nodes", nodeID);
    if (!node || !nodeReady(node)) {
      search.tried.delete(nodeID);
      this.#replan(id, search);
    } else if (readiness === "ready") {
      return { nodeID };
    } else if (readiness === "pulling") {
      const isSlow = clock.monotonicMs() - sinceMs >= (search.failure ? SLOW_RETRY_MS : SLOW_PULL_MS);
      if (isSlow) return { waitsFor: PULLING };
    } else {
      search.failure = readiness.failure;
      if (search.tried.size % FAILURES_PER_PAUSE > 0) this.#replan(id, search);
      else search.step = { is: "paused", untilMs: clock.monotonicMs() + PAUSE_MS };
    }
    return { waitsFor: search.failure };
  }
}

/** A node that is too old to pull ahead cannot show that it has the images. */
const isCandidate = (search: Search | undefined, node: Node): boolean =>
  search !== undefined &&
  search.refusals < REFUSALS_MAX &&
  !search.tried.has(node.ID) &&
  search.tasks.every((task) => canPullAhead(node, task));

/** A copy of an earlier version moves in that version, unless a rolling update is about to replace it anyway. */
function versionOfReplacement(view: ReadView, alloc: Allocation): Job {
  const job = view.get("jobs", jobKeyOf(alloc));
  if (!job || !findGroup(job, alloc.TaskGroup)) return alloc.Job;
  if (job.Version === alloc.Job.Version) return job;
  const deployment = deploymentOf(view, job);
  const group = deployment?.TaskGroups?.[alloc.TaskGroup];
  return deployment?.Status === DeploymentStatus.running && group && !lacksPromotion(group) ? job : alloc.Job;
}

import { canPullAhead, canRunOn } from "@steppe/scheduler";
import { callNode, type ServerContext } from "@steppe/server-context";
import { pause, Redactor } from "@steppe/shared";
import type { Change } from "@steppe/state";
import {
  type Allocation,
  ARCHIVE_PULL_FEATURE,
  findGroup,
  hasNodeFeature,
  IMAGE_PULL_PATH,
  type ImagePull,
  type Job,
  JobType,
  type Node,
  type NodeImage,
  runsContainers,
  type Task,
  terminalStatus,
} from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { archivePullOf, mayServeOwnArchive, mayUseOthersArchive } from "./image-archives.js";
import {
  CALL_TIMEOUT_MS,
  ignoresSoftFail,
  imagePullOf,
  isRefreshedAtStart,
  type LoginSource,
  POLL_MS,
  pullFailureOf,
  pullLimitMs,
  resolveOn,
  SILENCE_MS_MAX,
  type TaskScope,
  usesArchive,
  type WantedImage,
} from "./image-pulls.js";
import { previewOf, UNKNOWN_IN_PREVIEW } from "./task-previews.js";

/** How many nodes pull at once. */
const NODES_MAX = 8;
const MOVES_PER_NODE_MAX = 32;
const FAILURE_LENGTH_MAX = 500;

export type PullContext = LeaderContext & LoginSource & Pick<ServerContext, "nodeAgents">;

/** Whether a planned move can begin. */
export type Readiness = "ready" | "pulling" | { readonly failure: string };

/** The moves of a drain or a release are not in the state while they pull, so `observe` must not end them. */
const ownedKey = (owner: string, allocID: string): string => `${owner}/${allocID}`;

/** Resolves with why the node lacks the image, if it does. */
type Pull = (wanted: WantedImage) => Promise<string | undefined>;

export interface Move {
  readonly allocID: string;
  /** The version that the replacement gets. */
  readonly job: Job;
  /** The name of the group in that version, if it may differ from the allocation's. */
  readonly group?: string;
  readonly nodeID: string;
  /** See `AwaitedPull`. */
  readonly isSpare?: boolean;
  readiness: Readiness;
}

/**
 * Has the target of a planned move pull the images, while the allocation still runs. A key is the ID of a target.
 *
 * A pull in the request that plans the moves was rejected, because it can outlast any HTTP timeout. The outcomes are
 * only in memory: the next leader asks again, and a node that has an image confirms that at once.
 */
export class TargetImages implements Reconciler {
  readonly name = "target-images";
  readonly pace: Pace = { concurrency: NODES_MAX };
  readonly #context: PullContext;
  /** By the ID of the allocation for a rebalance, and otherwise by `ownedKey`. */
  readonly #moves = new Map<string, Move>();
  #queue: LoopQueue | undefined;

  constructor(context: PullContext) {
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
  }

  stop(): void {
    this.#moves.clear();
  }

  /** Forgets the moves that are over, so that another attempt pulls again. */
  observe(changes: readonly Change[]): void {
    if (this.#moves.size === 0) return;
    for (const change of changes) {
      if (change.table !== "allocations") continue;
      const target = change.after && !terminalStatus(change.after) && change.after.DesiredTransition?.MoveTo;
      if (target !== this.#moves.get(change.key)?.nodeID) this.#moves.delete(change.key);
    }
  }

  /** The first call for a move begins its pulls. The caller polls. */
  readinessOf(alloc: Allocation, target: Node): Readiness {
    const known = this.#moves.get(alloc.ID);
    if (known) return known.readiness;
    const hasImages = findGroup(alloc.Job, alloc.TaskGroup)?.Tasks.some(({ Driver }) => runsContainers(Driver));
    // A node of 0.2.0 cannot pull ahead.
    if (!hasImages || !hasNodeFeature(target, "like_compose")) return "ready";
    return this.#begin(alloc.ID, { allocID: alloc.ID, job: alloc.Job, nodeID: target.ID }).readiness;
  }

  /** The caller polls the move's `readiness`, and ends it. It replaces the owner's earlier move of that copy. */
  begin(owner: string, planned: Omit<Move, "readiness">): Move {
    return this.#begin(ownedKey(owner, planned.allocID), planned);
  }

  end(owner: string, allocID: string): void {
    this.#moves.delete(ownedKey(owner, allocID));
  }

  #begin(key: string, planned: Omit<Move, "readiness">): Move {
    const move: Move = { ...planned, readiness: "pulling" };
    this.#moves.set(key, move);
    this.#queue?.enqueue(move.nodeID);
    return move;
  }

  /** A node's moves are prepared side by side, so that a slow pull does not delay a copy whose image is there. */
  async reconcile([nodeID = ""]: readonly string[], { signal }: LoopRun): Promise<void> {
    const running = new Map<Move, Promise<unknown>>();
    while (!signal.aborted) {
      const next = [...this.#moves]
        .filter(([, move]) => move.nodeID === nodeID && move.readiness === "pulling" && !running.has(move))
        .slice(0, MOVES_PER_NODE_MAX - running.size);
      if (next.length + running.size === 0) return;
      const pullOnce = this.#sharedPulls(nodeID, next, signal);
      for (const [, move] of next) {
        const prepared = this.#prepare(move, pullOnce, signal).then((readiness) => (move.readiness = readiness));
        running.set(
          move,
          prepared.finally(() => running.delete(move)),
        );
      }
      await Promise.race([pause(this.#context.clock, POLL_MS, signal), ...running.values()]);
    }
  }

  /** The moves that begin together share the pull of an image. A later one tries again, if that has failed. */
  #sharedPulls(nodeID: string, moves: readonly [key: string, move: Move][], signal: AbortSignal): Pull {
    const isWanted = (): boolean => !signal.aborted && moves.some(([key, move]) => this.#moves.get(key) === move);
    const pulls = new Map<string, ReturnType<Pull>>();
    return (wanted) => {
      const key = JSON.stringify(wanted);
      const pull =
        pulls.get(key) ?? this.#pull(nodeID, { ...wanted, Attempt: this.#context.random.uuid() }, isWanted, signal);
      pulls.set(key, pull);
      return pull;
    };
  }

  async #prepare(
    { allocID, job, group: name, nodeID, isSpare }: Move,
    pullOnce: Pull,
    signal: AbortSignal,
  ): Promise<Readiness> {
    const { state } = this.#context;
    const [alloc, node] = [state.get("allocations", allocID), state.get("nodes", nodeID)];
    const group = alloc && findGroup(job, name ?? alloc.TaskGroup);
    const target = job.Type === JobType.system ? "the node" : "the new node";
    // The caller of a rebalance chooses the target, and a pull sends it the namespace's login.
    if (!alloc || !node || !group || !canRunOn(state, { ...alloc, Job: job }, group, node))
      return { failure: `${target} does not suit its group` };
    for (const task of group.Tasks) {
      const redactor = new Redactor();
      const pull = await this.#findPull(alloc, node, { job, group, task }, redactor, signal);
      if (!pull || ignoresSoftFail(node, pull)) continue;
      const reason = canPullAhead(node, task)
        ? await pullAsTask(pull, pullOnce, isSpare)
        : `its agent is too old to pull it for ${task.Driver}`;
      if (reason === undefined) continue;
      return {
        failure: `${target} cannot get ${redactor.redact(`${pull.Image}: ${reason}`)}`.slice(0, FAILURE_LENGTH_MAX),
      };
    }
    return "ready";
  }

  /** Undefined if the task has no image, or only its start can get it. `redactor` gets the secrets in the result. */
  async #findPull(
    alloc: Allocation,
    node: Node,
    scope: TaskScope,
    redactor: Redactor,
    signal: AbortSignal,
  ): Promise<WantedImage | undefined> {
    const context = this.#context;
    const { task } = scope;
    if (!runsContainers(task.Driver) || mayUseOthersArchive(scope)) return undefined;
    const isArchived = usesArchive(task);
    if (isArchived && (!hasNodeFeature(node, ARCHIVE_PULL_FEATURE) || mayServeOwnArchive(scope))) return undefined;
    const pullOf = (own: Task, resolve?: (text: string) => string, unknown?: RegExp): WantedImage | undefined =>
      isArchived
        ? archivePullOf(context, { ...scope, task: own }, resolve, unknown)
        : imagePullOf(context, alloc.Namespace, own, resolve, unknown);
    const known = pullOf(task, (text) => resolveOn(node, scope, text));
    const preview = known ? undefined : await previewOf(context, alloc, node, scope, signal);
    if (!preview) return known;
    const { Config, Artifacts, Secrets } = preview;
    redactor.add(Secrets);
    return pullOf({ ...task, Config, Artifacts }, undefined, UNKNOWN_IN_PREVIEW);
  }

  /** Repeats the request until the pull has ended. Returns why the node lacks the image, if it does. */
  async #pull(
    nodeID: string,
    body: ImagePull,
    isWanted: () => boolean,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { state, clock } = this.#context;
    const beganMs = clock.monotonicMs();
    let heardMs = beganMs;
    for (; isWanted(); await pause(clock, POLL_MS, signal)) {
      const node = state.get("nodes", nodeID);
      const call = { url: IMAGE_PULL_PATH, body, timeoutMs: CALL_TIMEOUT_MS, signal };
      const response = node && (await callNode(this.#context, node, call).catch(() => undefined));
      if (response?.status === 200) {
        const outcome = JSON.parse(response.text) as Partial<NodeImage>;
        if (outcome.Status !== "pulling") return pullFailureOf(outcome);
        heardMs = clock.monotonicMs();
      }
      if (clock.monotonicMs() - heardMs >= SILENCE_MS_MAX) return "its agent does not respond";
      if (clock.monotonicMs() - beganMs >= pullLimitMs(body)) return "the pull takes too long";
    }
    return "the move was cancelled";
  }
}

/** After a failed pull of `latest`, the node's own image is enough. A second pull would only hang as long again. */
async function pullAsTask(wanted: WantedImage, pull: Pull, isSpare = false): ReturnType<Pull> {
  if (!isRefreshedAtStart(wanted)) return await pull(wanted);
  if (isSpare && (await pull({ ...wanted, Policy: "never" })) === undefined) return undefined;
  const reason = await pull({ ...wanted, Policy: "always" });
  return reason === undefined || (await pull({ ...wanted, Policy: "never" })) === undefined ? undefined : reason;
}

import type { Random } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  type AllocMetric,
  groupCSIUses,
  groupVolumeUses,
  isUnresponsiveNode,
  type Job,
  JobType,
  type Node,
  type TaskGroup,
} from "@steppe/structs";
import { isKnownToServe } from "../availability.js";
import type { CSIObstacle } from "../nodes/csi.js";
import type { GroupFeasibility } from "../nodes/feasibility.js";
import type { NodeSet } from "../nodes/node-set.js";
import { type Demand, type Grant, groupDemand } from "../nodes/resources.js";
import type { UsageMap } from "../nodes/usage.js";
import type { VolumeContention, VolumeUsage } from "../nodes/volumes.js";
import { IMAGE_WEIGHT, type ImageHistory, ImageNodes, imagesOf } from "./image-nodes.js";
import type { JobPlacements, PropertyCounter } from "./job-placements.js";
import { LowDiskRule } from "./low-disk.js";
import { countRejection, newMetric, type Rejection, type ScoredNode, topScores } from "./metrics.js";
import { type Eviction, findEviction } from "./preemption.js";
import { affinityScore, type Algorithm, antiAffinityScore, fitScore, groupAffinities } from "./scores.js";
import { SpreadScorer } from "./spread.js";

/** The state that all group placers of one evaluation share. */
export interface PlacementScope {
  readonly view: ReadView;
  readonly job: Job;
  readonly nodeSet: NodeSet;
  readonly usage: UsageMap;
  readonly volumes: VolumeUsage;
  readonly placements: JobPlacements;
  readonly imageHistory: ImageHistory;
  readonly random: Random;
  readonly algorithm: Algorithm;
  /** Whether lower-priority allocations can be preempted when no node has capacity. */
  readonly preempts: boolean;
}

export interface Choice {
  readonly node: Node;
  readonly grant: Grant;
  readonly metric: AllocMetric;
  /** The allocations to preempt. */
  readonly victims: readonly Allocation[];
}

/** The requirements of one allocation, in addition to those of its group. */
export interface PlacementRequest {
  /** Nodes on which the allocation failed before. */
  readonly penalized: ReadonlySet<string>;
  /** Chosen if the allocation fits on it. */
  readonly preferred?: Node | undefined;
  /** The index in the allocation's name. */
  readonly index: number;
  /** The allocations among which it is to spread, in place of all of its group. */
  readonly peers?: JobPlacements | undefined;
}

/** What the scores for spreads and anti-affinity count. */
interface Neighbors {
  readonly placements: JobPlacements;
  readonly spread: SpreadScorer;
}

/** A node on which the allocation fits. */
interface Candidate {
  readonly node: Node;
  readonly grant: Grant;
}

/** Undefined among them stands for the end of a time slice. */
type Candidates = Iterable<Candidate | undefined>;

/** How well a node suits an allocation. Higher is better in each part. */
export interface Assessment {
  readonly node: Node;
  readonly grant: Grant;
  readonly antiAffinity: number;
  /** The job's affinities and spreads. */
  readonly preference: number;
  /** How empty the node is, with the algorithm `spread`; 0 with `binpack`. */
  readonly load: number;
}

/** Batch jobs compare only two candidates, which is enough for a good fit. */
const BATCH_CANDIDATES = 2;
const EVICTIONS_PER_SLICE = 32;
/** With affinities or spreads, good nodes can be rare, so more candidates are compared. */
const WIDE_CANDIDATES = 100;
/** Up to this many nodes with a score of 0 or less do not count towards the candidate limit. */
const MAX_SKIPPED = 3;
/** How many nodes on which preemption would free enough capacity are compared. */
const EVICTION_CANDIDATES = 20;
const NO_VICTIMS: readonly Allocation[] = [];
/** How many nodes are looked at between two yields. */
const NODES_PER_SLICE = 128;

const DISTINCT_HOSTS_REJECTION: Rejection = { kind: "filtered", reason: "distinct_hosts" };

/**
 * Chooses nodes for the allocations of one group. Nodes are visited round robin from a random start in the set's
 * shuffled order, and only until there are enough candidates to choose from; a node that was found infeasible or
 * exhausted is taken out of the rotation until something on it is released. So a placement's cost does not depend on
 * the number of nodes.
 */
export class GroupPlacer {
  readonly feasibility: GroupFeasibility;
  readonly demand: Demand;
  readonly lowDisk: LowDiskRule;
  readonly images: ImageNodes;
  readonly #scope: PlacementScope;
  readonly #group: TaskGroup;
  readonly #limit: number;
  readonly #spread: SpreadScorer;
  readonly #affinities: ReturnType<typeof groupAffinities>;
  readonly #properties: { counter: PropertyCounter; allowed: number; rejection: Rejection }[];
  readonly #active: Int32Array;
  #activeCount: number;
  #cursor: number;
  #hasChosen = false;
  readonly #rejections = new Map<number, Rejection>();
  /** The reasons of rejections that the stop of an allocation on any node can end. */
  readonly #csiContentions = new Set<string>();

  constructor(scope: PlacementScope, group: TaskGroup, feasibility: GroupFeasibility) {
    this.#scope = scope;
    this.#group = group;
    this.feasibility = feasibility;
    this.demand = groupDemand(group);
    this.lowDisk = new LowDiskRule(scope, group);
    this.images = new ImageNodes(scope, group);
    this.#spread = new SpreadScorer(scope.job, group, scope.placements);
    this.#affinities = groupAffinities(scope.job, group);
    this.#properties = this.feasibility.distinctProperties.map(({ constraint, scope: reach }) => ({
      counter: scope.placements.countProperty(constraint.LTarget, reach === "group" ? group.Name : undefined),
      allowed: Math.max(Number.parseInt(constraint.RTarget || "1", 10) || 1, 1),
      rejection: { kind: "filtered", reason: `distinct_property: ${constraint.LTarget}` },
    }));
    const count = scope.nodeSet.nodes.length;
    this.#limit = candidateLimit(scope.job, count, this.#affinities.length > 0 || this.#spread.active);
    this.#active = scope.nodeSet.order.slice();
    this.#activeCount = count;
    this.#cursor = Math.floor(scope.random.next() * count);
  }

  /** Returns the best of a few feasible nodes, or a metric that says why there is none. */
  *choose(request: PlacementRequest): Generator<void, Choice | AllocMetric> {
    const outcome = yield* this.#choose(request);
    this.#hasChosen ||= "node" in outcome;
    return outcome;
  }

  *#choose({ penalized, preferred, index, peers }: PlacementRequest): Generator<void, Choice | AllocMetric> {
    const { nodeSet, job } = this.#scope;
    if (preferred && nodeSet.positions.has(preferred.ID)) {
      const outcome = this.chooseOn(preferred, index, false);
      if ("node" in outcome) return outcome;
    }
    // A node that was rejected for one allocation's volumes or files may suit the next.
    if (this.feasibility.perAllocation || this.lowDisk.heldCopies.size > 0)
      for (const position of [...this.#rejections.keys()]) this.#reactivate(position);
    const neighbors = peers && { placements: peers, spread: new SpreadScorer(job, this.#group, peers) };
    const score = ({ node, grant }: Candidate) => this.#score(node, grant, penalized.has(node.ID), neighbors);
    if (this.images.hasPreference) {
      const withImages = (metric: AllocMetric) => this.#among(this.images.preferred(), index, metric);
      const choice = yield* this.#chooseAmong(withImages, WIDE_CANDIDATES, score);
      if (choice) this.images.fillVacancy(choice.node.ID);
      if (choice) return choice;
    }
    const choice = yield* this.#chooseAmong((metric) => this.#inRotation(index, metric), this.#limit, score);
    if (!choice) return (yield* this.#preempt(index)) ?? this.#failure();
    return this.#endsOutage() ? yield* this.#withImagesInsteadOf(choice, index, score) : choice;
  }

  /** Whether the next placement is the first of a service that needs images, and of which no copy will serve. */
  #endsOutage(): boolean {
    const { view, job, usage, imageHistory } = this.#scope;
    if (this.#hasChosen || job.Type !== JobType.service || imagesOf(this.#group).length === 0) return false;
    return !imageHistory.copiesOf(job, this.#group).some((alloc) => !usage.stops(alloc) && isKnownToServe(view, alloc));
  }

  /**
   * A node that has run the images needs no registry, which may be down. Nothing shows yet that it is, and the copy
   * will stay, so this preference outweighs only the score for the fit.
   */
  *#withImagesInsteadOf(
    usual: Choice,
    index: number,
    scoreOf: (candidate: Candidate) => ScoredNode,
  ): Generator<void, Choice> {
    const nodeIDs = this.#scope.imageHistory.nodesWithImagesOf(this.#group);
    if (nodeIDs.includes(usual.node.ID)) return usual;
    const usualScore = scoreOf(usual);
    const suits = (one: Candidate | undefined): boolean =>
      !one || (!isUnresponsiveNode(one.node) && suitsAsWell(scoreOf(one), usualScore));
    const suitable = (metric: AllocMetric) => this.#among(nodeIDs, index, metric).filter(suits);
    return (yield* this.#chooseAmong(suitable, this.#limit, scoreOf)) ?? usual;
  }

  /** The best of the first `limit` candidates. */
  *#chooseAmong(
    find: (metric: AllocMetric) => Candidates,
    limit: number,
    scoreOf: (candidate: Candidate) => ScoredNode,
  ): Generator<void, Choice | undefined> {
    const metric = newMetric(this.#scope.nodeSet, this.#scope.job.NodePool);
    const scored: ScoredNode[] = [];
    let best: Candidate | undefined;
    let bestRank = -Infinity;
    let counted = 0;
    for (const candidate of find(metric)) {
      if (!candidate) {
        yield;
        continue;
      }
      const score = scoreOf(candidate);
      scored.push(score);
      const rank = score.norm - (this.images.avoids(candidate.node.ID) ? IMAGE_WEIGHT : 0);
      if (!best || rank > bestRank) [best, bestRank] = [candidate, rank];
      if ((rank > 0 || scored.length - counted > MAX_SKIPPED) && ++counted >= limit) break;
    }
    if (!best) return undefined;
    metric.ScoreMetaData = topScores(scored);
    return { node: best.node, grant: best.grant, metric, victims: NO_VICTIMS };
  }

  /** Visits each node of the rotation at most once, and takes those out that it rejects. */
  *#inRotation(index: number, metric: AllocMetric): Candidates {
    for (let visits = this.#activeCount; visits > 0; visits--) {
      if (this.#cursor >= this.#activeCount) this.#cursor = 0;
      const position = this.#active[this.#cursor] as number;
      const node = this.#scope.nodeSet.nodes[position] as Node;
      if (++metric.NodesEvaluated % NODES_PER_SLICE === 0) yield undefined;
      const verdict = this.checkNode(node, index);
      if ("kind" in verdict) {
        countRejection(metric, node, verdict);
        // The last node takes the place of the rejected one. After a wrap-around it has been visited already.
        const hasVisitedLast = this.#cursor + visits < this.#activeCount;
        this.#reject(position, verdict);
        if (hasVisitedLast) this.#cursor++;
        continue;
      }
      this.#cursor++;
      yield { node, grant: verdict.grant };
    }
  }

  /** Those of the given nodes on which the allocation fits. */
  *#among(nodeIDs: Iterable<string>, index: number, metric: AllocMetric): Generator<Candidate | undefined> {
    const { nodes, positions } = this.#scope.nodeSet;
    for (const nodeID of nodeIDs) {
      const node = nodes[positions.get(nodeID) ?? -1];
      const verdict = node && this.checkNode(node, index);
      if (!node || !verdict || "kind" in verdict) continue;
      if (++metric.NodesEvaluated % NODES_PER_SLICE === 0) yield undefined;
      yield { node, grant: verdict.grant };
    }
  }

  /** Like `choose`, for one given node: a system job's node or a preferred one. */
  chooseOn(node: Node, index = 0, preempts = this.#scope.preempts): Choice | AllocMetric {
    const metric = newMetric(this.#scope.nodeSet, this.#scope.job.NodePool);
    metric.NodesEvaluated = 1;
    const verdict = this.checkNode(node, index);
    if (!("kind" in verdict)) {
      metric.ScoreMetaData = topScores([this.#score(node, verdict.grant, false)]);
      return { node, grant: verdict.grant, metric, victims: NO_VICTIMS };
    }
    const eviction = preempts && verdict.kind === "exhausted" ? this.#evictionOn(node, index) : undefined;
    if (eviction) return this.#evicting(eviction, metric);
    countRejection(metric, node, verdict);
    return metric;
  }

  /** Undefined if the allocation cannot run on the node. */
  assess(node: Node, index: number): Assessment | undefined {
    const verdict = this.checkNode(node, index);
    if ("kind" in verdict) return undefined;
    const { binpack, antiAffinity, affinity, spread = 0 } = this.#score(node, verdict.grant, false);
    const load = this.#scope.algorithm === "spread" ? binpack : 0;
    return { node, grant: verdict.grant, antiAffinity, preference: affinity + spread, load };
  }

  /** Whether no other node can have a better assessment. */
  isIdeal({ antiAffinity }: Assessment): boolean {
    const hasPreferences = this.#affinities.length > 0 || this.#spread.active || this.#scope.algorithm === "spread";
    return antiAffinity === 0 && !hasPreferences;
  }

  /** Returns the grant if a node is feasible and has capacity, and otherwise the rejection. */
  checkNode(node: Node, index = 0): { readonly grant: Grant } | Rejection {
    const reason = this.feasibility.infeasible(node, index);
    if (reason !== null) return { kind: "filtered", reason };
    const distinct = this.distinctRejection(node);
    if (distinct) return distinct;
    const csi = this.csiObstacle(node, index);
    if (csi?.contended) this.#csiContentions.add(csi.reason);
    if (csi) return { kind: "filtered", reason: csi.reason };
    const contention = this.volumeContention(node, index);
    if (contention) return { kind: "exhausted", reason: contention.reason };
    const lowDisk = this.lowDisk.refusal(node, index);
    if (lowDisk !== undefined) return { kind: "exhausted", reason: lowDisk };
    const fit = this.#scope.usage.of(node).fits(this.demand, this.#scope.random);
    return fit.ok ? fit : { kind: "exhausted", reason: fit.dimension };
  }

  csiObstacle(node: Node, index: number): CSIObstacle | undefined {
    if (!this.#group.Volumes) return undefined;
    const { Namespace, ID: JobID } = this.#scope.job;
    return this.#scope.volumes.csi.obstacle(node, { Namespace, JobID }, groupCSIUses(this.#group, index));
  }

  /** Finds an allocation whose use of a volume on the node conflicts with this one. */
  volumeContention(node: Node, index: number): VolumeContention | undefined {
    if (!this.#group.Volumes) return undefined;
    return this.#scope.volumes.contention(node, groupVolumeUses(this.#group, index));
  }

  /** Chooses the exhausted node on which preemption evicts the least important allocations. */
  *#preempt(index: number): Generator<void, Choice | undefined> {
    if (!this.#scope.preempts) return undefined;
    let best: Eviction | undefined;
    let found = 0;
    let seen = 0;
    for (const [position, rejection] of this.#rejections) {
      if (rejection.kind !== "exhausted") continue;
      if (++seen % EVICTIONS_PER_SLICE === 0) yield;
      const eviction = this.#evictionOn(this.#scope.nodeSet.nodes[position] as Node, index);
      if (!eviction) continue;
      if (!best || eviction.score > best.score) best = eviction;
      if (++found >= EVICTION_CANDIDATES) break;
    }
    if (!best) return undefined;
    const metric = this.#failure();
    return this.#evicting(best, metric);
  }

  #evictionOn(node: Node, index: number): Eviction | undefined {
    // The node may have got a copy since it was found to be exhausted.
    if (this.distinctRejection(node)) return undefined;
    // Preemption frees capacity, but never takes a volume from its writer.
    if (this.volumeContention(node, index) || this.csiObstacle(node, index)) return undefined;
    if (this.lowDisk.refusal(node, index) !== undefined) return undefined;
    const { view, usage, job, random } = this.#scope;
    return findEviction(view, usage, node, job, this.demand, random);
  }

  #evicting({ node, victims, grant, score }: Eviction, metric: AllocMetric): Choice {
    const scored = this.#score(node, grant, false);
    const scores = {
      ...scored,
      preemption: score,
      norm: (scored.norm * scored.counted + score) / (scored.counted + 1),
    };
    metric.ScoreMetaData = topScores([scores]);
    return { node, grant, metric, victims };
  }

  /** Called when an allocation stops. Its node is tried again, and those rejected for a property or a volume. */
  released(nodeID: string): void {
    const position = this.#scope.nodeSet.positions.get(nodeID);
    if (position !== undefined) this.#reactivate(position);
    if (this.#properties.length + this.#csiContentions.size === 0) return;
    for (const [other, rejection] of this.#rejections) {
      const isProperty = this.#properties.some((property) => property.rejection === rejection);
      if (isProperty || this.#csiContentions.has(rejection.reason)) this.#reactivate(other);
    }
  }

  /** Checks `distinct_hosts` and `distinct_property` against the job's other allocations. */
  distinctRejection(node: Node): Rejection | undefined {
    const { placements } = this.#scope;
    const { distinctHosts } = this.feasibility;
    if (distinctHosts && placements.onNode(node.ID, distinctHosts === "group" ? this.#group.Name : undefined) > 0)
      return DISTINCT_HOSTS_REJECTION;
    for (const property of this.#properties) {
      const used = property.counter.on(node);
      if (used === undefined || used >= property.allowed) return property.rejection;
    }
    return undefined;
  }

  /** Scores that do not apply to the node are left out of the mean. */
  #score(
    node: Node,
    grant: Grant,
    penalized: boolean,
    neighbors?: Neighbors,
  ): ScoredNode & { readonly counted: number } {
    const { usage, algorithm, job } = this.#scope;
    const placements = neighbors?.placements ?? this.#scope.placements;
    const binpack = fitScore(usage.of(node), this.demand, algorithm);
    const antiAffinity = antiAffinityScore(placements.onNode(node.ID, this.#group.Name), this.#group.Count);
    const penalty = penalized ? -1 : 0;
    const affinity = this.#affinities.length === 0 ? 0 : affinityScore(this.#affinities, node, job.Region);
    const spread = this.#spread.active ? (neighbors?.spread ?? this.#spread).score(node) : undefined;
    const devices = grant.deviceScore;
    const counted =
      1 +
      Number(antiAffinity !== 0) +
      Number(penalty !== 0) +
      Number(affinity !== 0) +
      Number((spread ?? 0) !== 0) +
      Number(devices !== undefined);
    const norm = (binpack + antiAffinity + penalty + affinity + (spread ?? 0) + (devices ?? 0)) / counted;
    return { nodeID: node.ID, binpack, antiAffinity, penalty, affinity, spread, devices, norm, counted };
  }

  #reject(position: number, rejection: Rejection): void {
    this.#activeCount--;
    this.#active[this.#cursor] = this.#active[this.#activeCount] as number;
    this.#rejections.set(position, rejection);
  }

  #reactivate(position: number): void {
    if (!this.#rejections.delete(position)) return;
    this.#active[this.#activeCount] = position;
    this.#activeCount++;
  }

  /** The metric of a failed placement, from all rejections recorded during this evaluation. */
  #failure(): AllocMetric {
    const { nodeSet, job } = this.#scope;
    const metric = newMetric(nodeSet, job.NodePool);
    metric.NodesEvaluated = nodeSet.nodes.length;
    for (const [position, rejection] of this.#rejections)
      countRejection(metric, nodeSet.nodes[position] as Node, rejection);
    return metric;
  }
}

/** Compares all scores but that for the fit. A spread is served by any node whose value still lacks copies. */
const suitsAsWell = (one: ScoredNode, other: ScoredNode): boolean =>
  one.penalty >= other.penalty &&
  one.antiAffinity >= other.antiAffinity &&
  one.affinity >= other.affinity &&
  (one.devices ?? 0) >= (other.devices ?? 0) &&
  (one.spread ?? 0) >= Math.min(other.spread ?? 0, 0);

function candidateLimit(job: Job, nodeCount: number, wide: boolean): number {
  if (wide) return WIDE_CANDIDATES;
  if (job.Type === "batch") return BATCH_CANDIDATES;
  return Math.max(BATCH_CANDIDATES, Math.ceil(Math.log2(Math.max(nodeCount, 1))));
}

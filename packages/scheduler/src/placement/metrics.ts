import { type AllocMetric, type Node, type NodeScore, makeRecord } from "@steppe/structs";
import type { NodeSet } from "../nodes/node-set.js";

/** How many node scores are stored on an allocation. */
const MAX_SCORED_NODES = 5;

/** Why a node was rejected: filtered by a constraint, or exhausted in a dimension. */
export interface Rejection {
  readonly kind: "filtered" | "exhausted";
  readonly reason: string;
}

/** An empty metric for one placement. `NodesAvailable` can be shared with the node set because rows are frozen. */
export function newMetric(nodeSet: NodeSet, pool: string): AllocMetric {
  return {
    NodesEvaluated: 0,
    NodesFiltered: 0,
    NodesInPool: nodeSet.nodesInPool,
    NodePool: pool,
    NodesAvailable: nodeSet.availableByDatacenter,
    ClassFiltered: null,
    ConstraintFiltered: null,
    NodesExhausted: 0,
    ClassExhausted: null,
    DimensionExhausted: null,
    QuotaExhausted: null,
    ResourcesExhausted: null,
    Scores: null,
    ScoreMetaData: null,
    AllocationTime: 0,
    CoalescedFailures: 0,
  };
}

export function countRejection(metric: AllocMetric, node: Node, { kind, reason }: Rejection): void {
  if (kind === "filtered") {
    metric.NodesFiltered++;
    count((metric.ConstraintFiltered ??= {}), reason);
    if (node.NodeClass !== "") count((metric.ClassFiltered ??= makeRecord()), node.NodeClass);
  } else {
    metric.NodesExhausted++;
    count((metric.DimensionExhausted ??= {}), reason);
    if (node.NodeClass !== "") count((metric.ClassExhausted ??= makeRecord()), node.NodeClass);
  }
}

function count(counts: Record<string, number>, key: string): void {
  counts[key] = (counts[key] ?? 0) + 1;
}

/** The scores of one node. */
export interface ScoredNode {
  readonly nodeID: string;
  readonly binpack: number;
  readonly antiAffinity: number;
  readonly penalty: number;
  readonly affinity: number;
  /** The optional scores are reported only when they apply. */
  readonly spread?: number | undefined;
  readonly devices?: number | undefined;
  readonly preemption?: number | undefined;
  /** The mean of the scores that apply. */
  readonly norm: number;
}

/** The highest scores, best first, in the API's format. */
export function topScores(scored: readonly ScoredNode[]): NodeScore[] {
  const best = [...scored].sort((a, b) => b.norm - a.norm).slice(0, MAX_SCORED_NODES);
  return best.map(({ nodeID, binpack, antiAffinity, penalty, affinity, spread, devices, preemption, norm }) => {
    const Scores: Record<string, number> = {
      binpack,
      "job-anti-affinity": antiAffinity,
      "node-reschedule-penalty": penalty,
      "node-affinity": affinity,
    };
    if (spread !== undefined) Scores["allocation-spread"] = spread;
    if (devices !== undefined) Scores["devices"] = devices;
    if (preemption !== undefined) Scores["preemption"] = preemption;
    return { NodeID: nodeID, Scores, NormScore: norm };
  });
}

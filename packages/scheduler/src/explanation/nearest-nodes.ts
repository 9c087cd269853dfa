import type { ReadView } from "@steppe/state";
import type { Node } from "@steppe/structs";
import {
  distanceOf,
  type ExaminationScope,
  type FilterStage,
  type Obstacle,
  obstaclesOn,
  obstacleText,
} from "./node-examination.js";
import { poolsClosedTo } from "../nodes/node-set.js";

/** How many nodes reached a filter and how many it removed, with a few example names. */
export interface FilterCount {
  readonly Stage: FilterStage;
  readonly Reason: string;
  Nodes: number;
  Removed: number;
  readonly Examples: string[];
}

/** A node that almost fits the group. */
export interface NearMiss {
  readonly NodeID: string;
  readonly NodeName: string;
  readonly NodeClass: string;
  readonly Datacenter: string;
  readonly NodePool: string;
  /** 0 means that it fits. A shortage adds the missing fraction of the request; any other obstacle adds 1 or more. */
  readonly Distance: number;
  /** Every reason why the node does not fit, each with a human-readable text. */
  readonly Lacks: readonly (Obstacle & { readonly Text: string })[];
}

export interface NodeSurvey {
  readonly Nodes: number;
  /** How many nodes could run one more allocation. */
  readonly Fitting: number;
  readonly Filters: FilterCount[];
  readonly NearestMisses: NearMiss[];
}

const NODES_PER_SLICE = 32;
const MAX_EXAMPLES = 3;
const STAGES: readonly FilterStage[] = [
  "pool",
  "datacenter",
  "status",
  "eligibility",
  "constraint",
  "driver",
  "network",
  "volume",
  "device",
  "distinct",
  "resources",
];

/**
 * Examines why each node cannot run the group. Keeps only counts and the `maxNodes` nearest misses, so the result does
 * not grow with the cluster.
 */
export function* surveyNodes(view: ReadView, scope: ExaminationScope, maxNodes: number): Generator<void, NodeSurvey> {
  const filters = new Map<string, FilterCount>();
  const nearest: { node: Node; obstacles: Obstacle[]; distance: number }[] = [];
  const closed = poolsClosedTo(view, scope.job.Namespace);
  let nodes = 0;
  let fitting = 0;
  for (const node of view.scan("nodes")) {
    if (++nodes % NODES_PER_SLICE === 0) yield;
    const obstacles = obstaclesOn(node, scope, closed);
    const first = obstacles[0];
    if (!first) {
      fitting++;
      continue;
    }
    countFilter(filters, first, node);
    const distance = distanceOf(obstacles);
    if (nearest.length >= maxNodes && distance >= (nearest[nearest.length - 1]?.distance ?? 0)) continue;
    nearest.push({ node, obstacles, distance });
    nearest.sort((a, b) => a.distance - b.distance);
    if (nearest.length > maxNodes) nearest.pop();
  }
  return {
    Nodes: nodes,
    Fitting: fitting,
    Filters: inOrder(filters, scope, nodes),
    NearestMisses: nearest.map(({ node, obstacles, distance }) => ({
      NodeID: node.ID,
      NodeName: node.Name,
      NodeClass: node.NodeClass,
      Datacenter: node.Datacenter,
      NodePool: node.NodePool,
      Distance: Math.round(distance * 1000) / 1000,
      Lacks: obstacles.map((obstacle) => ({ ...obstacle, Text: obstacleText(obstacle) })),
    })),
  };
}

/** The survey for a caller that may not read nodes. It keeps only the amounts that the nearest nodes lack. */
export function withoutNodes(survey: NodeSurvey): NodeSurvey {
  const anonymous = { NodeID: "", NodeName: "a node", NodeClass: "", Datacenter: "", NodePool: "" };
  const lacksOnlyAmounts = ({ Lacks }: NearMiss): boolean =>
    Lacks.every(({ Stage, Lacking }) => Stage === "resources" && Lacking !== undefined);
  return {
    ...survey,
    Filters: survey.Filters.map((filter) => ({ ...filter, Examples: [] })),
    NearestMisses: survey.NearestMisses.filter(lacksOnlyAmounts).map((miss) => ({ ...miss, ...anonymous })),
  };
}

function countFilter(filters: Map<string, FilterCount>, { Stage, Reason }: Obstacle, node: Node): void {
  const key = `${Stage}\0${Reason}`;
  let count = filters.get(key);
  if (!count) filters.set(key, (count = { Stage, Reason, Nodes: 0, Removed: 0, Examples: [] }));
  count.Removed++;
  if (count.Examples.length < MAX_EXAMPLES) count.Examples.push(node.Name);
}

/** Sorts the filters in the order in which they are applied, and sets how many nodes reached each. */
function inOrder(filters: ReadonlyMap<string, FilterCount>, scope: ExaminationScope, nodes: number): FilterCount[] {
  const reasons = scope.placer.feasibility.filters.map(({ reason }) => reason);
  const rank = ({ Stage, Reason }: FilterCount): number => STAGES.indexOf(Stage) * 1000 + reasons.indexOf(Reason);
  const ordered = [...filters.values()].sort((a, b) => rank(a) - rank(b));
  let left = nodes;
  for (const count of ordered) {
    count.Nodes = left;
    left -= count.Removed;
  }
  return ordered;
}

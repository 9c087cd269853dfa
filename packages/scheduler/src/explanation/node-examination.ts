import type { Random } from "@steppe/shared";
import { type Constraint, type Job, type Node, NODE_POOL_DEFAULT, NodeEligibility, NodeStatus } from "@steppe/structs";
import { resolveTarget } from "../nodes/constraints.js";
import { inDatacenters, inPool } from "../nodes/node-set.js";
import type { GroupPlacer } from "../placement/placer.js";
import type { UsageMap } from "../nodes/usage.js";

/** In the order in which nodes are asked. */
export type FilterStage =
  | "pool"
  | "datacenter"
  | "status"
  | "eligibility"
  | "constraint"
  | "driver"
  | "network"
  | "volume"
  | "device"
  | "distinct"
  | "resources";

/** One thing that a node does not have. */
export interface Lack {
  readonly Stage: FilterStage;
  readonly Reason: string;
  /** What was asked for, and what the node has: texts, or amounts in `Unit`. */
  readonly Wanted?: string | number;
  readonly Actual?: string | number | null;
  readonly Lacking?: number;
  readonly Unit?: string;
  /** The allocation that uses the volume. */
  readonly Holder?: string;
  /** The job's constraint that is not fulfilled. */
  readonly Constraint?: Constraint;
}

/** Who asks, and what the plan leaves of the nodes. */
export interface ExaminationScope {
  readonly job: Job;
  readonly placer: GroupPlacer;
  readonly usage: UsageMap;
  readonly random: Random;
  /** The number in the name of the allocation that is examined. */
  readonly index: number;
}

/** All that keeps a group off a node, in the order in which it is asked; empty where it would be placed. */
export function lacksOf(
  node: Node,
  { job, placer, usage, random, index }: ExaminationScope,
  closedPools: ReadonlySet<string>,
): Lack[] {
  const lacks: Lack[] = [];
  const pool = job.NodePool || NODE_POOL_DEFAULT;
  if (!inPool(node, pool))
    lacks.push({ Stage: "pool", Reason: `node pool is not ${pool}`, Wanted: pool, Actual: node.NodePool });
  else if (closedPools.has(node.NodePool))
    lacks.push({ Stage: "pool", Reason: `its node pool runs no jobs of namespace ${job.Namespace}` });
  const datacenters = job.Datacenters ?? [];
  if (!inDatacenters(node, datacenters)) {
    const Wanted = datacenters.join(", ");
    lacks.push({ Stage: "datacenter", Reason: `datacenter is not ${Wanted}`, Wanted, Actual: node.Datacenter });
  }
  if (node.Status !== NodeStatus.ready)
    lacks.push({ Stage: "status", Reason: "node is not ready", Wanted: NodeStatus.ready, Actual: node.Status });
  if (node.DrainStrategy) lacks.push({ Stage: "eligibility", Reason: "node is draining" });
  else if (node.SchedulingEligibility !== NodeEligibility.eligible)
    lacks.push({ Stage: "eligibility", Reason: "node is not eligible for scheduling" });
  for (const { kind, reason, constraint, wanted, actual, holds } of placer.feasibility.filters) {
    if (holds(node, index)) continue;
    const values = constraint
      ? { Wanted: constraint.RTarget, Actual: actualValue(constraint, node) }
      : wanted !== undefined && { Wanted: wanted(index), Actual: actual?.(node, index) ?? null };
    lacks.push({ Stage: kind, Reason: reason, ...values, ...(constraint ? { Constraint: constraint } : {}) });
  }
  const contention = placer.volumeContention(node, index);
  if (contention) {
    const { Namespace, Name } = contention.holder;
    const holder = Namespace === job.Namespace ? Name : "a job of another namespace";
    lacks.push({ Stage: "volume", Reason: contention.reason, Holder: holder });
  }
  const distinct = placer.distinctRejection(node);
  if (distinct) lacks.push({ Stage: "distinct", Reason: distinct.reason });
  for (const { dimension, unit, wanted, free } of usage.of(node).shortages(placer.demand, random)) {
    const actual = Math.max(free, 0);
    const amounts = { Wanted: wanted, Actual: actual, Lacking: wanted - actual, Unit: unit };
    lacks.push({ Stage: "resources", Reason: dimension, ...(unit === "ports" ? {} : amounts) });
  }
  return lacks;
}

function actualValue({ LTarget }: Constraint, node: Node): string | null {
  return resolveTarget(LTarget, node) ?? null;
}

/** What a node lacks by name: its operator has to do something, and the node may know what. What constraints want is in their reason. */
const NAMED: ReadonlySet<FilterStage> = new Set(["driver", "network", "volume", "device"]);

/** The lack in words, for people. */
export function lackText({ Stage, Reason, Wanted, Actual, Lacking, Unit, Holder }: Lack): string {
  if (Holder !== undefined) return `${Reason} (in use by ${Holder})`;
  if (Lacking !== undefined)
    return `${Reason}: ${Lacking} ${Unit ?? ""} missing (needs ${Wanted ?? 0}, has ${Actual ?? 0})`;
  if (!NAMED.has(Stage) || Wanted === undefined) return Reason;
  return Actual ? `${Reason} ${Wanted} (${Actual})` : `${Reason} ${Wanted}`;
}

/** How far a node is from taking the group: a shortage counts by its share of what is wanted, anything else as a whole. */
export function distanceOf(lacks: readonly Lack[]): number {
  let distance = 0;
  for (const { Stage, Lacking, Wanted } of lacks) {
    if (Lacking !== undefined && typeof Wanted === "number") distance += Math.min(Lacking / Math.max(Wanted, 1), 1);
    else distance += Stage === "status" ? 3 : Stage === "eligibility" ? 2 : 1;
  }
  return distance;
}

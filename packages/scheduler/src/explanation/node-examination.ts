import type { Random } from "@steppe/shared";
import {
  type Constraint,
  DISK_ATTRIBUTES,
  type Job,
  type Node,
  NODE_POOL_DEFAULT,
  NodeEligibility,
  NodeStatus,
  shownNodeStatus,
} from "@steppe/structs";
import { resolveTarget } from "../nodes/constraints.js";
import { inDatacenters, inPool } from "../nodes/node-set.js";
import { LOW_DISK_REASON } from "../placement/low-disk.js";
import type { GroupPlacer } from "../placement/placer.js";
import type { UsageMap } from "../nodes/usage.js";

/** Listed in the order in which nodes are checked. */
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

/** One reason why a node cannot run a group. */
export interface Obstacle {
  readonly Stage: FilterStage;
  readonly Reason: string;
  /** The requested value and the node's value: strings, or amounts in `Unit`. */
  readonly Wanted?: string | number;
  readonly Actual?: string | number | null;
  readonly Lacking?: number;
  readonly Unit?: string;
  /** The allocation that uses the volume. */
  readonly Holder?: string;
  /** The constraint that the node does not satisfy. */
  readonly Constraint?: Constraint;
}

/** The allocation being examined, and the nodes' usage after the plan. */
export interface ExaminationScope {
  readonly job: Job;
  readonly placer: GroupPlacer;
  readonly usage: UsageMap;
  readonly random: Random;
  /** The index in the name of the examined allocation. */
  readonly index: number;
}

/** Every reason why a node cannot run the group, in check order; empty if it can. */
export function obstaclesOn(
  node: Node,
  { job, placer, usage, random, index }: ExaminationScope,
  closedPools: ReadonlySet<string>,
): Obstacle[] {
  const obstacles: Obstacle[] = [];
  const pool = job.NodePool || NODE_POOL_DEFAULT;
  if (!inPool(node, pool))
    obstacles.push({ Stage: "pool", Reason: `node pool is not ${pool}`, Wanted: pool, Actual: node.NodePool });
  else if (closedPools.has(node.NodePool))
    obstacles.push({ Stage: "pool", Reason: `its node pool runs no jobs of namespace ${job.Namespace}` });
  const datacenters = job.Datacenters ?? [];
  if (!inDatacenters(node, datacenters)) {
    const Wanted = datacenters.join(", ");
    obstacles.push({ Stage: "datacenter", Reason: `datacenter is not ${Wanted}`, Wanted, Actual: node.Datacenter });
  }
  const status = shownNodeStatus(node);
  if (status !== NodeStatus.ready)
    obstacles.push({ Stage: "status", Reason: "node is not ready", Wanted: NodeStatus.ready, Actual: status });
  if (node.DrainStrategy) obstacles.push({ Stage: "eligibility", Reason: "node is draining" });
  else if (node.SchedulingEligibility !== NodeEligibility.eligible)
    obstacles.push({ Stage: "eligibility", Reason: "node is not eligible for scheduling" });
  for (const { kind, reason, constraint, wanted, actual, holds } of placer.feasibility.filters) {
    if (holds(node, index)) continue;
    const values = constraint
      ? { Wanted: constraint.RTarget, Actual: actualValue(constraint, node) }
      : wanted !== undefined && { Wanted: wanted(index), Actual: actual?.(node, index) ?? null };
    obstacles.push({ Stage: kind, Reason: reason, ...values, ...(constraint ? { Constraint: constraint } : {}) });
  }
  const csi = placer.csiObstacle(node, index);
  if (csi) obstacles.push({ Stage: "volume", Reason: csi.detail ? `${csi.reason} (${csi.detail})` : csi.reason });
  const contention = placer.volumeContention(node, index);
  if (contention) {
    const { Namespace, Name } = contention.holder;
    const holder = Namespace === job.Namespace ? Name : "a job of another namespace";
    obstacles.push({ Stage: "volume", Reason: contention.reason, Holder: holder });
  }
  const distinct = placer.distinctRejection(node);
  if (distinct) obstacles.push({ Stage: "distinct", Reason: distinct.reason });
  const lowDisk = placer.lowDisk.refusal(node, index);
  if (lowDisk !== undefined)
    obstacles.push({
      Stage: "resources",
      Reason: lowDisk,
      Actual: node.Attributes?.[DISK_ATTRIBUTES.low] ?? null,
    });
  for (const { dimension, unit, wanted, free } of usage.of(node).shortages(placer.demand, random)) {
    const actual = Math.max(free, 0);
    const amounts = { Wanted: wanted, Actual: actual, Lacking: wanted - actual, Unit: unit };
    obstacles.push({ Stage: "resources", Reason: dimension, ...(unit === "ports" ? {} : amounts) });
  }
  return obstacles;
}

function actualValue({ LTarget }: Constraint, node: Node): string | null {
  return resolveTarget(LTarget, node) ?? null;
}

/**
 * Stages whose text names the missing item and adds the node's own diagnosis, which tells the operator what to fix. A
 * constraint needs neither: its reason already has the wanted value.
 */
const STAGES_WITH_DETAIL: ReadonlySet<FilterStage> = new Set(["driver", "network", "volume", "device"]);

/** A human-readable description. */
export function obstacleText({ Stage, Reason, Wanted, Actual, Lacking, Unit, Holder }: Obstacle): string {
  if (Holder !== undefined) return `${Reason} (in use by ${Holder})`;
  if (Lacking !== undefined)
    return `${Reason}: ${Lacking} ${Unit ?? ""} missing (needs ${Wanted ?? 0}, has ${Actual ?? 0})`;
  if (!STAGES_WITH_DETAIL.has(Stage) || Wanted === undefined) return Reason;
  return Actual ? `${Reason} ${Wanted} (${Actual})` : `${Reason} ${Wanted}`;
}

/**
 * How far a node is from fitting. A shortage adds the missing fraction of the request; most else adds 1 or more.
 */
export function distanceOf(obstacles: readonly Obstacle[]): number {
  let distance = 0;
  for (const { Stage, Reason, Lacking, Wanted } of obstacles) {
    if (Lacking !== undefined && typeof Wanted === "number") distance += Math.min(Lacking / Math.max(Wanted, 1), 1);
    // Freeing space is better advice than dropping the constraint that ties a job to that node.
    else if (Reason === LOW_DISK_REASON) distance += 0.5;
    else distance += Stage === "status" ? 3 : Stage === "eligibility" ? 2 : 1;
  }
  return distance;
}

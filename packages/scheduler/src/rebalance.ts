import type { Random } from "@steppe/shared";
import { jobKey, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  type Allocation,
  deploymentActive,
  type Job,
  JobType,
  nameIndex,
  type Node,
  type RebalanceMove,
  type RebalancePlan,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { SchedulerCache } from "./context.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { inPoolAndDatacenters, poolsClosedTo } from "./nodes/node-set.js";
import { heldResources } from "./nodes/resources.js";
import { UsageMap } from "./nodes/usage.js";
import { VolumeUsage } from "./nodes/volumes.js";
import { IMAGE_WEIGHT, ImageHistory } from "./placement/image-nodes.js";
import { JobPlacements } from "./placement/job-placements.js";
import { placementSettings } from "./placement/placement-settings.js";
import { type Assessment, GroupPlacer, type PlacementScope } from "./placement/placer.js";
import { ResourceTemplate } from "./reconciliation/allocation-row.js";

export const REBALANCE_MOVES_MAX = 1000;
const NODE_CHECKS_MAX = 5_000_000;
const NODES_PER_SLICE = 128;
/** A move that only evens out the load must gain this much of the score's range, or it is not worth a restart. */
const LOAD_GAIN_MIN = 0.05;
const EPSILON = 1e-9;

type DrainFilter = (alloc: Allocation, node: Node) => boolean;

/** The plan so far. All jobs share `usage`, so that they do not all choose the same empty node. */
interface Planning {
  readonly plan: RebalancePlan;
  readonly usage: UsageMap;
  /** Whether the allocations cannot run where they are, even if their nodes meet their constraints. */
  readonly mustLeave: boolean;
  readonly drainAccepts: DrainFilter | undefined;
  checks: number;
}

/**
 * Plans the moves after which the jobs' allocations lie as the scheduler would place them today. An allocation moves
 * only to a node that is strictly better, and the most crowded nodes go first, so that as few as possible move.
 *
 * @param stuck if given, only these allocations move. They cannot run on their nodes, so they wait for nothing.
 * @param drainAccepts if given, `stuck` is drained, whatever storage it leaves behind, to the nodes that this accepts.
 */
export function* planRebalance(
  view: ReadView,
  jobs: Iterable<Job>,
  random: Random,
  stuck?: ReadonlySet<string>,
  drainAccepts?: DrainFilter,
): Generator<void, RebalancePlan> {
  const cache = new SchedulerCache();
  const plan: RebalancePlan = { Moves: [], Skipped: [], Incomplete: false };
  const usage = new UsageMap(view, undefined, cache.usages);
  const planning = { plan, usage, mustLeave: Boolean(stuck), drainAccepts, checks: 0 };
  for (const job of jobs) {
    const key = jobKey(job.Namespace, job.ID);
    const allocs = view.byIndex("allocations", "byJob", key).filter((alloc) => !terminalStatus(alloc));
    const placements = new JobPlacements(view);
    for (const { TaskGroup, NodeID } of allocs) placements.add(TaskGroup, NodeID);
    const volumes = new VolumeUsage(view, job, (alloc) => usage.stops(alloc));
    const settings = placementSettings(view, job, view.get("schedulerConfig", SCHEDULER_CONFIG_KEY));
    const nodeSet = yield* cache.nodeSets.load(view, job, random);
    const imageHistory = new ImageHistory(view, job.Namespace, job.ID);
    const scope = {
      view,
      job,
      nodeSet,
      usage,
      volumes,
      placements,
      imageHistory,
      random,
      ...settings,
      preempts: false,
    };
    for (const group of job.TaskGroups) {
      const own = allocs.filter(({ ID, TaskGroup }) => TaskGroup === group.Name && (stuck?.has(ID) ?? true));
      const Reason = stuck ? storageOnNode(group) : reasonToSkip(view, job, group, own);
      // An ineligible node is the business of a drain.
      const movable = stuck ? own : own.filter(({ NodeID }) => nodeSet.positions.has(NodeID));
      if (Reason === undefined || drainAccepts) yield* planGroup(planning, scope, group, movable);
      else plan.Skipped.push({ Namespace: job.Namespace, JobID: job.ID, TaskGroup: group.Name, Reason });
      if (plan.Incomplete) return plan;
    }
    yield;
  }
  return plan;
}

/** Why a group's allocations must stay where they are, if they must. */
export function reasonToStay(job: Job, group: TaskGroup): string | undefined {
  return job.Type === JobType.service ? storageOnNode(group) : "only services are moved";
}

/** Whether the node is one of those that the allocation's job may use, whatever room it has. */
export const canRunOn = (view: ReadView, alloc: Allocation, group: TaskGroup, node: Node): boolean =>
  inPoolAndDatacenters(node, alloc.Job, poolsClosedTo(view, alloc.Namespace)) &&
  new GroupFeasibility(view, alloc.Job, group).infeasible(node, nameIndex(alloc)) === null;

function storageOnNode(group: TaskGroup): string | undefined {
  if (Object.values(group.Volumes ?? {}).some(({ ReadOnly }) => !ReadOnly)) return "it writes to a volume of its node";
  return group.EphemeralDisk.Sticky && !group.EphemeralDisk.Migrate ? "its ephemeral disk is sticky" : undefined;
}

function reasonToSkip(view: ReadView, job: Job, group: TaskGroup, allocs: readonly Allocation[]): string | undefined {
  if (view.byIndex("deployments", "byJob", jobKey(job.Namespace, job.ID)).some(deploymentActive))
    return "a deployment is in progress";
  if (allocs.some(({ DesiredTransition: wanted }) => wanted?.Migrate || wanted?.MoveTo)) return "it is being moved";
  return reasonToStay(job, group);
}

function* planGroup(
  planning: Planning,
  scope: PlacementScope & { readonly oversubscription: boolean },
  group: TaskGroup,
  allocs: readonly Allocation[],
): Generator<void, void> {
  const { view, job, nodeSet, usage, placements, volumes } = scope;
  const placer = new GroupPlacer(scope, group, new GroupFeasibility(view, job, group, volumes));
  const template = new ResourceTemplate(group, scope.oversubscription);
  /** Once one allocation stays on a node, the others there have no reason to leave. */
  const staying = new Set<string>();
  for (const alloc of mostCrowdedFirst(allocs)) {
    const from = view.get("nodes", alloc.NodeID);
    if (from === undefined || staying.has(from.ID)) continue;
    usage.stop(alloc);
    placements.remove(group.Name, from.ID);
    const here = planning.mustLeave ? undefined : placer.assess(from, nameIndex(alloc));
    const best = here && placer.isIdeal(here) ? undefined : yield* bestNode(planning, placer, nodeSet.nodes, alloc);
    const reason = best && reasonToMove(here, best);
    placements.add(group.Name, reason && best ? best.node.ID : from.ID);
    if (reason && best) {
      usage.place(best.node, heldResources(template.rows(best.node, best.grant)));
      planning.plan.Moves.push(move(alloc, from, best.node, reason));
    } else {
      usage.restore(alloc);
      staying.add(from.ID);
    }
    planning.plan.Incomplete = planning.plan.Moves.length >= REBALANCE_MOVES_MAX || planning.checks > NODE_CHECKS_MAX;
    if (planning.plan.Incomplete) return;
    yield;
  }
}

/** Sorts by position on the node, from the top, so that all crowded nodes give up allocations evenly. */
function mostCrowdedFirst(allocs: readonly Allocation[]): Allocation[] {
  const counts = new Map<string, number>();
  const ranked = [...allocs]
    .sort((a, b) => nameIndex(a) - nameIndex(b))
    .map((alloc) => ({ alloc, rank: counts.set(alloc.NodeID, (counts.get(alloc.NodeID) ?? 0) + 1).get(alloc.NodeID) }));
  return ranked.sort((a, b) => (b.rank ?? 0) - (a.rank ?? 0)).map(({ alloc }) => alloc);
}

const total = ({ antiAffinity, preference, load }: Assessment): number => antiAffinity + preference + load;

function* bestNode(planning: Planning, placer: GroupPlacer, nodes: readonly Node[], alloc: Allocation) {
  const { mustLeave, drainAccepts } = planning;
  const imageRank = ({ ID }: Node): number => Number(placer.images.prefers(ID)) - Number(placer.images.avoids(ID));
  const rank = (one: Assessment): number => total(one) + (mustLeave ? imageRank(one.node) * IMAGE_WEIGHT : 0);
  let best: Assessment | undefined;
  for (const node of nodes) {
    if (++planning.checks % NODES_PER_SLICE === 0) yield;
    // A pull that has failed may work by now, so it must not hide that a group's copies share one node.
    // A drain asks such a node again.
    const isAvoided = drainAccepts ? !drainAccepts(alloc, node) : mustLeave && placer.images.avoids(node.ID);
    const isExcluded = node.ID === alloc.NodeID || isAvoided;
    const found = isExcluded ? undefined : placer.assess(node, nameIndex(alloc));
    if (found && (best === undefined || rank(found) > rank(best))) best = found;
  }
  return best;
}

function reasonToMove(here: Assessment | undefined, there: Assessment): string | undefined {
  if (here === undefined) return "its node no longer suits it";
  if (total(there) <= total(here) + EPSILON) return undefined;
  if (there.antiAffinity > here.antiAffinity + EPSILON) return "fewer of its group run there";
  if (there.preference > here.preference + EPSILON) return "its spread or affinity prefers that node";
  return there.load > here.load + LOAD_GAIN_MIN ? "that node has less load" : undefined;
}

function move({ ID, Name, Namespace, JobID }: Allocation, from: Node, to: Node, Reason: string): RebalanceMove {
  return { AllocID: ID, Name, Namespace, JobID, FromNodeName: from.Name, NodeID: to.ID, NodeName: to.Name, Reason };
}

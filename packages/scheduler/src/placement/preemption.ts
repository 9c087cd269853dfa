import type { Random } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { type Allocation, type Job, JobType, type Node, type SchedulerConfig, terminalStatus } from "@steppe/structs";
import { heldResources, type Demand, type Grant, NodeUsage } from "../nodes/resources.js";
import type { UsageMap } from "../nodes/usage.js";

/** A job can preempt only jobs whose priority is lower by at least this much. */
const MIN_PRIORITY_DELTA = 10;

/** The allocations to preempt on a node, and what the node would then assign. */
export interface Eviction {
  readonly node: Node;
  readonly victims: readonly Allocation[];
  readonly grant: Grant;
  /** 0..1: the lower the priorities of the victims together, the better. */
  readonly score: number;
}

/** Whether jobs of this type may evict others in this region. */
export function preemptionEnabled(
  config: Pick<SchedulerConfig, "PreemptionConfig"> | undefined,
  type: string,
): boolean {
  const settings = config?.PreemptionConfig;
  switch (type) {
    case JobType.system:
      return settings?.SystemSchedulerEnabled ?? true;
    case JobType.sysbatch:
      return settings?.SysBatchSchedulerEnabled ?? false;
    case JobType.batch:
      return settings?.BatchSchedulerEnabled ?? false;
    default:
      return settings?.ServiceSchedulerEnabled ?? false;
  }
}

/**
 * Finds a minimal set of allocations to preempt so that a demand fits, or undefined. Candidates are removed lowest
 * priority first, then largest first; a second pass puts back those whose removal was unnecessary.
 */
export function findEviction(
  view: ReadView,
  usage: UsageMap,
  node: Node,
  job: Job,
  demand: Demand,
  random: Random,
): Eviction | undefined {
  const candidates = evictable(view, usage, node, job);
  if (candidates.length === 0) return undefined;
  const trial = new NodeUsage(node);
  for (const held of usage.heldOn(node)) trial.add(held);
  const victims: Allocation[] = [];
  for (const alloc of candidates) {
    trial.remove(heldResources(alloc));
    victims.push(alloc);
    if (trial.fits(demand, random).ok) break;
  }
  const kept = new Set<Allocation>();
  for (const alloc of [...victims].reverse()) {
    trial.add(heldResources(alloc));
    if (trial.fits(demand, random).ok) kept.add(alloc);
    else trial.remove(heldResources(alloc));
  }
  const fit = trial.fits(demand, random);
  const leaving = victims.filter((alloc) => !kept.has(alloc));
  if (!fit.ok || leaving.length === 0) return undefined;
  const priorities = leaving.reduce((sum, alloc) => sum + alloc.Job.Priority, 0);
  return { node, victims: leaving, grant: fit.grant, score: 1 / (1 + priorities / 100) };
}

function evictable(view: ReadView, usage: UsageMap, node: Node, job: Job): Allocation[] {
  const size = (alloc: Allocation): number => {
    const { cpuShares, memoryMB } = heldResources(alloc);
    return cpuShares + memoryMB;
  };
  return view
    .byIndex("allocations", "byNode", node.ID)
    .filter(
      (alloc) =>
        !terminalStatus(alloc) &&
        !usage.stops(alloc) &&
        alloc.Job.Priority <= job.Priority - MIN_PRIORITY_DELTA &&
        !(alloc.JobID === job.ID && alloc.Namespace === job.Namespace),
    )
    .sort((a, b) => a.Job.Priority - b.Job.Priority || size(b) - size(a) || (a.ID < b.ID ? -1 : 1));
}

// What a node keeps when it returns after the servers have given it up. Its tasks usually still run, or have finished.
import { jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  allocationAmounts,
  AllocClientStatus,
  csiUses,
  findGroup,
  isCanary,
  isUnreachableNode,
  type Job,
  JobType,
  nameIndex,
  type Node,
  serverTerminal,
  terminalStatus,
} from "@steppe/structs";

import { areInterchangeable, isKnownToServe } from "./availability.js";
import { groupThatWants, isLastResort, mayRestartBesideReplacement, mayServeUntilReplaced } from "./lost-copies.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { QuotaBudget, quotaOf } from "./nodes/quotas.js";
import { outageIndex, wasDrainedInOutage } from "./outages.js";
import { staysForImages } from "./reconciliation/awaited-images.js";
import { isOfVersion } from "./reconciliation/classification.js";
import { stopsOnClient, survivesDisconnect } from "./reconciliation/disconnection.js";
import { hasSlot } from "./reconciliation/displaced-copies.js";
import { StopReason } from "./reconciliation/stop-reasons.js";
import { needsReplacement } from "./reconciliation/task-changes.js";

/** The allocations that were given up only because the node went down this time. Empty for a node that is up. */
export function lostWithNode(view: ReadView, node: Node): Allocation[] {
  if (!isUnreachableNode(node)) return [];
  const sinceIndex = outageIndex(node);
  return view.byIndex("allocations", "byNode", node.ID).filter((alloc) => {
    if (alloc.ClientStatus !== AllocClientStatus.lost || alloc.AllocModifyIndex < sinceIndex) return false;
    // One that was lost twice in a row has stayed lost at an earlier return, so the node has begun to stop it.
    if (alloc.AllocStates?.at(-2)?.Value === AllocClientStatus.lost) return false;
    return !serverTerminal(alloc) || alloc.DesiredDescription === StopReason.lost;
  });
}

/**
 * The lost allocations that a returning node keeps: those that the job still wants there, and whose replacements have
 * not started, or have failed. The job's next evaluation stops such a replacement. A copy without data that has been
 * getting calls is also kept while its replacement does not serve, on a drained node too: see `resolveReconnects`.
 * So is one with `start_first` that has been healthy, although its machine has shut down. The outdated copy of a system
 * job is kept too, because nothing else serves on its node until that has the new images.
 *
 * @param described the node as its agent describes it now
 */
export function keptByReturningNode(view: ReadView, node: Node, described: Node): Allocation[] {
  const sinceIndex = outageIndex(node);
  const isDrained = wasDrainedInOutage(node);
  const budgets = new Map<string, QuotaBudget | undefined>();
  const fitsQuota = (alloc: Allocation): boolean => {
    const quota = quotaOf(view, alloc.Namespace);
    if (!budgets.has(quota)) budgets.set(quota, QuotaBudget.of(view, alloc.Namespace, alloc.Job.Region));
    const [budget, amounts] = [budgets.get(quota), allocationAmounts(alloc)];
    if (budget && budget.excess(amounts).length > 0) return false;
    budget?.take(amounts);
    return true;
  };
  const byJob = Map.groupBy(lostWithNode(view, node), jobKeyOf);
  return [...byJob].flatMap(([key, lost]) => {
    const job = view.get("jobs", key);
    if (!job || job.Stop) return [];
    const allocs = view.byIndex("allocations", "byJob", key);
    // A replacement that was cancelled before this outage has replaced nothing.
    const current = allocs.filter((alloc) => !serverTerminal(alloc) || alloc.AllocModifyIndex >= sinceIndex);
    const byName = Map.groupBy(current, ({ Name }) => Name);
    const successors = (alloc: Allocation): Allocation[] =>
      (byName.get(alloc.Name) ?? []).filter((other) => replaces(other, alloc));
    const hasReplacement = (alloc: Allocation): boolean => !successors(alloc).every(terminalStatus);
    const serves = (alloc: Allocation): boolean => isKnownToServe(view, alloc, Infinity);
    const [running, serving] = [completeGroups(job, allocs), completeGroups(job, allocs.filter(serves))];
    const isNeeded = (alloc: Allocation): boolean => {
      const mayRestart = !isDrained && mayRestartBesideReplacement(alloc) && groupThatWants(view, alloc) !== undefined;
      const canOverlap = mayRestart || (mayServeUntilReplaced(alloc) && isLastResort(view, alloc));
      if (isDrained && !(canOverlap && hasReplacement(alloc))) return false;
      if (!canOverlap && alloc.DesiredTransition?.Migrate === true) return false;
      const mayBeOutdated = canOverlap || staysForImages(job, alloc, described);
      if (!mayBeOutdated && needsReplacement(alloc.Job, job, alloc.TaskGroup)) return false;
      if (successors(alloc).some(canOverlap ? serves : hasTakenOver)) return false;
      return isCanary(alloc) || !(canOverlap ? serving : running).has(alloc.TaskGroup);
    };
    return lost
      .filter((alloc) => canContinue(alloc) && isWanted(view, job, alloc, described, hasReplacement(alloc)))
      .filter(isNeeded)
      .filter(fitsQuota);
  });
}

/** The groups of a service that run all their copies. After a lower count, those need not have the lowest indexes. */
function completeGroups(job: Job, allocs: readonly Allocation[]): Set<string> {
  const runs = (alloc: Allocation): boolean =>
    alloc.ClientStatus === AllocClientStatus.running && !serverTerminal(alloc) && !isCanary(alloc);
  const running = Map.groupBy(allocs.filter(runs), ({ TaskGroup }) => TaskGroup);
  const complete = job.TaskGroups.filter(
    (group) => areInterchangeable(job, group) && new Set(running.get(group.Name)?.map(nameIndex)).size >= group.Count,
  );
  return new Set(complete.map(({ Name }) => Name));
}

/**
 * `lost_after` has passed if the allocation is lost, and `stop_on_client_after` if it has a replacement. Another node
 * may have taken a CSI volume.
 */
const canContinue = (alloc: Allocation): boolean =>
  !survivesDisconnect(alloc) && !(stopsOnClient(alloc) && alloc.NextAllocation) && csiUses(alloc).length === 0;

function isWanted(view: ReadView, job: Job, alloc: Allocation, node: Node, hasReplacement: boolean): boolean {
  const [group, index] = [findGroup(job, alloc.TaskGroup), Math.max(nameIndex(alloc), 0)];
  if (!group || !hasSlot(alloc, group)) return false;
  if (alloc.Job.CreateIndex !== job.CreateIndex) return false;
  // A new version of batch work runs again, even with the same tasks.
  const isBatch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  if (isBatch && alloc.Job.Version !== job.Version) return false;
  const feasibility = new GroupFeasibility(view, job, group);
  // A driver that is missing may never return, so its node must not stop a replacement that is starting.
  return hasReplacement ? feasibility.infeasible(node, index) === null : feasibility.canStay(alloc, node);
}

/** Whether an allocation runs, or has ended as it was meant to. One that has failed or is lost replaces nothing. */
function hasTakenOver(alloc: Allocation): boolean {
  const { pending, failed, lost } = AllocClientStatus;
  if (alloc.ClientStatus === failed || alloc.ClientStatus === lost) return false;
  // One that was stopped while it was pending may have run without a report.
  return alloc.ClientStatus !== pending || serverTerminal(alloc);
}

/** The copies of a system job share a name, and so does a canary with the copy that it may replace one day. */
function replaces(other: Allocation, lost: Allocation): boolean {
  if (lost.Job.Type === JobType.system || lost.Job.Type === JobType.sysbatch) return false;
  if (other.CreateIndex > lost.CreateIndex) return isCanary(lost) || !isCanary(other);
  // The lost one may be the replacement of an older one that its own node has kept since.
  return !serverTerminal(other) && isOfVersion(other, lost.Job);
}

// The servers give a node up within seconds, also if only its agent is stopped. Its copies then still serve, and a
// service with a single one would be down until the replacement is healthy.
import { parseTimestampMs } from "@steppe/shared";
import { approvedVersion, deploymentOf, jobKey, jobKeyOf, lacksPromotion, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  AllocDesiredStatus,
  CSIClaimStep,
  csiUses,
  disconnectPolicy,
  findGroup,
  hasStarted,
  isServiceWithVolume,
  isUnreachableNode,
  type Job,
  JobType,
  type Node,
  NodeStatus,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { areInterchangeable, availability, isKnownToServe } from "./availability.js";
import { losesVolume } from "./nodes/volumes.js";
import { usesDeployments } from "./reconciliation/deployments.js";
import { needsReplacement } from "./reconciliation/task-changes.js";

/** Each lost copy with data is compared with all others of its job. A larger group is rarely lost as a whole. */
const DATA_COPIES_MAX = 100;

/**
 * Whether a copy may serve while its replacement starts. One with data of its own may not, because the replacement
 * would lack its writes. Nor may one that its node stops by itself.
 */
export function mayServeUntilReplaced(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group || !areInterchangeable(alloc.Job, group) || isServiceWithVolume(alloc)) return false;
  return disconnectPolicy(alloc).stopAfterMs === undefined;
}

/** Whether a lost copy gets calls while no other serves. A node that sends them first probes the copy's machine. */
export function isLastResort(view: ReadView, alloc: Allocation): boolean {
  const node = view.get("nodes", alloc.NodeID);
  if (!node || !(isUnreachableNode(node) ? hasServedUntilLost(node, alloc) : runsSinceLoss(alloc))) return false;
  const group = groupThatWants(view, alloc);
  if (!group) return false;
  return mayServeUntilReplaced(alloc) || (group.Count <= DATA_COPIES_MAX && isStillTheOnlyCopy(view, node, alloc));
}

/**
 * Whether a copy that a reboot has stopped may start again beside its replacement. It has been healthy, and the
 * replacement may never be, as if an outside service accepts only the old machine's address.
 */
export const mayRestartBesideReplacement = (alloc: Allocation): boolean =>
  alloc.DeploymentStatus?.Healthy === true &&
  findGroup(alloc.Job, alloc.TaskGroup)?.Migrate?.StartFirst === true &&
  mayServeUntilReplaced(alloc);

/** The copy's group in the current job, unless a stop or a release has given the copy up. */
export function groupThatWants(view: ReadView, alloc: Allocation): TaskGroup | undefined {
  const job = view.get("jobs", jobKeyOf(alloc));
  const group = findGroup(job, alloc.TaskGroup);
  if (!job || !group || job.Stop || group.Count === 0 || job.CreateIndex !== alloc.Job.CreateIndex) return undefined;
  const { Migrate, StartFirst } = alloc.DesiredTransition ?? {};
  return (Migrate && !StartFirst) || isRetired(view, job, group, alloc) ? undefined : group;
}

/**
 * Whether a lost copy stays in the catalog. One with a volume often cannot start anywhere else, and its clients would
 * have no address for as long as its agent is stopped.
 */
export function staysRegistered(view: ReadView, alloc: Allocation): boolean {
  if (alloc.ClientStatus !== AllocClientStatus.lost || !isServiceWithVolume(alloc)) return false;
  const serves = (other: Allocation): boolean =>
    other.TaskGroup === alloc.TaskGroup && isKnownToServe(view, other, Infinity);
  return isLastResort(view, alloc) && !allocationsOfJob(view, alloc).some(serves);
}

const allocationsOfJob = (view: ReadView, { Namespace, JobID }: Allocation): readonly Allocation[] =>
  view.byIndex("allocations", "byJob", jobKey(Namespace, JobID));

/** Whether no replacement has started, and no restore, move or `volume detach` has taken the copy's data from it. */
function isStillTheOnlyCopy(view: ReadView, node: Node, alloc: Allocation): boolean {
  if (alloc.Job.Type !== JobType.service || losesVolume(view, node, alloc) || lacksCSIVolume(view, alloc)) return false;
  const next = alloc.NextAllocation ? view.get("allocations", alloc.NextAllocation) : undefined;
  if (alloc.NextAllocation && (!next || hasStarted(next))) return false;
  const hasReplaced = (other: Allocation): boolean =>
    other.Name === alloc.Name && other.CreateIndex > alloc.CreateIndex && hasStarted(other);
  return !allocationsOfJob(view, alloc).some(hasReplaced);
}

function lacksCSIVolume(view: ReadView, alloc: Allocation): boolean {
  const claims = view
    .byIndex("csiClaims", "byNode", alloc.NodeID)
    .filter(({ AllocID, Step }) => AllocID === alloc.ID && Step === CSIClaimStep.attached);
  return csiUses(alloc).some(({ name }) => !claims.some(({ VolumeID }) => VolumeID === name));
}

function hasServedUntilLost(node: Node, alloc: Allocation): boolean {
  // The registrations end with the node, before the scheduler has marked its allocations.
  const isAboutToBeLost = node.Status === NodeStatus.down && !terminalStatus(alloc);
  if (alloc.ClientStatus !== AllocClientStatus.lost && !isAboutToBeLost) return false;
  return hasServedAtLastReport(alloc);
}

/** An agent that has just started has not run the checks yet. If it leaves again, the earlier verdict has to do. */
export function hasServedAtLastReport(alloc: Allocation): boolean {
  const lastReport = { ...alloc, ClientStatus: AllocClientStatus.running, DesiredStatus: AllocDesiredStatus.run };
  const last = availability(lastReport, Infinity);
  return hasStarted(alloc) && (last === "serving" || (last === "unknown" && alloc.DeploymentStatus?.Healthy === true));
}

/**
 * Whether a returning node has kept the copy, whose tasks still run. It takes a while until the node has checked them
 * again, and has registered their services.
 */
function runsSinceLoss(alloc: Allocation): boolean {
  const lost = alloc.AllocStates?.findLast(({ Value }) => Value === AllocClientStatus.lost);
  if (!lost || availability(alloc, Infinity) === "down" || !hasStarted(alloc)) return false;
  const startsMs = Object.values(alloc.TaskStates ?? {}).map(({ StartedAt }) => parseTimestampMs(StartedAt ?? "") ?? 0);
  return startsMs.every((startMs) => startMs <= (parseTimestampMs(lost.Time) ?? 0));
}

/** The approved version serves until a release has promoted its canaries or, without any, has placed a copy. */
function isRetired(view: ReadView, job: Job, group: TaskGroup, { Job: own }: Allocation): boolean {
  if (!needsReplacement(own, job, group.Name)) return false;
  const approved = approvedVersion(view, job, group.Name);
  if (!approved || needsReplacement(own, approved, group.Name) || !usesDeployments(job, group)) return true;
  const release = deploymentOf(view, job)?.TaskGroups[group.Name];
  // The deployment of a stable version may have been collected.
  return job.Stable || (release !== undefined && release.PlacedAllocs > 0 && !lacksPromotion(release));
}

import { hasItems } from "@steppe/access";
import { hasSlot, lostWithNode, wasDrainedInOutage } from "@steppe/scheduler";
import { NS_PER_MS, NS_PER_SECOND } from "@steppe/shared";
import {
  hasTaggedVersion,
  isUnchangedCopy,
  jobFinished,
  jobKey,
  jobKeyOf,
  type ReadView,
  variableKey,
  versionKey,
} from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  clientTerminal,
  type Deployment,
  deploymentActive,
  disconnectPolicy,
  type EncryptedVariable,
  evalTerminal,
  EvalTrigger,
  imageWaitRecordOf,
  type Evaluation,
  findGroup,
  hasEndedInPart,
  hasStopAfter,
  isLostButMayRun,
  isUnreachableNode,
  type Job,
  JobType,
  KEPT_DISK_DAYS,
  type Node,
  NodeStatus,
  projectStatePath,
  runsOnEveryNode,
  serverTerminal,
} from "@steppe/structs";

import { diskWaitRecordOf } from "../evaluations/awaited-disks.js";
import { nodesByMachine } from "../machines.js";
import type { CopyRecords } from "./copy-records.js";

// What the garbage collector may delete. docs/reference/retention.md states the same rules for operators.

/** How long finished objects are kept, in milliseconds. */
export interface GarbageThresholds {
  readonly evaluationMs: number;
  /** The same for batch and sysbatch jobs. */
  readonly batchEvaluationMs: number;
  readonly jobMs: number;
  /** The same for stopped services and schedules, which people start again. */
  readonly stoppedJobMs: number;
  readonly deploymentMs: number;
  readonly nodeMs: number;
}

/** One run of the collector. */
export interface CollectionRun {
  readonly thresholds: GarbageThresholds;
  readonly nowMs: number;
  /** IDs of the nodes of the machines that are unreachable, and that only an operator can remove. */
  readonly awaitedNodes: ReadonlySet<string>;
  /** Keys of the jobs that an unfinished job names in `depends_on`. */
  readonly dependedOn: ReadonlySet<string>;
  /** Keys of the jobs that this run has deleted. Their allocations and evaluations follow at once. */
  readonly deletedJobs: ReadonlySet<string>;
  readonly copyRecords: CopyRecords;
}

const HOUR_MS = 3600e3;

/** The thresholds of jobs. An operator's `job_gc_threshold` applies to all of them. */
export const jobThresholds = (configuredMs?: number): Pick<GarbageThresholds, "jobMs" | "stoppedJobMs"> => ({
  jobMs: configuredMs ?? 4 * HOUR_MS,
  stoppedJobMs: configuredMs ?? 90 * 24 * HOUR_MS,
});

/** How long a job is kept once it has finished or is stopped. In a deleted namespace nobody can start it again. */
export function jobKeptMs(view: ReadView, job: Job, thresholds: ReturnType<typeof jobThresholds>): number {
  const runsOnce = job.ParentID !== "" || (isBatch(job.Type) && !job.Periodic && !job.ParameterizedJob);
  return runsOnce || !view.get("namespaces", job.Namespace) ? thresholds.jobMs : thresholds.stoppedJobMs;
}

export function isGarbageJob(view: ReadView, job: Job, run: CollectionRun): boolean {
  const key = jobKey(job.Namespace, job.ID);
  if (!jobFinished(job)) return false;
  const keptMs = jobKeptMs(view, job, run.thresholds);
  const isOld = (timeNs: number): boolean => olderThan(run, timeNs, keptMs);
  if (!isOld(job.SubmitTime) || run.dependedOn.has(key)) return false;
  // A copy is stopped, but waits for its switch. The next import deletes it if the original is gone.
  if (isUnchangedCopy(view, "job", `${job.Namespace}/${job.ID}`)) return false;
  if (hasTaggedVersion(job, view.withPrefix("jobVersions", `${key}\0`))) return false;
  return (
    view.byIndex("jobs", "byParent", key).length === 0 &&
    view.byIndex("evaluations", "byJob", key).every((row) => evalTerminal(row) && isOld(row.ModifyTime)) &&
    view.byIndex("allocations", "byJob", key).every((row) => hasEnded(view, row, run) && isOld(row.ModifyTime))
  );
}

/** An allocation can be deleted when it has stopped and the scheduler would decide the same without it. */
export function isGarbageAllocation(view: ReadView, alloc: Allocation, run: CollectionRun): boolean {
  if (!hasEnded(view, alloc, run)) return false;
  const key = jobKeyOf(alloc);
  if (!olderThan(run, alloc.ModifyTime, historyMs(run, key, alloc.Job.Type))) return false;
  const isLost = alloc.ClientStatus === AllocClientStatus.lost && !alloc.NextAllocation;
  // For this long a lost allocation may still run on its node, and holds back its replacement.
  if (isLost && !olderThan(run, alloc.ModifyTime, disconnectPolicy(alloc).stopAfterMs ?? 0)) return false;
  const job = view.get("jobs", key);
  if (!job) return true;
  // Finished batch work must not run again, and is what `condition = "complete"` counts.
  if (isBatch(job.Type)) return job.Stop && !run.dependedOn.has(key);
  if (job.Stop) return !run.copyRecords.has(view, job, alloc);
  const deployment = alloc.DeploymentID ? view.get("deployments", alloc.DeploymentID) : undefined;
  if (deployment && deploymentActive(deployment)) return false;
  if (run.copyRecords.has(view, job, alloc)) return false;
  // A replacement that has not started may still fetch the ephemeral disk.
  if (alloc.NextAllocation)
    return view.get("allocations", alloc.NextAllocation)?.ClientStatus !== AllocClientStatus.pending;
  // A failed allocation carries the reschedule attempts and their delay.
  return alloc.ClientStatus !== AllocClientStatus.failed || serverTerminal(alloc);
}

export function isGarbageEvaluation(view: ReadView, evaluation: Evaluation, run: CollectionRun): boolean {
  const keptMs = historyMs(run, jobKeyOf(evaluation), evaluation.Type);
  return (
    evalTerminal(evaluation) &&
    olderThan(run, evaluation.ModifyTime, keptMs) &&
    view.byIndex("allocations", "byEval", evaluation.ID).length === 0 &&
    !recordsCurrentDiskWait(view, evaluation) &&
    !recordsCurrentImageWait(view, evaluation) &&
    !recordsLastProjectStop(view, evaluation)
  );
}

function recordsCurrentImageWait(view: ReadView, { ID, AwaitedImages, Namespace, JobID }: Evaluation): boolean {
  const key = jobKey(Namespace, JobID);
  const job = AwaitedImages ? view.get("jobs", key) : undefined;
  return job !== undefined && imageWaitRecordOf(job, view.byIndex("evaluations", "byJob", key))?.ID === ID;
}

/** A `compose up` that has started before the stop learns of it from this evaluation, however long the run waits. */
function recordsLastProjectStop(view: ReadView, evaluation: Evaluation): boolean {
  const { Namespace, JobID, TriggeredBy, CreateIndex } = evaluation;
  return (
    TriggeredBy === EvalTrigger.jobDeregister &&
    view.get("variables", variableKey(Namespace, projectStatePath(JobID))) !== undefined &&
    !hasStopAfter(view.byIndex("evaluations", "byJob", jobKeyOf(evaluation)), CreateIndex)
  );
}

/** What a Compose project's first run leaves if it is killed before its first write. */
export function isGarbageVariable(_: ReadView, variable: EncryptedVariable, run: CollectionRun): boolean {
  const { Path, Lock, ModifyTime, FreeAtMs } = variable;
  if (Lock || hasItems(variable) || Path !== projectStatePath(Path.split("/")[2] ?? "")) return false;
  // The expiry of a lock sets only `FreeAtMs`.
  return olderThan(run, Math.max(ModifyTime, FreeAtMs * NS_PER_MS), run.thresholds.evaluationMs);
}

function recordsCurrentDiskWait(view: ReadView, { ID, AwaitedDisks, Namespace, JobID }: Evaluation): boolean {
  const key = jobKey(Namespace, JobID);
  if (!AwaitedDisks || !view.get("jobs", key)) return false;
  return diskWaitRecordOf(view.byIndex("evaluations", "byJob", key))?.ID === ID;
}

export function isGarbageDeployment(view: ReadView, deployment: Deployment, run: CollectionRun): boolean {
  if (deploymentActive(deployment) || !olderThan(run, deployment.ModifyTime, run.thresholds.deploymentMs)) return false;
  const key = jobKeyOf(deployment);
  const job = view.get("jobs", key);
  // A failed deployment is all that keeps the scheduler from rolling out the rest of its version.
  const isOfCurrentVersion =
    job?.Stop === false && job.CreateIndex === deployment.JobCreateIndex && job.Version === deployment.JobVersion;
  const isNewest = (): boolean =>
    view.byIndex("deployments", "byJob", key).every(({ CreateIndex }) => CreateIndex <= deployment.CreateIndex);
  if (isOfCurrentVersion && isNewest()) return false;
  // Nothing else records that a version of a Compose project was healthy in part.
  if (hasEndedInPart(deployment) && job?.CreateIndex === deployment.JobCreateIndex) {
    const { Namespace, JobID, JobVersion } = deployment;
    if (view.get("jobVersions", versionKey(Namespace, JobID, JobVersion))) return false;
  }
  return view.byIndex("allocations", "byDeployment", deployment.ID).every(clientTerminal);
}

/** `cluster remove` gives up the lost allocations of these nodes. For any other node, its collection does that. */
export function findAwaitedNodes(view: ReadView): Set<string> {
  const awaited = [...nodesByMachine(view)].flatMap(([id, nodes]) => {
    const machine = view.get("machines", id);
    return machine && !machine.Removed && !machine.Ephemeral && nodes.every(isUnreachableNode) ? nodes : [];
  });
  return new Set(awaited.map(({ ID }) => ID));
}

export function isGarbageNode(view: ReadView, node: Node, run: CollectionRun): boolean {
  const isOver = (alloc: Allocation): boolean =>
    run.awaitedNodes.has(node.ID) ? hasEnded(view, alloc, run) : clientTerminal(alloc);
  return (
    node.Status === NodeStatus.down &&
    olderThan(run, node.StatusUpdatedAt * NS_PER_SECOND, run.thresholds.nodeMs) &&
    // The Controller removes a host together with its node.
    view.get("controllerHosts", node.ID) === undefined &&
    view.byIndex("csiClaims", "byNode", node.ID).length === 0 &&
    view.byIndex("hostVolumes", "byNode", node.ID).length === 0 &&
    view.byIndex("allocations", "byNode", node.ID).every(isOver) &&
    (wasDrainedInOutage(node) || !lostWithNode(view, node).some((alloc) => awaitsItsNode(view, alloc, run)))
  );
}

/** A collected node returns as a new one, which stops its lost allocations even if nothing has replaced them. */
function awaitsItsNode(view: ReadView, alloc: Allocation, run: CollectionRun): boolean {
  const job = view.get("jobs", jobKeyOf(alloc));
  const group = findGroup(job, alloc.TaskGroup);
  if (!job || job.Stop || !group || !hasSlot(alloc, group)) return false;
  // Such a copy is never replaced, so a fleet would keep every node that it has ever had.
  if (runsOnEveryNode(job) && olderThan(run, alloc.ModifyTime, KEPT_DISK_DAYS * 24 * HOUR_MS)) return false;
  return run.copyRecords.has(view, job, alloc);
}

/** A lost allocation is the only record from which `job stop` and `node drain` know that a copy may still run. */
const hasEnded = (view: ReadView, alloc: Allocation, { nowMs }: CollectionRun): boolean =>
  clientTerminal(alloc) && !isLostButMayRun(alloc, view.get("nodes", alloc.NodeID), nowMs);

const isBatch = (type: string): boolean => type === JobType.batch || type === JobType.sysbatch;

/** How long a job's finished allocations and evaluations are kept. */
function historyMs({ thresholds, deletedJobs }: CollectionRun, key: string, type: string): number {
  if (deletedJobs.has(key)) return 0;
  return isBatch(type) ? thresholds.batchEvaluationMs : thresholds.evaluationMs;
}

function olderThan({ nowMs }: CollectionRun, timeNs: number, ageMs: number): boolean {
  return ageMs <= 0 || nowMs - timeNs / NS_PER_MS >= ageMs;
}

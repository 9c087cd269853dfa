import type { Allocation } from "./allocations/allocation.js";
import type { TaskState } from "./allocations/task-state.js";
import type { Deployment } from "./deployments.js";
import type { Evaluation } from "./evaluations/evaluation.js";
import type { Job, JobInput } from "./jobs/job.js";
import { keepsFiles } from "./jobs/task-group.js";
import type { Node } from "./nodes/node.js";

export const JobType = {
  service: "service",
  batch: "batch",
  system: "system",
  sysbatch: "sysbatch",
  core: "_core",
} as const;

export const JobStatus = { pending: "pending", running: "running", dead: "dead" } as const;

/** Priorities that jobs may have. */
export const JOB_MIN_PRIORITY = 1;
export const JOB_DEFAULT_PRIORITY = 50;
export const JOB_MAX_PRIORITY = 100;

/** Separates a parent's ID from a child's: `cron/periodic-1700000000`, `param/dispatch-1700000000-1a2b3c4d`. */
export const PERIODIC_LAUNCH_SUFFIX = "/periodic-";
export const DISPATCH_LAUNCH_SUFFIX = "/dispatch-";

export const EvalStatus = {
  pending: "pending",
  blocked: "blocked",
  complete: "complete",
  failed: "failed",
  canceled: "canceled",
} as const;

export const EvalTrigger = {
  jobRegister: "job-register",
  jobDeregister: "job-deregister",
  jobScaling: "job-scaling",
  periodicJob: "periodic-job",
  nodeDrain: "node-drain",
  nodeUpdate: "node-update",
  allocStop: "alloc-stop",
  scheduled: "scheduled",
  rollingUpdate: "rolling-update",
  deploymentWatcher: "deployment-watcher",
  failedFollowUp: "failed-follow-up",
  maxPlans: "max-plan-attempts",
  retryFailedAlloc: "alloc-failure",
  allocReschedule: "alloc-reschedule",
  queuedAllocs: "queued-allocs",
  preemption: "preemption",
  reconnect: "reconnect",
  maxDisconnectTimeout: "max-disconnect-timeout",
  stopOrder: "stop-order",
  imagePull: "image-pull",
  imagePullRetry: "image-pull-retry",
} as const;

export const AllocDesiredStatus = { run: "run", stop: "stop", evict: "evict" } as const;

export const AllocClientStatus = {
  pending: "pending",
  running: "running",
  complete: "complete",
  failed: "failed",
  lost: "lost",
  unknown: "unknown",
} as const;
export type AllocClientStatus = (typeof AllocClientStatus)[keyof typeof AllocClientStatus];

export const TaskStateName = { pending: "pending", running: "running", dead: "dead" } as const;

export const RollingRestartStatus = {
  waiting: "waiting",
  restarting: "restarting",
  failed: "failed",
  done: "done",
} as const;

/** `starting`: tasks run and no check fails, but not yet for `min_healthy_time`. `unknown`: a check has no result. */
export const PresentHealth = {
  healthy: "healthy",
  starting: "starting",
  unhealthy: "unhealthy",
  unknown: "unknown",
} as const;
export type PresentHealth = keyof typeof PresentHealth;

export const NodeStatus = {
  initializing: "initializing",
  ready: "ready",
  down: "down",
  disconnected: "disconnected",
} as const;

export const NodeEligibility = { eligible: "eligible", ineligible: "ineligible" } as const;

export const DrainStatus = { draining: "draining", complete: "complete", canceled: "canceled" } as const;

export const DeploymentStatus = {
  running: "running",
  paused: "paused",
  failed: "failed",
  successful: "successful",
  cancelled: "cancelled",
  initializing: "initializing",
  pending: "pending",
  blocked: "blocked",
  unblocking: "unblocking",
} as const;

export const DeploymentStatusDescription = {
  running: "Deployment is running",
  runningNeedsPromotion: "Deployment is running but requires manual promotion",
  runningAutoPromotion: "Deployment is running pending automatic promotion",
  /** Only this description records that the canaries of a Compose release get requests. */
  runningObserved: "Deployment is running, and its canaries get requests before their automatic promotion",
  paused: "Deployment is paused",
  successful: "Deployment completed successfully",
  stoppedJob: "Cancelled because job is stopped",
  newerJob: "Cancelled due to newer version of job",
  /** The names of the groups that are not healthy follow. */
  endedInPart: "Finished, except for",
  failedAllocations: "Failed due to unhealthy allocations",
  /** The name of the group and the reason follow. */
  failedPull: "Failed before it replaced an old copy of group",
  progressDeadline: "Failed due to progress deadline",
  pending: "Deployment is pending, waiting for peer region",
  blocked: "Deployment is complete but waiting for peer region",
  unblocking: "Deployment is unblocking remaining regions",
  failedByPeer: "Failed because of an error in peer region",
  failedByUser: "Deployment marked as failed",
} as const;

/** Whether the servers registered another version when the deployment failed. Only its description records that. */
export const wasReverted = ({ StatusDescription }: Pick<Deployment, "StatusDescription">): boolean =>
  / - rolling (back|forward) to /.test(StatusDescription);

const IMAGE_WAIT = "; an old copy of group ";

/** Why a running deployment does not replace a copy yet, if it waits for a pull. Only its description records that. */
export function imageWaitOf({ Status, StatusDescription }: DescribedStatus): string | undefined {
  const at = Status === DeploymentStatus.running ? StatusDescription.indexOf(IMAGE_WAIT) : -1;
  return at < 0 ? undefined : StatusDescription.slice(at + "; ".length);
}

/** A running deployment's description while `group`, or a system job's copy, waits for a pull, or while none does. */
export function withImageWait({ StatusDescription }: DescribedStatus, group?: string, nodeID?: string): string {
  const [plain = ""] = StatusDescription.split(IMAGE_WAIT);
  if (group === undefined) return plain;
  const puller = nodeID ? "that node" : "the new node";
  return `${plain}${IMAGE_WAIT}${groupOnNode(group, nodeID)} stays until ${puller} has pulled the images`;
}

/** Names a group in a sentence about a pull, and for a system job the node. */
export const groupOnNode = (group: string, nodeID?: string): string =>
  nodeID ? `${group} on node ${nodeID.slice(0, 8)}` : group;

/** Whether the servers have ended a Compose project's deployment without the unchanged services that were down. */
export const hasEndedInPart = (deployment: Pick<Deployment, "Status" | "StatusDescription"> | undefined): boolean =>
  deployment?.Status === DeploymentStatus.cancelled &&
  deployment.StatusDescription.startsWith(DeploymentStatusDescription.endedInPart);

/** A running deployment's description. The argument has the `AutoPromote` setting of each group with canaries. */
export function runningDescription(autoPromotes: readonly boolean[]): string {
  if (autoPromotes.length === 0) return DeploymentStatusDescription.running;
  return autoPromotes.every(Boolean)
    ? DeploymentStatusDescription.runningAutoPromotion
    : DeploymentStatusDescription.runningNeedsPromotion;
}

/** The names of the pools that always exist, and the default namespace. */
export const NODE_POOL_ALL = "all";
export const NODE_POOL_DEFAULT = "default";
export const NAMESPACE_DEFAULT = "default";

/** Whether the allocation is terminal on either side: the servers have stopped it, or it has finished on the client. */
export const terminalStatus = (alloc: Pick<Allocation, "DesiredStatus" | "ClientStatus">): boolean =>
  serverTerminal(alloc) || clientTerminal(alloc);

/** The server wants the allocation to stop. */
export const serverTerminal = (alloc: Pick<Allocation, "DesiredStatus">): boolean =>
  alloc.DesiredStatus === AllocDesiredStatus.stop || alloc.DesiredStatus === AllocDesiredStatus.evict;

/** The allocation has finished on the client, or its node is lost, so its resources are free. */
export const clientTerminal = (alloc: Pick<Allocation, "ClientStatus">): boolean =>
  alloc.ClientStatus === AllocClientStatus.complete ||
  alloc.ClientStatus === AllocClientStatus.failed ||
  alloc.ClientStatus === AllocClientStatus.lost;

/** Whether the evaluation has a final status. `blocked` is not final. */
export const evalTerminal = (evaluation: Pick<Evaluation, "Status">): boolean =>
  evaluation.Status === EvalStatus.complete ||
  evaluation.Status === EvalStatus.failed ||
  evaluation.Status === EvalStatus.canceled;

/** Whether one of a job's `evaluations` records a stop or a purge after `index`. */
export const hasStopAfter = (
  evaluations: readonly Pick<Evaluation, "TriggeredBy" | "CreateIndex">[],
  index: number,
): boolean =>
  evaluations.some(({ TriggeredBy, CreateIndex }) => TriggeredBy === EvalTrigger.jobDeregister && CreateIndex > index);

/** Whether the deployment has not yet reached a final status. */
export const deploymentActive = (deployment: Pick<Deployment, "Status">): boolean =>
  deployment.Status !== DeploymentStatus.failed &&
  deployment.Status !== DeploymentStatus.successful &&
  deployment.Status !== DeploymentStatus.cancelled;

/** Periodic and parameterized jobs are templates for child jobs, and are never evaluated themselves. */
export const isPeriodic = (job: Pick<Job, "Periodic">): boolean => job.Periodic !== null;
export const isParameterized = (job: Pick<Job, "ParameterizedJob" | "Dispatched">): boolean =>
  job.ParameterizedJob !== null && !job.Dispatched;

export const runsOnEveryNode = ({ Type }: Pick<Job, "Type">): boolean =>
  Type === JobType.system || Type === JobType.sysbatch;

/** Whether registering the job creates an evaluation. */
export const needsEvaluation = (job: Pick<Job, "Periodic" | "ParameterizedJob" | "Dispatched">): boolean =>
  !isPeriodic(job) && !isParameterized(job);

/** Whether a drain or `alloc stop` has stopped the allocation. It then reports `complete` with its work unfinished. */
export const wasInterrupted = (alloc: Pick<Allocation, "DesiredStatus" | "DesiredTransition">): boolean =>
  alloc.DesiredStatus === AllocDesiredStatus.stop && alloc.DesiredTransition?.Migrate === true;

/** Begins the `DesiredDescription` of a lost allocation. It stays when a node returns and reports another status. */
export const LOST_SINCE = "alloc is lost since";

/** Whether the allocation has failed, and the servers have neither stopped nor replaced it. */
export const awaitsReschedule = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.failed && !serverTerminal(alloc) && !alloc.NextAllocation;

/** Whether the allocation was drained, lost or preempted, and has no replacement yet. */
export const lacksReplacement = (
  alloc: Pick<
    Allocation,
    "ClientStatus" | "DesiredStatus" | "DesiredDescription" | "DesiredTransition" | "NextAllocation"
  >,
): boolean =>
  !alloc.NextAllocation &&
  (wasInterrupted(alloc) ||
    alloc.ClientStatus === AllocClientStatus.lost ||
    alloc.DesiredDescription?.startsWith(LOST_SINCE) === true ||
    alloc.DesiredStatus === AllocDesiredStatus.evict);

/** The servers have stopped the allocation, and its node has not reported the end. */
export const isStopping = (alloc: Pick<Allocation, "DesiredStatus" | "ClientStatus">): boolean =>
  serverTerminal(alloc) && !clientTerminal(alloc);

/** Promotion clears the flag, except that of a trial canary. */
export const isCanary = (alloc: Pick<Allocation, "DeploymentStatus">): boolean =>
  alloc.DeploymentStatus?.Canary === true;

/**
 * The canary of a service with a sticky disk. It runs beside the copy that has the files, so it never becomes a copy:
 * after the promotion each copy is replaced with its own disk.
 */
export function isTrialCanary(alloc: Pick<Allocation, "DeploymentStatus" | "Job" | "TaskGroup">): boolean {
  if (!isCanary(alloc) || alloc.Job.Type !== JobType.service) return false;
  return alloc.Job.TaskGroups.some((group) => group.Name === alloc.TaskGroup && keepsFiles(alloc.Job, group));
}

/** Whether the servers know that one of the allocation's tasks has started. */
export const hasStarted = (alloc: Pick<Allocation, "ClientStatus" | "TaskStates">): boolean =>
  alloc.ClientStatus === AllocClientStatus.running ||
  Object.values(alloc.TaskStates ?? {}).some(({ StartedAt }) => Boolean(StartedAt));

/** The IDs of the allocations that this one follows, newest first. It waits for them, and one of them has its disk. */
export const predecessorsOf = (alloc: Pick<Allocation, "PreviousAllocation" | "EarlierAllocations">): string[] =>
  alloc.PreviousAllocation ? [alloc.PreviousAllocation, ...(alloc.EarlierAllocations ?? [])] : [];

/** What the servers add to a node's assignment of a replacement. Older servers add nothing. */
export interface AssignedWait {
  /** The ID of a predecessor that is still stopping on another node. */
  readonly AwaitedAllocation?: string | undefined;
}

/** The `ClientDescription` of an allocation that `max_run_duration` has ended. Its status is `complete`. */
export const RUN_LIMIT_DESCRIPTION = "Allocation exceeded max_run_duration";

/** Whether the tasks have done their work. An allocation that was stopped or ran out of time reports `complete` too. */
export const hasSucceeded = (
  alloc: Pick<Allocation, "DesiredStatus" | "ClientStatus" | "ClientDescription" | "TaskStates">,
): boolean =>
  alloc.ClientStatus === AllocClientStatus.complete &&
  alloc.DesiredStatus === AllocDesiredStatus.run &&
  alloc.ClientDescription !== RUN_LIMIT_DESCRIPTION &&
  !Object.values(alloc.TaskStates ?? {}).some(wasCutShort);

/** The task only served others, which have ended: it is a sidecar, or its group has a leader task. */
const hasOutlivedItsUse = ({ Events }: TaskState): boolean =>
  Events?.some(({ Type }) => Type === "Main Tasks Dead" || Type === "Leader Task Dead") ?? false;

/**
 * Whether a dead task was ended by a stop, and not by the end of the tasks that it serves. A restore can make the
 * servers want an allocation that they have stopped since the snapshot, so `DesiredStatus` alone does not tell.
 */
export function wasCutShort(state: TaskState | null | undefined): boolean {
  const types = state?.Events?.map(({ Type }) => Type) ?? [];
  if (!state || types.length === 0 || hasOutlivedItsUse(state)) return false;
  const hasRun = Boolean(state.StartedAt) || types.includes("Terminated");
  return !hasRun || types.at(-1) === "Killed" || types.at(-1) === "Restarting";
}

/** Like `hasSucceeded`, but also true if a stop has reached the servers or the node after the tasks had finished. */
export function hasDoneItsWork(
  alloc: Pick<Allocation, "DesiredStatus" | "ClientStatus" | "ClientDescription" | "TaskStates">,
): boolean {
  if (hasSucceeded(alloc)) return true;
  if (alloc.ClientStatus !== AllocClientStatus.complete || alloc.ClientDescription === RUN_LIMIT_DESCRIPTION)
    return false;
  const states = Object.values(alloc.TaskStates ?? {}).filter((state) => state && !hasOutlivedItsUse(state));
  return (
    states.length > 0 &&
    states.every(
      ({ Events }) => Events?.at(-1)?.Type === "Terminated" && !Events.some(({ Type }) => Type === "Killing"),
    )
  );
}

/**
 * A silent node has stopped sending heartbeats, and is not down yet. It keeps its allocations and its status `ready`,
 * but gets no new allocations, and no traffic that another instance can serve.
 */
export const isSilentNode = (node: Pick<Node, "SilentSince"> | undefined): boolean => Boolean(node?.SilentSince);

export const SHUTDOWN_ATTRIBUTE = "unique.steppe.shutting_down";

/**
 * The node's machine shuts down, so the node is silent despite its heartbeats. Making it ineligible was rejected: that
 * is the operator's decision, and lets a replacement start without its sticky disk.
 */
export const isShuttingDown = (node: Pick<Node, "Attributes"> | undefined): boolean =>
  node?.Attributes?.[SHUTDOWN_ATTRIBUTE] !== undefined;

/** The status for people to read. */
export const shownNodeStatus = (node: Pick<Node, "Status" | "SilentSince">): string =>
  isSilentNode(node) ? "silent" : node.Status;

/** The servers have given up waiting for the node's heartbeat. */
export const isUnreachableNode = ({ Status }: Pick<Node, "Status">): boolean =>
  Status === NodeStatus.down || Status === NodeStatus.disconnected;

/** The node is silent, or the servers have given it up. */
export const isUnresponsiveNode = (node: Pick<Node, "Status" | "SilentSince">): boolean =>
  isSilentNode(node) || isUnreachableNode(node);

/** Whether a write has added or removed a node, or has changed its status or its silence. */
export const changesNodeStatus = (before: Node | undefined, after: Node | undefined): boolean =>
  (before && shownNodeStatus(before)) !== (after && shownNodeStatus(after));

/** The node can take new allocations. */
export const nodeReady = (
  node: Pick<Node, "Status" | "SilentSince" | "DrainStrategy" | "SchedulingEligibility">,
): boolean =>
  node.Status === NodeStatus.ready &&
  !isSilentNode(node) &&
  node.DrainStrategy === null &&
  node.SchedulingEligibility === NodeEligibility.eligible;

/** Ends the name of an exhausted dimension if the node never gives out that port, so that waiting does not help. */
export const RESERVED_BY_NODE = " (reserved by the node)";

type DescribedStatus = Pick<Deployment, "Status" | "StatusDescription">;

/** Whether a multiregion deployment waits for more than its turn. The leader then adds a reason to its description. */
export const isHeldUpByRegion = ({ Status, StatusDescription }: DescribedStatus): boolean =>
  (Status === "pending" || Status === "blocked") &&
  StatusDescription.startsWith(`${DeploymentStatusDescription[Status]}: `);

export const hasFailedByPeer = (deployment: DescribedStatus | undefined): boolean =>
  deployment?.StatusDescription.startsWith(DeploymentStatusDescription.failedByPeer) === true;

export const regionsOf = (job: Pick<JobInput, "Multiregion"> | undefined): string[] =>
  (job?.Multiregion?.Regions ?? []).map(({ Name }) => Name ?? "");

import { awaitsPromotion, describeRollingRestarts } from "@steppe/leader";
import { NS_PER_MS } from "@steppe/shared";
import {
  type Allocation,
  type AllocationProblem,
  type AwaitedDisk,
  type AwaitedImages,
  clientTerminal,
  deploymentActive,
  DeploymentStatus,
  describeAwaited,
  describeAwaitedImages,
  EvalStatus,
  type Evaluation,
  failureReason,
  isServing,
  isRunRecord,
  type Job,
  type JobHealth,
  JobHealthState,
  JobType,
  lastFailure,
  needsEvaluation,
  placementFailureReason,
  PresentHealth,
  reportedHealth,
  runOutcome,
  stopReason,
  type TaskFailure,
  restartsOf,
} from "@steppe/structs";
import { isFullyRunning } from "@steppe/scheduler";

import {
  allocationProblems,
  currentAllocations,
  hasUnhealthyVerdict,
  type ProblemFacts,
  PROBLEMS_MAX,
  willBeRescheduled,
} from "../allocations/allocation-problems.js";
import { crashingUntil, UNTIL_CHANGED_NS } from "../allocations/crash.js";

/** The inputs from which a job's health is computed. */
export interface JobFacts extends ProblemFacts {
  readonly evaluations: readonly Evaluation[];
  readonly awaitedDisks?: readonly AwaitedDisk[];
  readonly awaitedImages?: readonly AwaitedImages[];
  readonly approvedCountOf?: (groupName: string) => number | undefined;
  /** Says that the group's volumes are on a node that is down or removed, if they are. */
  readonly strandedVolumesOf?: (groupName: string) => string | undefined;
  /** For a periodic or parameterized job, the health of its last finished child. */
  readonly lastRun: Pick<JobHealth, "State" | "Description"> | undefined;
}

/** A job counts as crashing for ten minutes after a crash. After this time it may already have recovered. */
export const CRASH_FADES_NS = 60e9;

type Finding = readonly [state: JobHealthState, description: string];

interface Obstacle {
  /** `placement`: a group has found no node. */
  readonly kind: "dependency" | "resources" | "placement";
  readonly text: string;
}

/**
 * A job's health as one state with a description. The job's status is not enough, because it is `running` even for a
 * service that crashes every few seconds.
 */
export function healthOf(facts: JobFacts): JobHealth {
  const { allocations, nowMs } = facts;
  const current = currentAllocations(allocations);
  const failure = lastFailure(current.length > 0 ? current : allocations);
  const restarts = current.reduce((sum, alloc) => sum + retriesOf(alloc), 0);
  const nowNs = nowMs * NS_PER_MS;
  const crashes = current.map((alloc) => [alloc, crashingUntil(alloc)] as const).filter(([, until]) => until > nowNs);
  const crashing = new Set(crashes.map(([alloc]) => alloc));
  for (const alloc of current) if (isCrashLoop(facts, alloc)) crashing.add(alloc);
  const problems = facts.job.Stop ? [] : allocationProblems(facts);
  const findings = { ...facts, current, failure, crashing, problems };
  const [State, Description] = find(findings);
  const ValidUntil = crashes.reduce((first, [, until]) => Math.min(first, until), UNTIL_CHANGED_NS);
  const Recovered =
    State === JobHealthState.crashing &&
    hasStoppedCrashing(findings) &&
    !incomplete({ ...findings, problems: problems.filter(({ Kind }) => Kind !== "restarting") });
  return {
    State,
    Description,
    Restarts: restarts,
    Unhealthy: unhealthyIn(facts, current, problems),
    LastFailure: failure ?? null,
    ...(problems.length > 0 && { Problems: problems.slice(0, PROBLEMS_MAX) }),
    ...(Recovered && { Recovered }),
    ...(ValidUntil < UNTIL_CHANGED_NS && { ValidUntil }),
  };
}

export const allRun = (allocations: readonly Allocation[]): boolean =>
  allocations.every((alloc) => isFullyRunning(alloc) || alloc.ClientStatus === "complete");

export const hasStoppedCrashing = (facts: Pick<Findings, "allocations" | "current" | "nowMs">): boolean =>
  allRun(facts.current) && facts.nowMs * NS_PER_MS - (lastFailure(facts.allocations)?.Time ?? 0) >= CRASH_FADES_NS;

/** Whether a failed allocation is one of a series that the scheduler continues. */
const isCrashLoop = (facts: JobFacts, alloc: Allocation): boolean =>
  ((alloc.RescheduleTracker?.Events?.length ?? 0) > 0 || !!alloc.FollowupEvalID) && willBeRescheduled(facts, alloc);

/** Counts, by group, the non-terminal allocations that are unhealthy, crash or fail a check. */
function unhealthyIn(
  facts: JobFacts,
  current: readonly Allocation[],
  problems: readonly AllocationProblem[],
): Record<string, number> {
  const failing = new Set(
    problems.filter(({ Kind }) => Kind === "check" || Kind === "restarting").map((p) => p.AllocID),
  );
  const counts: Record<string, number> = {};
  for (const alloc of current)
    if (!clientTerminal(alloc) && (hasUnhealthyVerdict(facts, alloc) || failing.has(alloc.ID)))
      counts[alloc.TaskGroup] = (counts[alloc.TaskGroup] ?? 0) + 1;
  return counts;
}

interface Findings extends JobFacts {
  /** The allocations that are neither stopped nor replaced. */
  readonly current: readonly Allocation[];
  readonly failure: TaskFailure | undefined;
  readonly crashing: ReadonlySet<Allocation>;
  readonly problems: readonly AllocationProblem[];
}

function find(facts: Findings): Finding {
  const { job, lastRun } = facts;
  if (job.Stop) return [JobHealthState.stopped, job.StatusDescription];
  if (!needsEvaluation(job))
    return lastRun?.State === JobHealthState.failed || lastRun?.State === JobHealthState.crashing
      ? [
          JobHealthState.degraded,
          `its last run has failed${lastRun.Description === "" ? "" : `: ${lastRun.Description}`}`,
        ]
      : [JobHealthState.healthy, ""];
  const [state, description] = crashed(facts) ??
    ended(facts) ??
    rollingOut(facts) ??
    pulling(facts) ??
    incomplete(facts) ?? [JobHealthState.healthy, ""];
  const [restarts] = describeRollingRestarts(job, facts.allocations, facts.approvedCountOf);
  if (restarts === undefined) return (state === JobHealthState.healthy && unchecked(facts)) || [state, description];
  return state === JobHealthState.healthy
    ? [JobHealthState.deploying, restarts]
    : [state, `${description}; ${restarts}`];
}

/** A copy that starts outside a deployment is no problem yet, but a database may still replay its log. */
function unchecked({ current }: Findings): Finding | undefined {
  const failing: unknown[] = [PresentHealth.unknown, PresentHealth.unhealthy];
  const copy = current.find((alloc) => isFullyRunning(alloc) && failing.includes(reportedHealth(alloc)));
  return copy && [JobHealthState.deploying, `${copy.Name} has not passed its checks yet`];
}

function crashed(facts: Findings): Finding | undefined {
  const { crashing, failure } = facts;
  // An older crash may have ended, and would hide the cause of a release's failure.
  const all = [...crashing];
  const latest = lastFailure(all);
  const first = all.find(({ ID }) => ID === latest?.AllocID) ?? all[0];
  if (first === undefined) return undefined;
  const others = crashing.size === 1 ? "" : ` and ${crashing.size - 1} more`;
  const cause = latest ?? failure;
  const because = cause === undefined ? "" : `: ${cause.Message}`;
  const restarts = retriesOf(first);
  const history = restarts === 0 ? "will be rescheduled" : `restarted ${times(restarts)}`;
  // A group without a node, such as a database, is often the reason why the others crash.
  const obstacle = blocked(facts);
  const unplaced = obstacle?.kind === "placement" ? `; ${obstacle.text}` : "";
  return [JobHealthState.crashing, `${first.Name}${others} ${history}${because}${unplaced}`];
}

const retriesOf = (alloc: Allocation): number => restartsOf(alloc) + (alloc.RescheduleTracker?.Events?.length ?? 0);

/** The finding for a job of which nothing runs or will start by itself. */
function ended(facts: Findings): Finding | undefined {
  const { job, allocations, current, failure, deployment } = facts;
  if (current.some((alloc) => !clientTerminal(alloc) || willBeRescheduled(facts, alloc))) return undefined;
  if (isRunRecord(job)) return [JobHealthState.complete, ""];
  const failed = current.filter((alloc) => alloc.ClientStatus !== "complete");
  if (failed.length > 0 && (job.Status === "dead" || job.Type === JobType.service || job.Type === JobType.system))
    return [JobHealthState.failed, failure?.Message ?? `${failed[0]?.Name} is ${failed[0]?.ClientStatus}`];
  if (job.Status !== "dead") return undefined;
  const isBatch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  if (isBatch && allocations.length > 0) return outcomeOfLastRun(allocations);
  // A deployment that fails before its first placement leaves the job dead, although nobody has stopped it.
  const isRejected = deployment?.JobVersion === job.Version && deployment.Status === DeploymentStatus.failed;
  return isRejected ? undefined : [JobHealthState.stopped, ""];
}

function outcomeOfLastRun(allocations: readonly Allocation[]): Finding {
  const { Job: version } = allocations.reduce((a, b) => (b.Job.JobModifyIndex > a.Job.JobModifyIndex ? b : a));
  const own = allocations.filter(({ Job }) => Job.JobModifyIndex === version.JobModifyIndex);
  const outcome = runOutcome(
    version,
    own.sort((a, b) => a.CreateIndex - b.CreateIndex),
  );
  if (outcome.status === "complete") return [JobHealthState.complete, ""];
  if (outcome.status === "stopped") return [JobHealthState.stopped, stopReason(outcome.missing)];
  const { allocation } = outcome;
  return [JobHealthState.failed, failureReason(allocation).replace(/^it /, () => `${allocation.Name} `)];
}

function rollingOut(facts: Findings): Finding | undefined {
  const { job, deployment, current, problems } = facts;
  if (deployment === undefined || deployment.JobVersion !== job.Version) return undefined;
  const { Status: status, StatusDescription: description } = deployment;
  const problem = describeProblems(problems);
  const detailed = problem === undefined ? description : `${description}; ${problem}`;
  if (status === DeploymentStatus.failed && !servesWholeVersion(job, current))
    return [JobHealthState.degraded, `its deployment failed: ${detailed}`];
  if (!deploymentActive(deployment)) return undefined;
  const canaries = Object.values(deployment.TaskGroups).filter(awaitsPromotion);
  if (canaries.length > 0 && canaries.every((group) => group.HealthyAllocs >= group.DesiredCanaries))
    return [JobHealthState.waitsForPromotion, `version ${job.Version} has healthy canaries`];
  // A job that cannot be placed or started is not deploying, whatever the deployment's status.
  const obstacle = blocked(facts);
  if (current.length === 0 && obstacle !== undefined) return undefined;
  if (problem !== undefined && !current.some(isFullyRunning)) return undefined;
  return [JobHealthState.deploying, obstacle === undefined ? detailed : `${obstacle.text}; ${detailed}`];
}

/** The finding for a release without a deployment whose old copies stay for the images. */
function pulling(facts: Findings): Finding | undefined {
  const { awaitedImages: waits = [] } = facts;
  const wait = waits.find(({ Failure }) => Failure !== "") ?? waits[0];
  if (wait === undefined) return undefined;
  const [state, more] = incomplete(facts) ?? [wait.Failure === "" ? JobHealthState.deploying : JobHealthState.degraded];
  return [state, more === undefined ? describeAwaitedImages(wait) : `${describeAwaitedImages(wait)}; ${more}`];
}

/** True after the copies of a failed deployment have been rescheduled with success. */
const servesWholeVersion = (job: Job, current: readonly Allocation[]): boolean =>
  current.length >= (job.Type === JobType.service ? job.TaskGroups.reduce((sum, { Count }) => sum + Count, 0) : 1) &&
  current.every((alloc) => alloc.Job.Version === job.Version && reportedHealth(alloc) && isServing(alloc));

function incomplete(facts: Findings): Finding | undefined {
  const { job, current, problems } = facts;
  const obstacle = blocked(facts);
  const running = current.filter(isFullyRunning).length;
  const isCounted = job.Type === JobType.service || job.Type === JobType.batch;
  const wanted = isCounted ? (job.TaskGroups ?? []).reduce((sum, group) => sum + group.Count, 0) : current.length;
  const isBatch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  const done = isBatch ? current.filter((alloc) => alloc.ClientStatus === "complete").length : 0;
  const reasons = [obstacle?.text, describeProblems(problems)].filter((reason) => reason !== undefined);
  if (wanted > running + done || obstacle !== undefined) {
    const reason =
      reasons.join("; ") || (current.length < wanted ? "waits for the scheduler" : "its tasks are being started");
    if (running + done === 0) return [JobHealthState.pending, reason];
    return [JobHealthState.degraded, `${running} of ${wanted} run: ${reason}`];
  }
  // The scheduler reports no failure for this, which is what a mistyped constraint gives.
  if (job.Type === JobType.system && current.length === 0 && job.TaskGroups.some(({ Count }) => Count > 0))
    return [JobHealthState.pending, "no eligible node suits it"];
  if (problems.length === 0) return undefined;
  const verb = problems.length === 1 ? "is" : "are";
  return [JobHealthState.degraded, `${problems.length} of ${wanted} ${verb} unhealthy: ${reasons.join("; ")}`];
}

function describeProblems([first]: readonly AllocationProblem[]): string | undefined {
  return first && `${first.AllocName}: ${first.Message}`;
}

/** The reason why the scheduler has not placed all allocations. */
function blocked({ evaluations, awaitedDisks, strandedVolumesOf }: JobFacts): Obstacle | undefined {
  const disk = awaitedDisks?.[0];
  if (disk) return { kind: "placement", text: `a copy of group ${disk.TaskGroup} ${disk.Reason}` };
  let newest: Evaluation | undefined;
  for (const evaluation of evaluations)
    if (evaluation.Status === EvalStatus.blocked && evaluation.CreateIndex >= (newest?.CreateIndex ?? 0))
      newest = evaluation;
  if (newest === undefined) return undefined;
  const failed = Object.entries(newest.FailedTGAllocs ?? {});
  // This comes first, because other groups may only wait for that one.
  for (const [name] of failed) {
    const text = strandedVolumesOf?.(name);
    if (text !== undefined) return { kind: "placement", text };
  }
  const [group] = failed;
  const [awaited] = newest.AwaitedJobs ?? [];
  if (awaited !== undefined) return { kind: "dependency", text: `waits ${describeAwaited(awaited)}` };
  return group === undefined
    ? { kind: "resources", text: "waits for resources" }
    : { kind: "placement", text: `cannot place group ${group[0]}: ${placementFailureReason(group[1])}` };
}

const times = (count: number): string => (count === 1 ? "once" : `${count} times`);

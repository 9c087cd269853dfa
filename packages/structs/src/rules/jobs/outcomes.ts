// What counts as success, for the commands, the web interface, the health of jobs and the history of runs.
// This module imports no schema, so that the command line and the browser can load it quickly.
import type { Allocation } from "../../objects/allocations/allocation.js";
import type { TaskEvent, TaskState } from "../../objects/allocations/task-state.js";
import type { AwaitedImages, Evaluation } from "../../objects/evaluations/evaluation.js";
import type { Dependency } from "../../objects/jobs/dependency.js";
import type { Job } from "../../objects/jobs/job.js";
import type { TaskGroup } from "../../objects/jobs/task-group.js";
import {
  AllocClientStatus,
  AllocDesiredStatus,
  clientTerminal,
  groupOnNode,
  hasDoneItsWork,
  isStopping,
  JobType,
  PresentHealth,
  RollingRestartStatus,
  RUN_LIMIT_DESCRIPTION,
  serverTerminal,
  TaskStateName,
  wasInterrupted,
  terminalStatus,
} from "../../objects/status.js";
import { describeFailure, failureIn } from "../task-failure.js";

/** The fields that a whole allocation and a row of a list have in common. */
export type AllocationFacts = Pick<
  Allocation,
  | "ID"
  | "Name"
  | "NodeID"
  | "NodeName"
  | "TaskGroup"
  | "DesiredStatus"
  | "DesiredTransition"
  | "ClientStatus"
  | "ClientDescription"
  | "TaskStates"
  | "DeploymentStatus"
  | "NextAllocation"
>;

/** Older node agents, hosts of the Controller API and `health_check = "manual"` give only a verdict, or nothing. */
export function reportedHealth({ TaskStates, DeploymentStatus }: AllocationFacts): string | undefined {
  const states = Object.values(TaskStates ?? {});
  if (states.some(({ RollingRestart }) => RollingRestart?.Status === RollingRestartStatus.failed))
    return PresentHealth.unhealthy;
  const reported = states.find(({ Health }) => Health)?.Health;
  if (reported !== undefined) return reported;
  const hasRecovered = states.some(({ RollingRestart }) => RollingRestart?.Status === RollingRestartStatus.done);
  const verdict = hasRecovered || DeploymentStatus?.Healthy;
  if (typeof verdict !== "boolean") return undefined;
  return verdict ? PresentHealth.healthy : PresentHealth.unhealthy;
}

/** Whether the allocation runs, and is healthy as far as anything reports its health. */
export const isServing = (alloc: AllocationFacts): boolean =>
  alloc.ClientStatus === AllocClientStatus.running &&
  !serverTerminal(alloc) &&
  (reportedHealth(alloc) ?? PresentHealth.healthy) === PresentHealth.healthy;

/** Why an allocation has not done its work, or does not serve. */
export function failureReason(alloc: AllocationFacts): string {
  if (alloc.ClientStatus === AllocClientStatus.lost) return `node ${alloc.NodeName} was lost`;
  if (alloc.ClientDescription === RUN_LIMIT_DESCRIPTION) return "it exceeded max_run_duration";
  if (alloc.DesiredStatus === AllocDesiredStatus.evict) return `it was preempted on ${alloc.NodeName}`;
  if (alloc.ClientStatus === AllocClientStatus.complete)
    return `it was stopped on ${alloc.NodeName} before it had finished`;
  const states = Object.entries(alloc.TaskStates ?? {}).filter(([, state]) => Boolean(state));
  const failedFirst = states.toSorted(([, a], [, b]) => Number(b.Failed) - Number(a.Failed));
  for (const [task, state] of failedFirst) {
    const failure = failureIn(state);
    if (failure) return describeFailure(task, failure);
    const fatal = state.Events?.findLast(({ FailsTask, Type }) => FailsTask || Type === "Alloc Unhealthy");
    if (fatal) return `${task}: ${fatal.DisplayMessage}`;
  }
  return clientTerminal(alloc) ? alloc.ClientDescription || "it failed" : "it is not healthy";
}

/** An agent that has started without its container engine says so in an event of the type `Driver`. */
const STOP_EVENTS = ["Waiting for shutdown delay", "Pre-Stop", "Killing", "Driver"];

/** Why one of the allocations has not ended yet, although it was told to stop. */
export function stopDelayReason(allocs: readonly AllocationFacts[]): string | undefined {
  for (const alloc of allocs.filter(isStopping))
    for (const [task, state] of Object.entries(alloc.TaskStates ?? {})) {
      const event = state?.State === TaskStateName.dead ? undefined : state?.Events?.at(-1);
      if (event && STOP_EVENTS.includes(event.Type)) return `${task} on ${alloc.NodeName}: ${event.DisplayMessage}`;
    }
  return undefined;
}

export type RunOutcome<Alloc> =
  | { readonly status: "complete" }
  | { readonly status: "failed"; readonly allocation: Alloc }
  /** `missing` counts the allocations that were never placed. */
  | { readonly status: "stopped"; readonly missing: number };

/** The outcome of a batch job's version, from its allocations in the order of their creation. */
export function runOutcome<Alloc extends AllocationFacts>(
  version: Pick<Job, "Type" | "TaskGroups">,
  allocs: readonly Alloc[],
): RunOutcome<Alloc> {
  // The last allocation of each place decides, unless it was stopped for an earlier one whose node has returned. A
  // sysbatch job has the same names on every node.
  const isCounted = version.Type !== JobType.sysbatch;
  const placeOf = ({ Name, NodeID }: Alloc): string => (isCounted ? Name : Name + NodeID);
  const decided = new Set(allocs.filter((alloc) => !serverTerminal(alloc)).map(placeOf));
  const deciding = allocs.filter((alloc) => !serverTerminal(alloc) || !decided.has(placeOf(alloc)));
  const last = [...new Map(deciding.map((alloc) => [placeOf(alloc), alloc])).values()];
  const unfinished = last.filter((alloc) => !hasDoneItsWork(alloc));
  const allocation = unfinished.findLast(hasFailed);
  if (allocation) return { status: "failed", allocation };
  const wanted = isCounted ? version.TaskGroups.reduce((sum, { Count }) => sum + Count, 0) : 1;
  const missing = Math.max(0, wanted - last.length);
  return unfinished.length + missing > 0 ? { status: "stopped", missing } : { status: "complete" };
}

/** Why a run has the outcome `stopped`, although nobody has stopped its job. */
export const stopReason = (missing: number): string =>
  missing > 0 ? `${missing} of its allocations did not run in this version` : "its allocation was stopped or replaced";

/** For an allocation that has not done its work. */
const hasFailed = (alloc: AllocationFacts): boolean =>
  alloc.ClientStatus !== AllocClientStatus.complete ||
  !serverTerminal(alloc) ||
  alloc.DesiredStatus === AllocDesiredStatus.evict ||
  alloc.ClientDescription === RUN_LIMIT_DESCRIPTION ||
  wasInterrupted(alloc);

/** The reason in a task's events for a restart that an operator has requested. */
export const USER_RESTART_REASON = "User requested task to restart";
export const USER_RESTART_ALL_REASON = "User requested all tasks to restart";

/**
 * - `unseen`: the servers have no sign of the request yet.
 * - `queued`: too many copies of the group are unavailable.
 * - `replaced`: the allocation has been told to stop, and its replacement counts instead.
 */
export type RestartStage = "unseen" | "queued" | "stopping" | "starting" | "done" | "failed" | "replaced";

/** How far the restart of an allocation's tasks, or of one, has come. `before` was read before the request. */
export function restartStage(before: AllocationFacts, now: AllocationFacts, task?: string): RestartStage {
  if (serverTerminal(now)) return "replaced";
  if (clientTerminal(now)) return hasDoneItsWork(now) ? "done" : "failed";
  const pairs = Object.entries(before.TaskStates ?? {})
    .filter(([name, { State }]) => State === TaskStateName.running && (task ?? name) === name)
    .map(([name, earlier]) => [earlier, now.TaskStates?.[name] ?? earlier] as const);
  const requested = pairs.filter(([earlier, state]) => requestOf(state) > requestOf(earlier));
  const statuses = requested.map(([, { RollingRestart }]) => RollingRestart?.Status);
  if (statuses.includes(RollingRestartStatus.failed)) return "failed";
  if (statuses.includes(RollingRestartStatus.waiting)) return "queued";
  // Without such a request, as on an older node agent, the tasks' states have to tell.
  const restarted = requested.length > 0 ? requested : pairs;
  if (restarted.some(([earlier, state]) => !hasStopped(earlier, state)))
    return requested.length > 0 || pairs.some(([a, b]) => lastEventTime(a) !== lastEventTime(b))
      ? "stopping"
      : "unseen";
  // A task that waits for a prestart task is pending, although its allocation counts as running.
  const isStarting = restarted.some(([, { State }]) => State === TaskStateName.pending);
  return isStarting || statuses.includes(RollingRestartStatus.restarting) || !isServing(now) ? "starting" : "done";
}

const requestOf = ({ RollingRestart }: TaskState): number => RollingRestart?.Request ?? 0;
const lastEventTime = ({ Events }: TaskState): number | undefined => Events?.at(-1)?.Time;
const hasStopped = (earlier: TaskState, now: TaskState): boolean =>
  now.StartedAt !== earlier.StartedAt || now.Restarts > earlier.Restarts;

/**
 * The allocations that a restart of a job takes, in its order. Dependencies come first, because their restart breaks
 * the connections of their callers. Among the others, those that do not serve come first, because that costs nothing.
 */
export function restartOrder<Alloc extends AllocationFacts>(job: Job, allocs: readonly Alloc[]): Alloc[] {
  const depthOf = dependencyDepths(job);
  return allocs
    .filter((alloc) => alloc.ClientStatus === AllocClientStatus.running && !serverTerminal(alloc))
    .sort((a, b) => depthOf(a.TaskGroup) - depthOf(b.TaskGroup) || Number(isServing(a)) - Number(isServing(b)));
}

/** For each group, the length of the longest chain of the job's own groups that it depends on. */
export function dependencyDepths({ ID, Namespace, TaskGroups }: Job): (group: string) => number {
  const depths = new Map<string, number>();
  const isUnranked = (dependency: Dependency): boolean =>
    dependency.Job === ID && dependency.Namespace === Namespace && !depths.has(dependency.Group);
  for (let depth = 0; ; depth++) {
    const next = TaskGroups.filter(({ Name, DependsOn }) => !depths.has(Name) && !DependsOn?.some(isUnranked));
    if (next.length === 0) return (group) => depths.get(group) ?? depth;
    for (const { Name } of next) depths.set(Name, depth);
  }
}

/** A failed copy that nothing will replace, if such copies alone would hold back the group's restarts for ever. */
export function restartObstacle<Alloc extends AllocationFacts & Pick<Allocation, "FollowupEvalID">>(
  { Name, Count, Update }: Pick<TaskGroup, "Name" | "Count" | "Update">,
  allocs: readonly Alloc[],
): Alloc | undefined {
  const own = allocs.filter((alloc) => alloc.TaskGroup === Name && !serverTerminal(alloc) && !alloc.NextAllocation);
  const lacking = Count - own.filter((alloc) => !clientTerminal(alloc) || alloc.FollowupEvalID).length;
  const isHeldBack = lacking >= (Update?.MaxParallel || 1) && own.some(isServing);
  return isHeldBack ? own.find((alloc) => clientTerminal(alloc) && !alloc.FollowupEvalID) : undefined;
}

/** The scheduler's last run among a job's `evaluations`, if it has kept old copies for the images of this version. */
export function imageWaitRecordOf<Row extends Pick<Evaluation, "SnapshotIndex" | "AwaitedImages">>(
  { JobModifyIndex }: Pick<Job, "JobModifyIndex">,
  evaluations: readonly Row[],
): Row | undefined {
  const lastIndex = evaluations.reduce((last, { SnapshotIndex = 0 }) => Math.max(last, SnapshotIndex), JobModifyIndex);
  return evaluations.find((one) => one.SnapshotIndex === lastIndex && one.AwaitedImages);
}

export function describeAwaitedImages({ TaskGroup, NodeID, Failure }: AwaitedImages): string {
  const wait = `group ${groupOnNode(TaskGroup, NodeID)} keeps its old version until the new images have been pulled`;
  return Failure === "" ? wait : `${wait}: ${Failure}`;
}

/** Ends the event of a task that starts with an image that its node has pulled earlier, because the pull has failed. */
export const OUTDATED_IMAGE_SUFFIX = ", and may be outdated";

const outdatedImageTexts = (events: readonly TaskEvent[]): string[] =>
  events.flatMap(({ DriverMessage: text }) => (text?.endsWith(OUTDATED_IMAGE_SUFFIX) ? text : []));

/**
 * That event's text, if the allocation was created for the job's version, and no start of one of its tasks has got the
 * newest image of its tag. After a failure, the image that the node has is good enough.
 */
export function outdatedImageReason(
  { JobModifyIndex }: Pick<Job, "JobModifyIndex">,
  alloc: AllocationFacts & Pick<Allocation, "CreateIndex" | "RescheduleTracker">,
): string | undefined {
  if (terminalStatus(alloc) || alloc.CreateIndex <= JobModifyIndex || alloc.RescheduleTracker) return undefined;
  for (const { Events, Restarts } of Object.values(alloc.TaskStates ?? {})) {
    const reasons = outdatedImageTexts(Events ?? []);
    // A task keeps only its last events, so after many restarts nothing is known about the first.
    if (reasons.length > Restarts) return reasons.at(-1);
  }
  return undefined;
}

/** That event's text, if it belongs to a task's last start, and `before` does not have that start yet. */
export function outdatedRestartReason(now: AllocationFacts, before?: AllocationFacts): string | undefined {
  for (const [task, { Events }] of Object.entries(now.TaskStates ?? {})) {
    const events = Events ?? [];
    const start = events.findLastIndex(({ Type }) => Type === "Started");
    const isEarlier = before?.TaskStates?.[task]?.Events?.some(({ Time }) => Time === events[start]?.Time);
    if (start < 0 || isEarlier) continue;
    const previous = events.slice(0, start).findLastIndex(({ Type }) => Type === "Started" || Type === "Restarting");
    const [reason] = outdatedImageTexts(events.slice(previous + 1, start));
    if (reason !== undefined) return reason;
  }
  return undefined;
}

/** That event's text, if no start of a task has got the newest image since an operator has last restarted it. */
export function outdatedSinceRestartReason(alloc: AllocationFacts): string | undefined {
  if (terminalStatus(alloc)) return undefined;
  for (const { Events } of Object.values(alloc.TaskStates ?? {})) {
    const request = (Events ?? []).findLastIndex(isRestartByUser);
    const later = request < 0 ? [] : (Events ?? []).slice(request);
    const starts = later.filter(({ Type }) => Type === "Started").length;
    const reasons = outdatedImageTexts(later);
    if (starts > 0 && reasons.length >= starts) return reasons.at(-1);
  }
  return undefined;
}

const isRestartByUser = ({ Type, RestartReason }: TaskEvent): boolean =>
  Type === "Restart Signaled" && (RestartReason === USER_RESTART_REASON || RestartReason === USER_RESTART_ALL_REASON);

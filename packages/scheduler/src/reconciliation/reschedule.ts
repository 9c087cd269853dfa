import { NS_PER_MS, parseTimestampMs, timestampNs } from "@steppe/shared";
import {
  AllocClientStatus,
  type Allocation,
  type Deployment,
  DeploymentStatus,
  disconnectPolicy,
  failedForImages,
  findGroup,
  type Job,
  JobType,
  PROJECT_META,
  type RescheduleEvent,
  type ReschedulePolicy,
  type RescheduleTracker,
  wasEvicted,
} from "@steppe/structs";
import { statusSinceMs } from "./disconnection.js";
import { needsReplacement } from "./task-changes.js";

/** A reschedule that is due within this window happens now, not in a follow-up evaluation. */
const RESCHEDULE_WINDOW_MS = 1000;
/** How many past events a tracker keeps when attempts are unlimited. */
const MAX_PAST_EVENTS = 5;
/** The least delay after an allocation has filled its node's disk, and how it grows when that repeats. */
const EVICTION_DELAY = { firstNs: 30e9, factor: 4, longestNs: 3600e9 };
/** A system job has no `reschedule` block, so only the delay after an eviction limits its return. */
const SYSTEM_EVICTION_POLICY: ReschedulePolicy = {
  Attempts: 0,
  Interval: 0,
  Unlimited: true,
  Delay: 0,
  DelayFunction: "constant",
  MaxDelay: 0,
};
/** Nothing tells the servers that a registry is back, so a system job's copy without its image is tried without end. */
const SYSTEM_IMAGE_POLICY: ReschedulePolicy = {
  ...SYSTEM_EVICTION_POLICY,
  Delay: 30e9,
  DelayFunction: "exponential",
  MaxDelay: 300e9,
};

export type RescheduleDecision =
  { readonly kind: "never" } | { readonly kind: "now" } | { readonly kind: "later"; readonly atMs: number };

/**
 * Whether and when a failed allocation is replaced. `evalID` is the current evaluation, which may be the follow-up that
 * the allocation is waiting for.
 */
export function rescheduleDecision(
  alloc: Allocation,
  policy: ReschedulePolicy | null,
  nowMs: number,
  evalID: string,
): RescheduleDecision {
  if (alloc.DesiredTransition?.ForceReschedule) return { kind: "now" };
  const atMs = rescheduleAtMs(alloc, systemReturnPolicy(alloc) ?? policy, failureTimeMs(alloc));
  if (atMs === Infinity) return { kind: "never" };
  return alloc.FollowupEvalID === evalID || isDue(atMs, nowMs) ? { kind: "now" } : { kind: "later", atMs };
}

/**
 * Whether the deployment is that of the job's version, has failed, and so keeps the allocation from being rescheduled.
 * An allocation that ran before the deployment, or that was found healthy, is no proof against the version.
 */
export function isAbandonedIn(job: Job, deployment: Deployment | undefined, alloc: Allocation): boolean {
  if (deployment?.Status !== DeploymentStatus.failed || deployment.JobVersion !== job.Version) return false;
  if (alloc.DeploymentStatus?.Healthy === true || alloc.DesiredTransition?.ForceReschedule) return false;
  if (alloc.DeploymentID === deployment.ID) return alloc.CreateIndex >= deployment.CreateIndex;
  // The deployment can fail before it has replaced all copies that an earlier attempt at the same tasks has left, and
  // their replacements would run the failed version too.
  const wasStartedByDeployment = Boolean(alloc.DeploymentID) && alloc.CreateIndex > alloc.Job.JobModifyIndex;
  return (
    wasStartedByDeployment &&
    job.Meta?.[PROJECT_META] === undefined &&
    Object.hasOwn(deployment.TaskGroups, alloc.TaskGroup) &&
    !needsReplacement(alloc.Job, job, alloc.TaskGroup)
  );
}

/** The policy under which a failed copy of a system job returns by itself. Null for any other allocation. */
export function systemReturnPolicy(alloc: Allocation): ReschedulePolicy | null {
  if (alloc.Job.Type === JobType.system && wasEvicted(Object.values(alloc.TaskStates ?? {})))
    return SYSTEM_EVICTION_POLICY;
  return retriesImages(alloc) ? SYSTEM_IMAGE_POLICY : null;
}

/**
 * Whether a copy of a system job has failed only for its images, and is tried again. One that has not passed its
 * deployment fails that deployment instead, which reports a mistyped tag at once.
 */
export function retriesImages({ Job, TaskStates, DeploymentID, DeploymentStatus: verdict }: Allocation): boolean {
  if (Job.Type !== JobType.system || (DeploymentID && verdict?.Healthy !== true)) return false;
  const states = Object.values(TaskStates ?? {});
  return !wasEvicted(states) && failedForImages(states);
}

export const isDue = (atMs: number, nowMs: number): boolean => atMs - nowMs <= RESCHEDULE_WINDOW_MS;

/** The `reschedule` block that an allocation was placed with. */
export const ownReschedulePolicy = (alloc: Allocation): ReschedulePolicy | null =>
  findGroup(alloc.Job, alloc.TaskGroup)?.ReschedulePolicy ?? null;

/** When an allocation on a disconnected node is replaced; Infinity if never. The disconnect counts as a failure. */
export function replaceDisconnectedAtMs(alloc: Allocation, nowMs: number): number {
  if (!disconnectPolicy(alloc).replace) return Infinity;
  return rescheduleAtMs(alloc, ownReschedulePolicy(alloc), statusSinceMs(alloc, AllocClientStatus.unknown) ?? nowMs);
}

/** Infinity if the policy allows no further attempt. */
function rescheduleAtMs(alloc: Allocation, policy: ReschedulePolicy | null, failedMs: number): number {
  if (!allowsRescheduling(policy)) return Infinity;
  if (!policy.Unlimited && recentAttempts(alloc, policy, failedMs) >= policy.Attempts) return Infinity;
  return failedMs + nextDelayNs(alloc, policy, failedMs) / NS_PER_MS;
}

/** Whether the policy allows a further attempt now, whatever its delay. */
export const hasAttemptsLeft = (alloc: Allocation, policy: ReschedulePolicy | null, nowMs: number): boolean =>
  rescheduleAtMs(alloc, policy, nowMs) < Infinity;

/**
 * When an allocation's node disconnected, or else when its last task finished, or the row's modify time if the client
 * reported none.
 */
function failureTimeMs(alloc: Allocation): number {
  if (alloc.ClientStatus === AllocClientStatus.unknown)
    return statusSinceMs(alloc, AllocClientStatus.unknown) ?? Math.round(alloc.ModifyTime / NS_PER_MS);
  let latest = 0;
  for (const state of Object.values(alloc.TaskStates ?? {})) {
    const finishedMs = state.FinishedAt ? (parseTimestampMs(state.FinishedAt) ?? 0) : 0;
    if (finishedMs > latest) latest = finishedMs;
  }
  return latest || Math.round(alloc.ModifyTime / NS_PER_MS);
}

/** How many times the allocation's predecessors were rescheduled within the policy's interval before the failure. */
function recentAttempts(alloc: Allocation, policy: ReschedulePolicy, failedMs: number): number {
  const sinceNs = failedMs * NS_PER_MS - policy.Interval;
  return events(alloc).filter((event) => event.RescheduleTime > sinceNs).length;
}

function nextDelayNs(alloc: Allocation, policy: ReschedulePolicy, failedMs: number): number {
  const delayNs = policyDelayNs(alloc, policy, failedMs);
  if (!wasEvicted(Object.values(alloc.TaskStates ?? {}))) return delayNs;
  // Filling a disk takes longer than most policies' delays, so their back-off would reset each time.
  const { firstNs, factor, longestNs } = EVICTION_DELAY;
  const last = events(alloc).at(-1);
  const grownNs = last && failedMs * NS_PER_MS - last.RescheduleTime <= longestNs ? last.Delay * factor : 0;
  return Math.max(delayNs, firstNs, Math.min(grownNs, longestNs));
}

/** The wait before the next attempt: constant, doubled, or the sum of the last two, up to the policy's maximum. */
function policyDelayNs(alloc: Allocation, policy: ReschedulePolicy, failedMs: number): number {
  const past = events(alloc);
  const last = past[past.length - 1];
  if (!last || policy.DelayFunction === "constant") return policy.Delay;
  const previous = past[past.length - 2];
  const grown = policy.DelayFunction === "fibonacci" ? fibonacciDelay(last, previous, policy) : last.Delay * 2;
  const delayNs = policy.MaxDelay > 0 ? Math.min(grown, policy.MaxDelay) : grown;
  // The back-off resets if the allocation ran for longer than the delay.
  return failedMs * NS_PER_MS - last.RescheduleTime > delayNs ? policy.Delay : delayNs;
}

function fibonacciDelay(
  last: RescheduleEvent,
  previous: RescheduleEvent | undefined,
  policy: ReschedulePolicy,
): number {
  if (!previous) return policy.Delay;
  // After a reset, the sequence restarts with the policy's delay twice.
  return last.Delay === policy.Delay && previous.Delay !== policy.Delay ? last.Delay : last.Delay + previous.Delay;
}

/** The tracker of the allocation that replaces a failed one. Old events are dropped once they no longer count. */
export function nextTracker(alloc: Allocation, policy: ReschedulePolicy | null, nowMs: number): RescheduleTracker {
  const nowNs = timestampNs(nowMs);
  const kept = !policy
    ? []
    : policy.Unlimited
      ? events(alloc).slice(-MAX_PAST_EVENTS)
      : events(alloc).filter((event) => nowNs - event.RescheduleTime <= policy.Interval);
  const event: RescheduleEvent = {
    RescheduleTime: nowNs,
    PrevAllocID: alloc.ID,
    PrevNodeID: alloc.NodeID,
    Delay: policy ? nextDelayNs(alloc, policy, failureTimeMs(alloc)) : 0,
  };
  return { Events: [...kept, event], LastReschedule: "ok" };
}

/** The nodes on which the allocation or its predecessors failed. */
export function penalizedNodes(alloc: Allocation): ReadonlySet<string> {
  return new Set([alloc.NodeID, ...events(alloc).map((event) => event.PrevNodeID)]);
}

function events(alloc: Allocation): readonly RescheduleEvent[] {
  return alloc.RescheduleTracker?.Events ?? [];
}

/** Whether the policy allows any rescheduling at all. */
export const allowsRescheduling = (policy: ReschedulePolicy | null | undefined): policy is ReschedulePolicy =>
  Boolean(policy && (policy.Unlimited || policy.Attempts > 0));

// Why an allocation that has been placed does not work. The job's health and `job why` both report these findings.
import { isAbandonedIn, pendingTasks, rescheduleDecision } from "@steppe/scheduler";
import { NS_PER_MS } from "@steppe/shared";
import {
  AllocClientStatus,
  type Allocation,
  type AllocationProblem,
  CheckStatus,
  clientTerminal,
  DEPENDENCY_RECOVERY_EVENT,
  type Deployment,
  deploymentActive,
  findGroup,
  type Job,
  JobStatus,
  JobType,
  PresentHealth,
  reportedHealth,
  serverTerminal,
  type ServiceRegistration,
  TaskStateName,
  lastFailure,
} from "@steppe/structs";
import { withoutErrorPage } from "@steppe/structs/check-output";

import { crashingUntil } from "./crash.js";

/** Allocations of one job mostly fail alike, so a response lists only this many problems. */
export const PROBLEMS_MAX = 5;
const DETAIL_CHARACTERS_MAX = 300;

export interface ProblemFacts {
  readonly job: Job;
  readonly allocations: readonly Allocation[];
  readonly deployment: Deployment | undefined;
  readonly services?: readonly ServiceRegistration[];
  /** Whether the node with this ID is silent. */
  readonly isSilent?: (nodeID: string) => boolean;
  readonly nowMs: number;
}

type Finding = Pick<AllocationProblem, "Kind" | "Task" | "Message">;

/**
 * The allocations that are neither stopped nor replaced. One can outlive its replacement: after a cancelled move with
 * `start_first`, or when its node reconnects.
 */
export function currentAllocations(allocations: readonly Allocation[]): Allocation[] {
  const wanted = withoutEarlierRuns(allocations).filter((alloc) => !serverTerminal(alloc));
  const latest = new Set(wanted.filter((alloc) => !alloc.NextAllocation).map(({ Name }) => Name));
  return wanted.filter((alloc) => !alloc.NextAllocation || (!clientTerminal(alloc) && !latest.has(alloc.Name)));
}

/** A new version of a batch job runs again, and the scheduler neither stops nor replaces what had ended before. */
function withoutEarlierRuns(allocations: readonly Allocation[]): Allocation[] {
  const newestVersion = allocations.reduce((newest, { Job }) => Math.max(newest, Job.JobModifyIndex), 0);
  const repeated = new Set(
    allocations.filter(({ Job }) => Job.JobModifyIndex === newestVersion).map(({ Name }) => Name),
  );
  const isEarlierRun = (alloc: Allocation): boolean =>
    alloc.Job.Type === JobType.batch && alloc.Job.JobModifyIndex < newestVersion && repeated.has(alloc.Name);
  return allocations.filter((alloc) => !clientTerminal(alloc) || !isEarlierRun(alloc));
}

/** The main problem of each current allocation that has one, in the order of their names. */
export function allocationProblems(facts: ProblemFacts): AllocationProblem[] {
  const checks = failingChecks(facts.services ?? []);
  const problems: AllocationProblem[] = [];
  for (const alloc of currentAllocations(facts.allocations)) {
    const finding = clientTerminal(alloc)
      ? failed(facts, alloc)
      : (unreachable(facts, alloc) ??
        waiting(alloc) ??
        restarting(facts, alloc) ??
        checks.get(alloc.ID) ??
        unhealthy(facts, alloc));
    if (finding) problems.push({ AllocID: alloc.ID, AllocName: alloc.Name, Group: alloc.TaskGroup, ...finding });
  }
  return problems.sort((a, b) => a.AllocName.length - b.AllocName.length || (a.AllocName < b.AllocName ? -1 : 1));
}

/** Whether the scheduler will replace a failed allocation without an operator's help. */
export function willBeRescheduled({ job, deployment, nowMs }: ProblemFacts, alloc: Allocation): boolean {
  if (alloc.ClientStatus !== AllocClientStatus.failed) return false;
  if (isAbandonedIn(job, deployment, alloc)) return false;
  const own = deployment?.JobVersion === job.Version ? deployment : undefined;
  // A dead job has no evaluation left, and only an active deployment creates another.
  if (job.Status === JobStatus.dead && !(own && deploymentActive(own))) return false;
  const policy = findGroup(job, alloc.TaskGroup)?.ReschedulePolicy ?? null;
  return rescheduleDecision(alloc, policy, nowMs, "").kind !== "never";
}

function failed(facts: ProblemFacts, alloc: Allocation): Finding | undefined {
  if (alloc.ClientStatus !== AllocClientStatus.failed) return undefined;
  const failure = lastFailure([alloc]);
  const next = willBeRescheduled(facts, alloc) ? "will be rescheduled" : "will not be rescheduled";
  const cause = detail(failure?.Message ?? (alloc.ClientDescription || "a task has failed"));
  return { Kind: "failed", Task: failure?.Task ?? "", Message: `${cause}; the allocation ${next}` };
}

/** What such a node has last reported may be outdated, so this comes before all other findings. */
function unreachable({ isSilent }: ProblemFacts, { ClientStatus, NodeID, NodeName }: Allocation): Finding | undefined {
  if (ClientStatus === AllocClientStatus.unknown)
    return { Kind: "unhealthy", Task: "", Message: "its node is disconnected" };
  if (!isSilent?.(NodeID)) return undefined;
  return { Kind: "unhealthy", Task: "", Message: `its node ${NodeName} is silent: it has stopped sending heartbeats` };
}

/** Events of an ordinary start or restart. Every other last event of a pending task says what it waits for. */
const ROUTINE_EVENTS: ReadonlySet<string> = new Set([
  "Received",
  "Task Setup",
  "Restarting",
  "Restart Signaled",
  DEPENDENCY_RECOVERY_EVENT,
]);
/** Events that can arrive while a task waits, and say nothing about the wait. */
const UNRELATED_EVENTS: ReadonlySet<string> = new Set(["Alloc Unhealthy", "Signaling"]);

function waiting(alloc: Allocation): Finding | undefined {
  const pending = pendingTasks(alloc);
  if (pending.length === 0) return undefined;
  const states = alloc.TaskStates ?? {};
  const prestart = findGroup(alloc.Job, alloc.TaskGroup)?.Tasks.find(
    ({ Name, Lifecycle }) =>
      Lifecycle?.Hook === "prestart" && !Lifecycle.Sidecar && states[Name]?.State === TaskStateName.running,
  );
  if (prestart)
    return { Kind: "waiting", Task: prestart.Name, Message: `the prestart task ${prestart.Name} has not finished` };
  // Some events go to all tasks of an allocation, so only the newest event of all tells the current wait.
  let newest: { task: string; time: number; text: string } | undefined;
  for (const task of pending) {
    const event = states[task]?.Events?.findLast(({ Type }) => !UNRELATED_EVENTS.has(Type));
    if (!event || ROUTINE_EVENTS.has(event.Type) || event.Time <= (newest?.time ?? 0)) continue;
    newest = { task, time: event.Time, text: event.DisplayMessage || event.Type };
  }
  return newest && { Kind: "waiting", Task: newest.task, Message: `${newest.task} is waiting: ${detail(newest.text)}` };
}

function restarting({ allocations, nowMs }: ProblemFacts, alloc: Allocation): Finding | undefined {
  if (crashingUntil(alloc) <= nowMs * NS_PER_MS) return undefined;
  const own = lastFailure([alloc]);
  const failure = own ?? lastFailure(allocations.filter(({ ID }) => ID === alloc.PreviousAllocation));
  const cause = detail(failure?.Message ?? "a task has failed");
  const { State, StartedAt } = alloc.TaskStates?.[own?.Task ?? ""] ?? {};
  const runs = State === TaskStateName.running && StartedAt;
  const Message = own
    ? `${cause}; ${runs ? `it has run again since ${StartedAt.slice(0, 19)}Z` : "it is being restarted"}`
    : `${cause} in an earlier allocation; this one has not failed`;
  return { Kind: "restarting", Task: failure?.Task ?? "", Message };
}

/**
 * An allocation gets its verdict once, also if it replaces a lost or drained copy. The verdict explains a deployment
 * that is under way, or why a failed one would not replace the allocation. Otherwise it counts only until the node
 * reports that the allocation has recovered.
 */
export function hasUnhealthyVerdict({ job, deployment }: ProblemFacts, alloc: Allocation): boolean {
  if (alloc.DeploymentStatus?.Healthy !== false) return false;
  const isBeingDeployed =
    deployment !== undefined && deployment.ID === alloc.DeploymentID && deploymentActive(deployment);
  return isBeingDeployed || isAbandonedIn(job, deployment, alloc) || reportedHealth(alloc) !== PresentHealth.healthy;
}

function unhealthy(facts: ProblemFacts, alloc: Allocation): Finding | undefined {
  if (!hasUnhealthyVerdict(facts, alloc)) return undefined;
  const events = Object.values(alloc.TaskStates ?? {}).flatMap((state) => state?.Events ?? []);
  const reason = events.findLast(({ Type }) => Type === "Alloc Unhealthy")?.DisplayMessage;
  const hasRecovered =
    isAbandonedIn(facts.job, facts.deployment, alloc) && reportedHealth(alloc) === PresentHealth.healthy;
  const now = hasRecovered ? "; it works now, but would not be rescheduled until a new version runs" : "";
  const Message = `its deployment marked it unhealthy${reason ? `: ${detail(reason)}` : ""}${now}`;
  return { Kind: "unhealthy", Task: "", Message };
}

/** A failing check of each allocation that has one, by allocation ID. */
function failingChecks(services: readonly ServiceRegistration[]): Map<string, Finding> {
  const findings = new Map<string, Finding>();
  for (const { AllocID, ServiceName, Checks } of services) {
    const check = Checks?.find(({ Status }) => Status === CheckStatus.critical);
    if (!check) continue;
    const output = detail(withoutErrorPage(check.Output));
    // A check without a name gets one that only repeats the service's.
    const name = /^service: ".*" check$/.test(check.Name) ? "the check" : `check "${check.Name}"`;
    const Message = `${name} of service ${ServiceName} fails${output === "" ? "" : `: ${output}`}`;
    findings.set(AllocID, { Kind: "check", Task: "", Message });
  }
  return findings;
}

/** Text from a task or a check, as one short line. */
function detail(text: string): string {
  const line = text.replace(/[\s\p{Cc}]+/gu, " ").trim();
  return line.length > DETAIL_CHARACTERS_MAX ? `${line.slice(0, DETAIL_CHARACTERS_MAX)}...` : line;
}

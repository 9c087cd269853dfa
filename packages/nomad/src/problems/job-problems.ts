// Which states of a job's health need a person. A start, a release, a restart and a move pass through bad states too.
import { awaitedDisksOf, type Finding, schedulesBehind } from "@steppe/leader";
import { awaitedImagesOf, isAbandonedIn, isFullyRunning } from "@steppe/scheduler";
import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey, jobKeyOf, type ReadView, rememberedRuns } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type AllocationProblem,
  ATTACHED_META,
  databaseFaultsOf,
  databaseWaitOf,
  DEPENDENCY_WAIT_EVENT,
  type Deployment,
  DeploymentStatus,
  DeploymentStatusDescription,
  EvalStatus,
  isServing,
  isSilentNode,
  type Job,
  type JobHealth,
  JobHealthState,
  JobStatus,
  JobType,
  lastFailure,
  needsEvaluation,
  nextPeriodicLaunch,
  outdatedImageReason,
  outdatedSinceRestartReason,
  PresentHealth,
  PROJECT_META,
  reportedHealth,
  RunStatus,
  waitsForEngine,
  wasReverted,
} from "@steppe/structs";

import { allocationProblems, currentAllocations } from "../handlers/allocations/allocation-problems.js";
import { crashingUntil } from "../handlers/allocations/crash.js";
import { allRun, hasStoppedCrashing } from "../handlers/jobs/job-health.js";
import { ownDeployments } from "../handlers/jobs/job-reads.js";
import { healthIn, problemFacts } from "../handlers/jobs/job-statuses.js";
import { finding, shellWord } from "../finding.js";
import { absentRunOf } from "./absent-runs.js";
import { crowdedGroups, relievingMoves } from "./crowded-groups.js";
import { hasRecoveredSince } from "./excused-crashes.js";
import { hasLostService } from "./lost-service.js";

/** As long as a deployment waits for progress by default. */
const START_MS_MAX = 10 * 60_000;
/** A job whose verdict time alone can change is examined again after this time. */
const UNSETTLED_MS = 20_000;
/** A scheduled run may always take this long, also if it makes the schedule skip launches. */
const RUN_USUAL_MS = 10 * 60_000;
/** In case a change was missed. */
const FULL_PASS_MS = 10 * 60_000;

/** A database's problem has its own ID. It can last long, and must not take the place of the alert for a crash. */
const DATABASE_SUFFIX = "/database";
const IMAGE_SUFFIX = "/image";
const REVERT_SUFFIX = "/revert";
const SCHEDULES_SUFFIX = "/schedules";
const SPREAD_SUFFIX = "/spread";
/** As long as a crash. Running the file without its bad change makes no version, so only time ends the problem. */
const REVERT_LISTED_MS = 10 * 60_000;

/** A problem, or `unsettled` for a job that has none yet but is not healthy either. */
type Verdict = Finding | "unsettled" | undefined;
type Cause = Pick<Finding, "Summary" | "isFading">;

const NOT_RECOVERED: Cause = { Summary: "has not recovered yet" };
const NOT_SERVING: Cause = { Summary: "has stopped serving, and no new copy runs yet" };

const WELL: readonly string[] = [JobHealthState.healthy, JobHealthState.stopped, JobHealthState.complete];

const CAUSES: Readonly<Record<AllocationProblem["Kind"], string>> = {
  failed: "has a failed allocation",
  restarting: "is crashing",
  check: "fails a health check",
  unhealthy: "has an allocation that is unhealthy or on an unreachable node",
  waiting: "has a task that cannot start",
};

/** The problems of all jobs. While it follows the state's changes, it examines only the jobs that they concern. */
export class JobProblems {
  readonly #verdicts = new Map<string, { readonly verdict: Verdict; readonly untilMs: number }>();
  #changedJobs = new Set<string>();
  #changedNodes = new Set<string>();
  #isFollowing = false;
  /** By the monotonic clock. */
  #nextFullPassMs = -Infinity;

  /** Whether `observe` gets every change from now on. */
  setFollowing(isFollowing: boolean): void {
    this.#isFollowing = isFollowing;
    this.#nextFullPassMs = -Infinity;
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "jobs") {
        const job = change.after ?? change.before;
        if (job) this.#changedJobs.add(jobKey(job.Namespace, job.ID));
        if (job?.ParentID) this.#changedJobs.add(jobKey(job.Namespace, job.ParentID));
      } else if (change.table === "nodes") {
        if (change.after && isSilentNode(change.before) !== isSilentNode(change.after))
          this.#changedNodes.add(change.after.ID);
      } else if (isAboutJob(change)) {
        const row = change.after ?? change.before;
        if (row) this.#changedJobs.add(jobKeyOf(row));
        const alloc = change.table === "allocations" ? change.after : undefined;
        if (alloc?.ClientStatus === AllocClientStatus.unknown && alloc.Job.ParentID)
          this.#changedJobs.add(jobKey(alloc.Namespace, alloc.Job.ParentID));
      }
    }
  }

  /** `view` must have all changes that were observed before the first step. */
  *find(view: ReadView, nowMs: number, monotonicMs: number): Generator<void, Finding[]> {
    for (const key of yield* this.#outdated(view, monotonicMs)) {
      const job = view.get("jobs", key);
      const health = job?.ParentID === "" && !job.Stop ? healthIn(view, job, nowMs) : undefined;
      const verdict =
        job &&
        health &&
        (examine(view, job, health, nowMs) ?? imageFinding(view, job) ?? (yield* examineSpread(view, job)));
      const isUnwell = health !== undefined && !WELL.includes(health.State);
      const isUnsettled =
        verdict === "unsettled" ||
        [REVERT_SUFFIX, SCHEDULES_SUFFIX, SPREAD_SUFFIX].some((suffix) => verdict?.ID.endsWith(suffix)) ||
        (isUnwell && verdict?.ID.endsWith(DATABASE_SUFFIX));
      const canAge = isUnsettled || health?.ValidUntil !== undefined || Boolean(job?.Periodic);
      if (verdict) this.#verdicts.set(key, { verdict, untilMs: canAge ? monotonicMs + UNSETTLED_MS : Infinity });
      else this.#verdicts.delete(key);
      yield;
    }
    return [...this.#verdicts.values()].flatMap(({ verdict }) => (typeof verdict === "object" ? verdict : []));
  }

  *#outdated(view: ReadView, monotonicMs: number): Generator<void, Set<string>> {
    const [keys, nodes] = [this.#changedJobs, this.#changedNodes];
    [this.#changedJobs, this.#changedNodes] = [new Set(), new Set()];
    const isFull = !this.#isFollowing || monotonicMs >= this.#nextFullPassMs;
    for (const [key, { untilMs }] of this.#verdicts) if (isFull || monotonicMs >= untilMs) keys.add(key);
    for (const id of nodes)
      for (const { Namespace, JobID } of view.byIndex("allocations", "byNode", id)) keys.add(jobKey(Namespace, JobID));
    if (!isFull) return keys;
    this.#nextFullPassMs = monotonicMs + FULL_PASS_MS;
    for (const { Namespace, ID, ParentID } of view.scan("jobs")) {
      if (ParentID === "") keys.add(jobKey(Namespace, ID));
      yield;
    }
    return keys;
  }
}

const JOB_TABLES = ["allocations", "deployments", "evaluations", "serviceRegistrations", "jobRuns"] as const;
const isAboutJob = (change: Change): change is Extract<Change, { table: (typeof JOB_TABLES)[number] }> =>
  (JOB_TABLES as readonly string[]).includes(change.table);

function examine(view: ReadView, job: Job, health: JobHealth, nowMs: number): Verdict {
  if (job.Meta?.[ATTACHED_META] !== undefined) return undefined;
  const absent = absentRunOf(view, job);
  if (absent) {
    const found = jobFinding(job, { Summary: absent.Summary }, absent.Detail);
    // With an ID of its own, a failure that follows gets an alert too.
    return { ...found, ID: `${found.ID}/absent-run`, Command: absent.Command };
  }
  if (!needsEvaluation(job)) return examineParent(view, job, health, nowMs);
  const database = databaseFinding(view, job);
  const revert = revertFinding(view, job, nowMs);
  if (WELL.includes(health.State) || database?.Severity === "critical")
    return database ?? revert ?? examineSchedules(view, job, nowMs);
  const facts = problemFacts(view, job, nowMs);
  const current = currentAllocations(facts.allocations);
  const problems = allocationProblems(facts);
  const success = deploymentsOf(view, job).findLast(({ Status }) => Status === DeploymentStatus.successful);
  const byId = new Map(facts.allocations.map((alloc) => [alloc.ID, alloc]));
  const previousOf = (alloc: Allocation): Allocation | undefined => byId.get(alloc.PreviousAllocation ?? "");
  const evidence = { ...facts, health, current, problems, previousOf, successNs: success?.ModifyTime ?? 0 };
  const working = withOutgoingCopies(evidence, workingCopies(evidence));
  const withoutCopy = groupsDown(job, current, working);
  const found = causeOf(view, evidence);
  const cause = (!found || found.isFading ? outageOf(view, evidence, withoutCopy) : undefined) ?? found;
  if (!cause) return database ?? revert ?? "unsettled";
  if (cause.isFading && revert) return revert;
  if (isBatch(job) || cause.isFading) return jobFinding(job, cause, health.Description);
  const count = job.Type === JobType.service ? job.TaskGroups.reduce((sum, group) => sum + group.Count, 0) : 0;
  const down = working.length === 0 ? [] : withoutCopy;
  const more = down.length > 1 ? ` and ${down.length - 1} more` : "";
  const none = down.length === 0 ? "" : `, none of ${down[0]}${more}`;
  const total = Math.max(count || current.length, working.length);
  const Summary = `${cause.Summary} (${working.length} of ${total} healthy${none})`;
  return {
    ...jobFinding(job, { ...cause, Summary }, health.Description),
    Severity: working.length === 0 || down.length > 0 ? "critical" : "warning",
  };
}

/** A deployment's verdict, and a crash for ten minutes, are also listed for a copy that serves again. */
function workingCopies(evidence: Evidence): Allocation[] {
  const { current, problems, previousOf, isSilent, nowMs } = evidence;
  const kinds = new Map(problems.map(({ AllocID, Kind }) => [AllocID, Kind]));
  return current.filter((alloc) => {
    const kind = kinds.get(alloc.ID);
    if (!isFullyRunning(alloc) || isUnproven(alloc)) return false;
    if (kind === undefined || (kind === "restarting" && isExcused(evidence, alloc))) return true;
    if (!isServing(alloc) || isSilent?.(alloc.NodeID)) return false;
    const attempts = [alloc, previousOf(alloc) ?? alloc];
    return kind === "restarting"
      ? hasStoppedCrashing({ allocations: attempts, current: [alloc], nowMs })
      : kind === "unhealthy";
  });
}

/** Adds the copies that serve until their replacements do, as in a move with `start_first`. */
function withOutgoingCopies({ allocations, current, isSilent }: Evidence, working: Allocation[]): Allocation[] {
  const [present, names] = [new Set(current), new Set(working.map(({ Name }) => Name))];
  const outgoing = allocations.filter(
    (alloc) => !present.has(alloc) && !names.has(alloc.Name) && isServing(alloc) && !isSilent?.(alloc.NodeID),
  );
  return [...working, ...outgoing];
}

/** Whether a deployment has succeeded since the copy's last crash, and the copy works. */
function isExcused({ previousOf, successNs, nowMs }: Evidence, alloc: Allocation): boolean {
  return isFullyRunning(alloc) && !isUnproven(alloc) && hasRecoveredSince(alloc, previousOf(alloc), successNs, nowMs);
}

/** Whether the crashes that the job's health still counts are an earlier version's, or are excused. */
function areCrashesOver(evidence: Evidence): boolean {
  const { job, allocations, current, previousOf, nowMs } = evidence;
  // The allocations of a corrected version inherit the count of failures, or after an update in place the failures.
  const versions = new Set(current.map(({ Job }) => Job.Version));
  if (!lastFailure(allocations.filter(({ Job }) => versions.has(Job.Version)))) return true;
  const crashed = current.filter(
    (alloc) => alloc.ClientStatus === "failed" || crashingUntil(alloc) > nowMs * NS_PER_MS,
  );
  if (crashed.every((alloc) => isExcused(evidence, alloc))) return true;
  const submitNs = job.SubmitTime ?? 0;
  return (
    allRun(current) &&
    (lastFailure(allocations)?.Time ?? 0) < submitNs &&
    crashed.every((alloc) => hasRecoveredSince(alloc, previousOf(alloc), submitNs, nowMs))
  );
}

const isUpdatedInPlace = ({ Job, CreateIndex }: Allocation): boolean => Job.JobModifyIndex > CreateIndex;

/** A copy that is updated in place has no health while its checks start again, but it goes on serving. */
function isUnproven(alloc: Allocation): boolean {
  const health = reportedHealth(alloc);
  return health === PresentHealth.unhealthy || (health === PresentHealth.unknown && !isUpdatedInPlace(alloc));
}

/** The groups without a working copy, such as a database. A group of a system job may be intended for no node. */
function groupsDown(job: Job, current: readonly Allocation[], working: readonly Allocation[]): string[] {
  if (job.Type !== JobType.service) return [];
  const finished = current.filter(({ ClientStatus }) => ClientStatus === "complete");
  const well = new Set([...working, ...finished].map(({ TaskGroup }) => TaskGroup));
  return job.TaskGroups.filter(({ Name, Count }) => Count > 0 && !well.has(Name)).map(({ Name }) => Name);
}

/** Why the start of new copies does not excuse the groups that are `down`, if it does not. */
function outageOf(view: ReadView, evidence: Evidence, down: readonly string[]): Cause | undefined {
  if (down.some((group) => hasLostService(evidence, group))) return NOT_SERVING;
  return isStillDown(view, evidence, down) ? NOT_RECOVERED : undefined;
}

/**
 * A new copy's start is no excuse for a group that was down before it, or whose release has failed. Otherwise each
 * attempt at a repair would end the problem for ten minutes.
 */
function isStillDown(view: ReadView, { job, allocations, current }: Evidence, down: readonly string[]): boolean {
  const present = new Set(current.map(({ ID }) => ID));
  if (!allocations.some(({ ID, TaskGroup }) => !present.has(ID) && down.includes(TaskGroup))) return false;
  const record = view.get("problems", jobFinding(job, NOT_RECOVERED, "").ID);
  if (record?.Severity === "critical" && record.EndMs === 0) return true;
  const outcomes: string[] = [DeploymentStatus.failed, DeploymentStatus.successful];
  const last = deploymentsOf(view, job).findLast(({ Status }) => outcomes.includes(Status));
  return last?.Status === DeploymentStatus.failed;
}

/** The oldest comes first. */
const deploymentsOf = (view: ReadView, job: Job): Deployment[] =>
  ownDeployments(view, jobKey(job.Namespace, job.ID)).toSorted((a, b) => a.CreateIndex - b.CreateIndex);

/**
 * The job is healthy again after a revert, and no command may have watched the release. A deployment that a user has
 * failed is left out, which is also how the command of a Compose release asks for its revert.
 */
function revertFinding(view: ReadView, job: Job, nowMs: number): Finding | undefined {
  if (job.Version === 0 || nowMs - (job.SubmitTime ?? 0) / NS_PER_MS >= REVERT_LISTED_MS) return undefined;
  const failed = deploymentsOf(view, job).find((one) => one.JobVersion === job.Version - 1 && wasReverted(one));
  if (!failed || failed.StatusDescription.startsWith(DeploymentStatusDescription.failedByUser)) return undefined;
  const Summary = failed.StatusDescription.includes("rolling forward")
    ? "has a failed revert, and runs a mix of two releases"
    : `has a failed deployment of version ${failed.JobVersion}, which was reverted`;
  const found = jobFinding(job, { Summary }, failed.StatusDescription);
  const Command = `steppe job deployments${namespaceFlag(job.Namespace)} ${shellWord(job.ID)}`;
  return { ...found, ID: `${found.ID}${REVERT_SUFFIX}`, Command };
}

/** Only the command gives schedules their new version, as its last step, and it may have been killed. */
function examineSchedules(view: ReadView, job: Job, nowMs: number): Verdict {
  const behind = schedulesBehind(view, job);
  if (behind.length === 0) return undefined;
  if (nowMs - (job.SubmitTime ?? 0) / NS_PER_MS < START_MS_MAX) return "unsettled";
  const cause = { Summary: "has a release that has not reached its schedules" };
  const found = jobFinding(job, cause, `${behind.join(", ")}: unless the release's command still runs, run it again`);
  const Command = `steppe compose releases${namespaceFlag(job.Namespace)} -p ${shellWord(job.ID)}`;
  return { ...found, ID: `${found.ID}${SCHEDULES_SUFFIX}`, Command };
}

/** The job is healthy, and no command may have watched the start, as on a node that has missed the release. */
function imageFinding(view: ReadView, job: Job): Finding | undefined {
  if (job.Type !== JobType.service && job.Type !== JobType.system) return undefined;
  const allocs = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
  const [reason] = allocs.flatMap(
    (alloc) => outdatedImageReason(job, alloc) ?? outdatedSinceRestartReason(alloc) ?? [],
  );
  if (reason === undefined) return undefined;
  const found = jobFinding(job, { Summary: "runs an image that may be outdated" }, reason);
  const Command = `steppe job restart${namespaceFlag(job.Namespace)} ${shellWord(job.ID)}`;
  return { ...found, ID: `${found.ID}${IMAGE_SUFFIX}`, Command };
}

/** A change of another node can begin or end this problem, so the job stays unsettled. */
function* examineSpread(view: ReadView, job: Job): Generator<void, Verdict> {
  const groups = crowdedGroups(view, job);
  if (groups.length === 0) return undefined;
  const moves = yield* relievingMoves(view, job, groups);
  const groupOf = (id: string): string | undefined => view.get("allocations", id)?.TaskGroup;
  const [first, ...others] = new Set(moves.map((move) => `${groupOf(move.AllocID)} on ${move.FromNodeName}`));
  if (first === undefined) return "unsettled";
  const Summary = `has all copies of ${first}, so it stops if that machine fails`;
  const found = jobFinding(job, { Summary }, others.length > 0 ? `Also those of ${others.join(", ")}` : "");
  const Command = `steppe job rebalance${namespaceFlag(job.Namespace)} ${shellWord(job.ID)}`;
  return { ...found, ID: `${found.ID}${SPREAD_SUFFIX}`, Command };
}

function databaseFinding(view: ReadView, job: Job): Finding | undefined {
  if (job.Meta?.[PROJECT_META] === undefined) return undefined;
  const current = currentAllocations(view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID)));
  const faults = current.flatMap((alloc) =>
    databaseFaultsOf(alloc).map((fault) => ({ ...fault, group: alloc.TaskGroup })),
  );
  const stopped = faults.find(({ Outcome }) => Outcome === "stopped");
  const fault = stopped ?? faults.find(({ Outcome }) => Outcome === "reported");
  if (fault === undefined) return current.flatMap((alloc) => unprovenDatabase(job, alloc) ?? [])[0];
  const where = fault.Kind === "moved" ? "without its data" : "outside its volumes";
  const Summary = `has a database that ${stopped ? "was stopped because it ran" : "runs"} ${where} (${fault.group})`;
  const found = jobFinding(job, { Summary }, fault.Message);
  return { ...found, ID: `${found.ID}${DATABASE_SUFFIX}`, Severity: stopped ? "critical" : "warning" };
}

function unprovenDatabase(job: Job, alloc: Allocation): Finding | undefined {
  const reason = alloc.DeploymentStatus?.Healthy === true ? undefined : databaseWaitOf(alloc);
  if (reason === undefined) return undefined;
  const found = jobFinding(
    job,
    { Summary: `has a database that may run without its data (${alloc.TaskGroup})` },
    reason,
  );
  return { ...found, ID: `${found.ID}${DATABASE_SUFFIX}` };
}

/** Runs are reported under their parent. Dispatched runs that wait for room are a queue, and no problem. */
function examineParent(view: ReadView, job: Job, health: JobHealth, nowMs: number): Verdict {
  if (health.State === JobHealthState.degraded)
    return jobFinding(job, { Summary: "has failed in its last run" }, health.Description);
  if (job.Periodic === null) return undefined;
  const runs = view.byIndex("jobs", "byParent", jobKey(job.Namespace, job.ID));
  const live = runs.filter(({ Status }) => Status !== JobStatus.dead).sort((a, b) => a.CreateIndex - b.CreateIndex);
  const [oldest] = live;
  if (oldest === undefined) return undefined;
  const verdict = examine(view, oldest, healthIn(view, oldest, nowMs), nowMs);
  const { ProhibitOverlap, MaxRunning } = job.Periodic;
  const holdsBackOthers = ProhibitOverlap || live.length > (MaxRunning || Infinity);
  const hanging = holdsBackOthers ? hangingRunFinding(view, job, oldest, nowMs) : undefined;
  if (typeof verdict !== "object" || (verdict.isFading && hanging)) return hanging ?? "unsettled";
  const cause = { Summary: "has a run that cannot start, or keeps failing", isFading: verdict.isFading === true };
  return { ...jobFinding(job, cause, verdict.Detail), Command: verdict.Command };
}

/** Some runs are intended to outlast their interval, so a run counts only if it takes unusually long. */
function hangingRunFinding(view: ReadView, job: Job, run: Job, nowMs: number): Finding | undefined {
  const launchedMs = (run.SubmitTime ?? 0) / NS_PER_MS;
  if (nowMs - launchedMs < RUN_USUAL_MS || (nextPeriodicLaunch(job, launchedMs) ?? Infinity) > nowMs) return undefined;
  const isUsual = rememberedRuns(view, jobKey(job.Namespace, job.ID)).some(
    ({ Status, SubmitTime, FinishTime }) =>
      Status === RunStatus.complete && nowMs - launchedMs < (2 * (FinishTime - SubmitTime)) / NS_PER_MS,
  );
  if (isUsual) return undefined;
  const flag = namespaceFlag(job.Namespace);
  const since = new Date(launchedMs).toISOString().slice(0, 19);
  const Detail = `It was launched at ${since}Z. If it hangs, run \`steppe job stop${flag} ${shellWord(run.ID)}\``;
  const found = jobFinding(job, { Summary: "has a run that does not end, so later ones do not start" }, Detail);
  return { ...found, Command: `steppe job runs${flag} ${shellWord(job.ID)}` };
}

function jobFinding({ ID, Namespace }: Job, cause: Cause, Detail: string): Finding {
  const name = Namespace === "default" ? ID : `${ID} in namespace ${Namespace}`;
  const Command = `steppe job status${namespaceFlag(Namespace)} ${shellWord(ID)}`;
  const Summary = `Job ${name} ${cause.Summary}`;
  return finding("job", ID, { ...cause, Namespace, Severity: "warning", Summary, Detail, Command });
}

const isBatch = ({ Type }: Job): boolean => Type === JobType.batch || Type === JobType.sysbatch;

interface Evidence extends ReturnType<typeof problemFacts> {
  readonly health: JobHealth;
  readonly current: readonly Allocation[];
  readonly problems: readonly AllocationProblem[];
  readonly previousOf: (alloc: Allocation) => Allocation | undefined;
  /** When the job's last successful deployment has ended, or 0. */
  readonly successNs: number;
}

/** Undefined while all that is wrong may be an ordinary start. */
function causeOf(view: ReadView, evidence: Evidence): Cause | undefined {
  const { job, health, current, problems, deployment, nowMs } = evidence;
  const ageMs = (timeNs: number): number => nowMs - timeNs / NS_PER_MS;
  if (health.State === JobHealthState.failed) return { Summary: "has failed" };
  // A copy that has run before the deployment, as after a revert, or has passed it, fails for a cause of its own.
  const hasOwnCause =
    problems.some(({ Kind }) => Kind === "check" || Kind === "restarting") &&
    current.every((alloc) => alloc.Job.Version === job.Version && !isAbandonedIn(job, deployment, alloc));
  if (deployment?.JobVersion === job.Version && deployment.Status === DeploymentStatus.failed && !hasOwnCause)
    return { Summary: `has a failed deployment of version ${job.Version}` };
  const byId = new Map(current.map((alloc) => [alloc.ID, alloc]));
  const lasting = problems.filter((problem) => !isOrdinaryStart(job, problem, byId.get(problem.AllocID), ageMs));
  const other = lasting.find(({ Kind }) => Kind !== "restarting");
  const isCrashing = health.State === JobHealthState.crashing && !areCrashesOver(evidence);
  if (isCrashing && !hasStoppedCrashing(evidence)) return { Summary: CAUSES.restarting };
  if (other) return { Summary: CAUSES[other.Kind] };
  const evaluations = view.byIndex("evaluations", "byJob", jobKey(job.Namespace, job.ID));
  // A job that waits for another one is as well as that job.
  const blocked = evaluations.filter(({ Status }) => Status === EvalStatus.blocked);
  if (awaitedDisksOf(view, job, evaluations).length > 0 || blocked.some(({ AwaitedJobs }) => !AwaitedJobs?.length))
    return { Summary: "cannot be placed" };
  const imageWaits = awaitedImagesOf(view, job);
  if (imageWaits.some(({ Failure }) => Failure !== ""))
    return { Summary: `cannot get the images of version ${job.Version}` };
  if (imageWaits.some(({ CreateTime }) => ageMs(CreateTime) >= START_MS_MAX))
    return { Summary: `still waits for the images of version ${job.Version}` };
  if (isCrashing) return { Summary: "has crashed in the last ten minutes", isFading: true };
  const isIncomplete = health.State === JobHealthState.pending || health.State === JobHealthState.degraded;
  const changedNs = current.reduce((last, { ModifyTime }) => Math.max(last, ModifyTime), job.SubmitTime ?? 0);
  const isStuck = isIncomplete && !isBatch(job) && ageMs(changedNs) >= START_MS_MAX;
  return isStuck ? { Summary: "has not started all of its allocations" } : undefined;
}

/** A new allocation downloads its image, runs its prestart tasks, and fails its checks until it has started. */
function isOrdinaryStart(
  job: Job,
  { Kind, Task, Message }: AllocationProblem,
  alloc: Allocation | undefined,
  ageMs: (timeNs: number) => number,
): boolean {
  if (alloc && waitsForEngine(alloc)) return false;
  // The node limits this wait, and the dependency has a problem of its own.
  if (Kind === "waiting" && alloc?.TaskStates?.[Task]?.Events?.at(-1)?.Type === DEPENDENCY_WAIT_EVENT) return true;
  const isNew = alloc !== undefined && ageMs(alloc.CreateTime) < START_MS_MAX;
  // A template that lacks a variable waits for a person.
  if (Kind === "waiting") return !Message.includes("is waiting: Missing:") && (isNew || isBatch(job));
  if (Kind !== "check" || !isNew) return false;
  // An update in place, such as a revert, clears the verdict on a copy that has started long before.
  return !isUpdatedInPlace(alloc) && (alloc.DeploymentStatus?.Healthy ?? null) === null;
}

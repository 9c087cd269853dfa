// The states of a job that commands wait for: its copies serve, its work is complete, its tasks have stopped.
import type { RowOf } from "@steppe/api";
import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import type { Job } from "@steppe/structs";
import {
  failureReason,
  isServing,
  reportedHealth,
  runOutcome,
  stopDelayReason,
  stopReason,
} from "@steppe/structs/outcomes";
import { clientTerminal, serverTerminal, terminalStatus } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { isPortRefusal, isStarting, startFailuresOf } from "./start-failures.js";
import { findLostThatMayRun, isUnreachable, judgeUnreachable } from "./unreachable.js";
import { commandFor, DONE, EXIT, failed, PATIENCE_MS, unfinished, type Verdict } from "./verdict.js";
import { wait, waitingFor } from "./wait.js";

type AllocationRow = RowOf<"listJobAllocations">;

/** A task without `min_healthy_time` is healthy from its first moment, even if it crashes in the second. */
const TRIAL_MS = 1000;

export interface Release {
  readonly job: NamespacedId;
  /** The index of the command's evaluation. A later change of the job is somebody else's. */
  readonly index: number;
  /** Only this group matters. */
  readonly group?: string | undefined;
  /** A port that a node refuses is a failure at once. */
  readonly checksPorts?: boolean | undefined;
  /** The command has asked the servers to try a failed release again. */
  readonly asksForRetry?: boolean;
  /** A start with the node's older `latest` is a failure. For a revert, a start or a new count it is none. */
  readonly wantsNewestImages?: boolean;
  /** New allocations have been placed, and no deployment has judged them. */
  readonly needsTrial?: boolean;
}

export const superseded = (name: NamespacedId): Verdict =>
  failed(`Job "${name.ID}" was stopped or changed before it finished`, `${commandFor("timeline", name)} shows how`);

export const refusedPort = (name: NamespacedId, refusal: string): Verdict =>
  failed(
    refusal,
    `A node has refused a port. The job stays registered, and may be tried again: see ${commandFor("why", name)}`,
  );

/** `canRetry`: a run of the same file makes another deployment. */
export function retryAdvice(
  name: NamespacedId,
  version: number,
  all: readonly AllocationRow[],
  canRetry: boolean,
  broken?: AllocationRow,
): string {
  const more = `${commandFor("status", name)} lists the job's copies`;
  if (canRetry) return `Run a corrected job file, or the same file to try again. ${more}`;
  // A failed deployment updates no more copies. So while older ones run, replacing the broken ones cannot finish it.
  const older = all.find((one) => one.JobVersion < version && !terminalStatus(one));
  if (older === undefined)
    return `Run a corrected job file, or try the same version again with ${replacingCommand(name, broken)}. ${more}`;
  const revert = commandFor("revert", name, String(older.JobVersion));
  return `Run a corrected job file. To try the same file again, first return to the earlier version: ${revert}`;
}

/** `-force-reschedule` replaces only allocations that have failed, and not one that hangs or waits for a restart. */
function replacingCommand(name: NamespacedId, broken: AllocationRow | undefined): string {
  if (!broken || clientTerminal(broken)) return commandFor("eval -force-reschedule", name);
  return `\`steppe alloc stop${namespaceFlag(name.Namespace)} ${broken.ID}\``;
}

/** Waits until all copies of the job's version serve. Batch work only has to get as far as its ports. */
export function awaitCopies(invocation: Invocation, release: Release): Promise<Verdict> {
  const { api } = invocation;
  const { job: name, index } = release;
  return wait(invocation, async (state) => {
    const job = await api.find("getJob", byId(name));
    if (job === undefined || job.JobModifyIndex > index) return superseded(name);
    // The command itself has registered a stopped version.
    if (job.Stop) return DONE;
    const deployment = await api.request("getJobDeployment", byId(name));
    const isOwn = deployment?.JobVersion === job.Version && deployment.JobCreateIndex === job.CreateIndex;
    const hasFailed = isOwn && deployment.Status === "failed";
    const all = await api.request("listJobAllocations", byId(name));
    const { lacking, unready } = countCopies(job, all, release.group, hasFailed);
    if (lacking === 0) {
      if (runsNowhere(job, all))
        return unfinished(
          `Job "${name.ID}" runs nowhere, because no eligible node suits it`,
          "Compare its constraints, datacenters and node pool with `steppe node status`",
        );
      const trial = `the tasks of job "${name.ID}" to keep running`;
      const ms = job.Type === "system" ? systemTrialMs(job, all, hasFailed) : 0;
      const trialMs = Math.max(ms, release.needsTrial ? TRIAL_MS : 0);
      return trialMs === 0 || state.hasWaitedFor(trial, trialMs) ? DONE : waitingFor(trial);
    }
    const refusal = release.checksPorts ? startFailuresOf(unready).find(isPortRefusal) : undefined;
    if (refusal !== undefined) return refusedPort(name, refusal);
    const isOverdue = state.hasLasted(PATIENCE_MS);
    // A failed deployment has judged its copies already, and places no more.
    const broken =
      unready.find(clientTerminal) ??
      unready.find((one) => (hasFailed && one.CreateIndex < index) || (isOverdue && hasRunBadly(one)));
    const cause = hasFailed ? `Version ${job.Version} of job "${name.ID}" has failed` : `Job "${name.ID}" has failed`;
    // Older servers ignore the request for a retry.
    const canRetry = hasFailed && !release.asksForRetry;
    if (broken) {
      const next = retryAdvice(name, job.Version, hasFailed ? all : [], canRetry, broken);
      return failed(`${cause}: ${broken.Name}: ${failureReason(broken)}`, next, broken);
    }
    if (hasFailed && unready.length === 0)
      return failed(
        `${cause}: ${deployment.StatusDescription}, and ${lacking} of its allocations were not placed`,
        all.some((one) => one.JobVersion < job.Version && !terminalStatus(one))
          ? retryAdvice(name, job.Version, all, canRetry)
          : `Run a changed job file, or return to an earlier version of ${commandFor("history", name)}`,
      );
    const what = `${lacking} allocation(s) of job "${name.ID}"`;
    if (isOverdue) return unfinished(`${what} do not run yet`, `See why with ${commandFor("why", name)}`);
    return waitingFor(`${what} to be healthy`, name);
  });
}

/**
 * Outside a deployment, a copy of a system job is healthy from its first moment. The servers place such copies by
 * themselves after a failure, so a command that has placed nothing can find them too.
 */
function systemTrialMs({ TaskGroups }: Job, all: readonly AllocationRow[], hasFailed: boolean): number {
  if (all.every((one) => terminalStatus(one) || one.DeploymentStatus?.Healthy)) return 0;
  const unproven = hasFailed ? TaskGroups : [];
  return Math.max(TRIAL_MS, ...unproven.map(({ Update }) => (Update?.MinHealthyTime ?? 0) / NS_PER_MS));
}

/** The scheduler reports no failure for a system job that suits no node, as with a mistyped constraint. */
const runsNowhere = ({ Type, TaskGroups }: Job, all: readonly AllocationRow[]): boolean =>
  Type === "system" && TaskGroups.some(({ Count }) => Count > 0) && all.every(terminalStatus);

const hasRunBadly = (alloc: AllocationRow): boolean =>
  reportedHealth(alloc) === "unhealthy" && Object.values(alloc.TaskStates ?? {}).some(({ StartedAt }) => StartedAt);

/** How many ready copies the groups lack, and the allocations that should have been those copies. */
function countCopies(
  job: Job,
  all: readonly AllocationRow[],
  onlyGroup: string | undefined,
  hasFailed: boolean,
): { lacking: number; unready: AllocationRow[] } {
  const isBatch = job.Type.endsWith("batch");
  const isReady = (alloc: AllocationRow): boolean =>
    isBatch ? !isStarting(alloc) && !startFailuresOf([alloc]).some(isPortRefusal) : isServing(alloc);
  const count = { lacking: 0, unready: [] as AllocationRow[] };
  for (const { Name, Count } of job.TaskGroups.filter((group) => (onlyGroup ?? group.Name) === group.Name)) {
    const wanted = all.filter((one) => one.TaskGroup === Name && !serverTerminal(one) && !one.NextAllocation);
    const live = wanted.filter((one) => !clientTerminal(one));
    const own = wanted.filter(({ JobVersion }) => JobVersion === job.Version);
    // A failed copy does not count once others have taken its place.
    const supplied = new Set(live.map(({ NodeID }) => NodeID));
    const isMadeUpFor = ({ NodeID }: AllocationRow): boolean =>
      job.Type === "service" ? own.filter((one) => !clientTerminal(one)).length >= Count : supplied.has(NodeID);
    const unready = own.filter((one) => !isReady(one) && !(clientTerminal(one) && !isBatch && isMadeUpFor(one)));
    const outdated = hasFailed ? live.filter(({ JobVersion }) => JobVersion !== job.Version).length : 0;
    const lacking = job.Type === "service" ? Count - own.filter(isReady).length : unready.length + outdated;
    if (lacking <= 0) continue;
    count.lacking += lacking;
    count.unready.push(...unready);
  }
  return count;
}

/** Waits until a batch job has nothing left to run or retry. A version after `index` would be other work. */
export function awaitCompletion(invocation: Invocation, name: NamespacedId, index = Infinity): Promise<Verdict> {
  return wait(invocation, async (state) => {
    const job = await state.watch("getJob", byId(name)).catch(undefinedIfMissing);
    if (job === undefined || job.Stop || job.JobModifyIndex > index) return superseded(name);
    return job.Status === "dead" ? judgeRun(invocation, job) : waitingFor(`job "${name.ID}" to finish`, name);
  });
}

function undefinedIfMissing(error: unknown): undefined {
  if ((error as { statusCode?: number }).statusCode === 404) return undefined;
  throw error;
}

/** The verdict on a batch job that is dead. */
export async function judgeRun({ api }: Invocation, job: Job): Promise<Verdict> {
  const all = await api.request("listJobAllocations", byId(job));
  const own = all.filter(({ JobVersion }) => JobVersion === job.Version).sort((a, b) => a.CreateIndex - b.CreateIndex);
  const outcome = runOutcome(job, own);
  if (outcome.status === "complete") return { code: EXIT.done, text: `Job "${job.ID}" is complete` };
  const next = job.ParentID
    ? `${commandFor("runs", { ID: job.ParentID, Namespace: job.Namespace })} shows this run and the others`
    : "An unchanged job does not run again: change it, or add -retry to `steppe job run`";
  if (outcome.status === "stopped") return failed(`Job "${job.ID}" has failed: ${stopReason(outcome.missing)}`, next);
  const { allocation } = outcome;
  return failed(`Job "${job.ID}" has failed: ${allocation.Name}: ${failureReason(allocation)}`, next, allocation);
}

/**
 * Waits until the tasks of the allocations that `isMeant` selects have exited. Without it, that is the whole job, which
 * must also stay stopped. Every task has a `kill_timeout`, so the wait needs no limit of its own.
 */
export function awaitStop(
  invocation: Invocation,
  name: NamespacedId,
  isMeant?: (alloc: AllocationRow) => boolean,
): Promise<Verdict> {
  const { api } = invocation;
  return wait(invocation, async (state) => {
    const all = (await state.watch("listJobAllocations", byId(name, { all: true })).catch(undefinedIfMissing)) ?? [];
    const selected = isMeant ? all.filter(isMeant) : all;
    const left = selected.filter((one) => !clientTerminal(one));
    if (!isMeant && left.some((one) => !terminalStatus(one)) && (await api.find("getJob", byId(name)))?.Stop === false)
      return failed(`Job "${name.ID}" was started again`, `${commandFor("timeline", name)} shows how`);
    if (!left.every(isUnreachable))
      return waitingFor(`${left.length} allocation(s) of job "${name.ID}" to stop`, stopDelayReason(left));
    const mayRun = [...left, ...(await findLostThatMayRun(invocation, selected))];
    return judgeUnreachable(mayRun, isMeant ? undefined : `Everything else of job "${name.ID}" has stopped`) ?? DONE;
  });
}

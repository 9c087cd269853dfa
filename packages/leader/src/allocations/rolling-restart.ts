import { copiesOf, DisruptionBudget, isRestarting, presentGroup, withoutSilentCopies } from "@steppe/scheduler";
import { approvedCount, jobKeyOf, mayHaveTaskField, presentNamesIn, type ReadView } from "@steppe/state";
import {
  type Allocation,
  awaitsReschedule,
  findGroup,
  type Job,
  JobType,
  type RollingRestart,
  RollingRestartStatus,
  type TaskGroup,
  terminalStatus,
  USER_RESTART_REASON,
} from "@steppe/structs";

const { waiting, failed } = RollingRestartStatus;

function restartRequests(alloc: Allocation | undefined, status: string): RollingRestart[] {
  // The leader asks this of every allocation once a minute, and few have ever made a request.
  if (alloc === undefined || !mayHaveTaskField(alloc, "RollingRestart")) return [];
  return Object.values(alloc.TaskStates ?? {}).flatMap(({ RollingRestart: one }) =>
    one?.Status === status ? one : [],
  );
}

const isByUser = ({ TaskStates }: Allocation): boolean =>
  Object.values(TaskStates ?? {}).some(({ RollingRestart }) => RollingRestart?.Reason === USER_RESTART_REASON);

/** The number of the newest request with this status; 0 if there is none. */
export const newestRequest = (alloc: Allocation | undefined, status: string): number =>
  restartRequests(alloc, status).reduce((newest, { Request }) => Math.max(newest, Request), 0);

/** The number of the newest request that the leader has not granted yet; 0 if there is none. */
export function openRequestNumber(alloc: Allocation): number {
  const newest = newestRequest(alloc, waiting);
  return !terminalStatus(alloc) && newest > (alloc.DesiredTransition?.RestartGranted ?? 0) ? newest : 0;
}

export const hasOpenRequest = (alloc: Allocation): boolean => openRequestNumber(alloc) > 0;

export interface RestartRound {
  /** The allocations that may restart now. */
  readonly granted: readonly Allocation[];
  /** How many others wait. */
  readonly waiting: number;
  /** Why they wait. */
  readonly reason: string;
}

interface Knowledge {
  /** An allocation has become healthy with the new value. */
  readonly isProven: boolean;
  /** The scheduler has yet to decide on which nodes the present version replaces failed copies of earlier ones. */
  readonly isBeingScheduled?: boolean;
  /** The last count that has taken effect in the group. */
  readonly approvedCount?: number | undefined;
  /** Whether a node takes new allocations. */
  readonly isNodeReady: (nodeID: string) => boolean;
}

/** How many nodes have only a failed allocation of a system job, which the job's next evaluation replaces. */
export function nodesLackingCopy(
  job: Job,
  allocs: readonly Allocation[],
  { isNodeReady, isBeingScheduled = false }: Omit<Knowledge, "isProven">,
): number {
  if (job.Type !== JobType.system) return 0;
  const failedOn = allocs.filter(
    (alloc) => awaitsReschedule(alloc) && (isBeingScheduled || alloc.Job.Version === job.Version),
  );
  const supplied = new Set(allocs.filter((alloc) => !terminalStatus(alloc)).map(({ NodeID }) => NodeID));
  return new Set(failedOn.map(({ NodeID }) => NodeID).filter((id) => !supplied.has(id) && isNodeReady(id))).size;
}

/**
 * Decides which allocations of a group restart next. Until one has become healthy with the new value,
 * only one tries it. Allocations that are down for other reasons count against `max_parallel`.
 */
export function nextRestarts(
  job: Job,
  group: TaskGroup,
  all: readonly Allocation[],
  { isProven, approvedCount, ...knowledge }: Knowledge,
): RestartRound {
  const allocs = all.filter((one) => presentGroup(one) === group.Name && one.Job.CreateIndex === job.CreateIndex);
  const live = allocs.filter((alloc) => !terminalStatus(alloc));
  const asking = inTurn(live.filter(hasOpenRequest));
  const budget = new DisruptionBudget(job, group.Name, allocs, {
    approvedCount,
    lacking: nodesLackingCopy(job, allocs, knowledge),
  });
  const down = budget.unavailable;
  const busy = live.filter(isRestarting);
  const crashed = down > 0 ? allocs.findLast((one) => one.ClientStatus === "failed" && isRestarting(one)) : undefined;
  const broken = busy.find((alloc) => restartRequests(alloc, failed).length > 0) ?? crashed;
  const granted = asking.filter((alloc) => budget.isDown(alloc));
  let tries = broken ? 0 : isProven ? Infinity : Number(busy.length === 0);
  for (const alloc of asking) {
    if (tries === 0 || budget.isDown(alloc) || !budget.take(alloc, group.Update?.MaxParallel || 1)) continue;
    granted.push(alloc);
    tries--;
  }
  const next = granted.length + busy.length === 0 && !broken ? asking.find(requiredRequest) : undefined;
  if (next && mayExceedLimit(next, allocs, budget)) granted.push(next);
  return { granted, waiting: asking.length - granted.length, reason: reasonOf(broken, busy[0], down) };
}

const requiredRequest = (alloc: Allocation): RollingRestart | undefined =>
  restartRequests(alloc, waiting).find(({ Required }) => Required);

const lacksService = (alloc: Allocation): boolean => restartRequests(alloc, waiting).some((one) => one.LacksService);

/**
 * A copy without a service's address goes first, because the others may be all that work. Of required restarts, the
 * oldest process follows, or frequent changes would always restart the same copy.
 */
const inTurn = (asking: readonly Allocation[]): Allocation[] =>
  asking
    .map((alloc) => ({
      alloc,
      rank: lacksService(alloc) ? 0 : 1,
      startMs: Date.parse(requiredRequest(alloc)?.OutdatedStart ?? "") || 0,
    }))
    .sort((a, b) => a.rank - b.rank || a.startMs - b.startMs || a.alloc.CreateIndex - b.alloc.CreateIndex)
    .map(({ alloc }) => alloc);

/**
 * A required restart does not wait for copies that may never return, as long as another one serves. The last that
 * serves waits for those that start or fail, because they have the new value. Without any, it is like a single copy.
 */
function mayExceedLimit(next: Allocation, allocs: readonly Allocation[], budget: DisruptionBudget): boolean {
  const others = allocs.filter(
    (alloc) =>
      alloc !== next && (awaitsReschedule(alloc) || (!terminalStatus(alloc) && alloc.ClientStatus !== "unknown")),
  );
  // If no copy is known to serve, as when all checks give a warning, the change may be what they need.
  const isAsWell = (alloc: Allocation): boolean =>
    budget.isServing(next) ? budget.isServing(alloc) : !budget.isDown(alloc);
  return others.length === 0 || others.some((alloc) => isAsWell(alloc) && !alloc.DesiredTransition?.Migrate);
}

/** Whether an allocation can be replaced now, within the limit that a restart in place has. */
export function canBeSpared(view: ReadView, alloc: Allocation): boolean {
  const key = jobKeyOf(alloc);
  const job = view.get("jobs", key);
  const group = job && findGroup(job, presentNamesIn(view, job)(alloc));
  if (!job || !group || job.Type.endsWith("batch") || alloc.DesiredTransition?.Migrate) return true;
  const all = copiesOf(view, job).filter(({ Job }) => Job.CreateIndex === job.CreateIndex);
  const wanted = { approvedCount: approvedCount(view, job, group.Name) };
  const budget = new DisruptionBudget(job, group.Name, withoutSilentCopies(view, all), wanted);
  return budget.take(alloc, group.Update?.MaxParallel || 1);
}

function reasonOf(broken: Allocation | undefined, busy: Allocation | undefined, down: number): string {
  if (broken) return `${broken.Name} did not become healthy ${isByUser(broken) ? "again" : "with the new value"}`;
  if (busy) return `${busy.Name} is being restarted, and is not healthy yet`;
  return down > 0 ? `${down} of the group are not healthy` : "they restart one after another";
}

/** One sentence for each group in which allocations wait for their restart. */
export const describeRollingRestarts = (
  job: Job,
  allocs: readonly Allocation[],
  approvedCountOf?: (groupName: string) => number | undefined,
): string[] =>
  !allocs.some(hasOpenRequest)
    ? []
    : job.TaskGroups.flatMap((group) => {
        const { waiting: count, reason } = nextRestarts(job, group, allocs, {
          approvedCount: approvedCountOf?.(group.Name),
          isProven: false,
          isNodeReady: () => true,
        });
        const asking = allocs.filter((alloc) => presentGroup(alloc) === group.Name && hasOpenRequest(alloc));
        const state = asking.every(isByUser) ? "wait for a restart" : "still run with an old value";
        return count === 0 ? [] : `group ${group.Name}: ${count} ${state}, because ${reason}`;
      });

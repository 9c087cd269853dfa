import {
  type Allocation,
  type Job,
  JobType,
  type RollingRestart,
  RollingRestartStatus,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

const { waiting, restarting, failed, done } = RollingRestartStatus;

const restartRequests = (alloc: Allocation | undefined, status: string): RollingRestart[] =>
  Object.values(alloc?.TaskStates ?? {}).flatMap(({ RollingRestart: one }) => (one?.Status === status ? one : []));

/** The number of the newest request with this status; 0 if there is none. */
export const newestRequest = (alloc: Allocation | undefined, status: string): number =>
  restartRequests(alloc, status).reduce((newest, { Request }) => Math.max(newest, Request), 0);

/** The number of the newest request that the leader has not granted yet; 0 if there is none. */
export function openRequest(alloc: Allocation): number {
  const newest = newestRequest(alloc, waiting);
  return !terminalStatus(alloc) && newest > (alloc.DesiredTransition?.RestartGranted ?? 0) ? newest : 0;
}

const has = (alloc: Allocation, status: string): boolean => restartRequests(alloc, status).length > 0;

/** Whether a restart has been granted, and the allocation has not become healthy since. */
const isRestarting = (alloc: Allocation): boolean =>
  has(alloc, restarting) || has(alloc, failed) || (has(alloc, waiting) && openRequest(alloc) === 0);

function isAvailable(alloc: Allocation): boolean {
  if (alloc.ClientStatus !== "running" || isRestarting(alloc) || alloc.DesiredTransition?.Migrate) return false;
  const isJudged = alloc.Job.Type === JobType.service || Boolean(alloc.DeploymentID);
  // The first verdict on an allocation's health is final, although it can recover with a later value.
  return !isJudged || alloc.DeploymentStatus?.Healthy === true || has(alloc, done);
}

export interface RestartRound {
  /** The allocations that may restart now. */
  readonly granted: readonly Allocation[];
  /** How many others wait. */
  readonly waiting: number;
  /** Why they wait. */
  readonly reason: string;
}

/**
 * Decides which allocations of a group restart next. Until one has become healthy with the new value (`isProven`),
 * only one tries it. Allocations that are down for other reasons count against `max_parallel`.
 */
export function nextRestarts(job: Job, group: TaskGroup, all: readonly Allocation[], isProven: boolean): RestartRound {
  const allocs = all.filter((one) => one.TaskGroup === group.Name && one.Job.CreateIndex === job.CreateIndex);
  const live = allocs.filter((alloc) => !terminalStatus(alloc));
  const asking = live.filter(openRequest).sort((a, b) => a.CreateIndex - b.CreateIndex);
  const wanted = job.Type === JobType.service ? group.Count : live.length;
  const down = Math.max(0, wanted - live.filter(isAvailable).length);
  const busy = live.filter(isRestarting);
  const crashed = down > 0 ? allocs.findLast((one) => one.ClientStatus === "failed" && isRestarting(one)) : undefined;
  const broken = busy.find((alloc) => has(alloc, failed)) ?? crashed;
  const room = Math.max(0, (group.Update?.MaxParallel || 1) - down);
  const limit = broken ? 0 : isProven ? room : Math.min(room, busy.length === 0 ? 1 : 0);
  // An allocation that is unhealthy anyway loses nothing, and may need the new value to recover.
  const unhealthy = asking.filter((alloc) => alloc.ClientStatus === "running" && !isAvailable(alloc));
  const granted = [...unhealthy, ...asking.filter(isAvailable).slice(0, limit)];
  return { granted, waiting: asking.length - granted.length, reason: reasonOf(broken, busy[0], down) };
}

function reasonOf(broken: Allocation | undefined, busy: Allocation | undefined, down: number): string {
  if (broken) return `${broken.Name} did not become healthy with the new value`;
  if (busy) return `${busy.Name} is being restarted, and is not healthy yet`;
  return down > 0 ? `${down} of the group are not healthy` : "they restart one after another";
}

/** One sentence for each group in which allocations wait for their restart. */
export const describeRollingRestarts = (job: Job, allocs: readonly Allocation[]): string[] =>
  !allocs.some(openRequest)
    ? []
    : job.TaskGroups.flatMap((group) => {
        const { waiting: count, reason } = nextRestarts(job, group, allocs, false);
        return count === 0 ? [] : `group ${group.Name}: ${count} still run with an old value, because ${reason}`;
      });

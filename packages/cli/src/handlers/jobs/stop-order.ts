// `job stop` stops a job after the others of the same command that need it. The servers order the groups of one job.
import { dependenciesOf, type Job, stopsBefore, stopTimeMs } from "@steppe/structs";
import { clientTerminal } from "@steppe/structs/status";

import type { Invocation } from "../../invocation.js";
import { undefinedIfDenied } from "../../objects/resolve.js";
import { byId } from "../../request.js";
import { isUnreachable } from "../../waiting/unreachable.js";
import { wait, waitingFor } from "../../waiting/wait.js";

/** For a stop to reach the nodes, and for their reports. */
const MARGIN_MS = 15_000;

export interface OrderedStop {
  readonly given: string;
  /** Earlier ones of the list, which must have exited. */
  readonly dependents: readonly Job[];
}

/** The names that are not the exact ID of a readable job come first, in the given order. */
export async function dependentsFirst({ api }: Invocation, names: readonly string[]): Promise<OrderedStop[]> {
  const jobs = new Map<string, Job>();
  for (const id of names) {
    const job = await api.find("getJob", { id }).catch(undefinedIfDenied);
    if (job) jobs.set(id, job);
  }
  const groups = [...jobs.values()].flatMap((Job) => Job.TaskGroups.map(({ Name }) => ({ Job, TaskGroup: Name })));
  const waiting = groups.filter(({ Job, TaskGroup }) => dependenciesOf(Job, TaskGroup).length > 0);
  const comesFirst = stopsBefore(groups);
  const stops = names.map((given) => {
    const own = groups.filter(({ Job }) => Job === jobs.get(given));
    const others = waiting.filter((one) => !own.includes(one) && own.some((needed) => comesFirst(one, needed)));
    return { given, dependents: [...new Set(others.map(({ Job }) => Job))] };
  });
  // The relation is transitive, so a job has more dependents than each of its dependents has.
  stops.sort((a, b) => a.dependents.length - b.dependents.length);
  return stops.map(({ given, dependents }, at) => ({
    given,
    dependents: dependents.filter((job) => stops.slice(0, at).some((earlier) => jobs.get(earlier.given) === job)),
  }));
}

/** A task that outlasts all its timeouts waits for its container engine, and must not keep the other jobs running. */
export async function awaitExits(invocation: Invocation, jobs: readonly Job[]): Promise<void> {
  const limitMs = jobs.reduce((longest, job) => Math.max(longest, longestStopMs(job)), 0);
  await wait(invocation, async (state) => {
    for (const job of state.hasLasted(limitMs) ? [] : jobs) {
      const all = (await invocation.api.find("listJobAllocations", byId(job, { all: true }))) ?? [];
      if (all.some((one) => !clientTerminal(one) && !isUnreachable(one)))
        return waitingFor(`job "${job.ID}" to stop before the jobs that it needs`);
    }
    return undefined;
  });
}

const longestStopMs = ({ TaskGroups }: Job): number =>
  TaskGroups.reduce((sum, group) => sum + stopTimeMs(group) + MARGIN_MS, 0);

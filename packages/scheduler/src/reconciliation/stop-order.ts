// The groups of a stopped job stop in the reverse order of their `depends_on`. The scheduler delays the stop, and not
// the node, because an allocation that the servers have stopped loses its name and its place in the cluster network.
import { NS_PER_MS } from "@steppe/shared";
import { jobKey, jobKeyOf } from "@steppe/state";
import {
  type Allocation,
  clientTerminal,
  EvalTrigger,
  findGroup,
  hasDependencies,
  hasStarted,
  isUnresponsiveNode,
  PROJECT_META,
  stopsBefore,
  stopTimeMs,
  terminalStatus,
} from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { projectJobsIn } from "../project-jobs.js";
import { evaluateAfterAbout } from "./follow-ups.js";

/** For each group's stop to reach its nodes, and for the reports of the exits. */
const MARGIN_MS = 15_000;
const POLL_MS = { least: 256, most: 16_384 };

/**
 * The allocations of a stopped or purged job that keep running, because one that needs them has not exited. If there
 * are any, this plans the next evaluation. That is a stored timer, so a leader of an older release ends the stop too.
 */
export function holdDependencies(run: EvaluationRun): ReadonlySet<Allocation> {
  const { view, allocs, context } = run;
  if (run.activeJob || allocs.every(terminalStatus)) return new Set();
  const mayYetExit = (alloc: Allocation): boolean => {
    const node = clientTerminal(alloc) ? undefined : view.get("nodes", alloc.NodeID);
    return node !== undefined && !isUnresponsiveNode(node);
  };
  const [present, runs] = [allocs.filter(mayYetExit), stoppedRuns(run)];
  // A one-off command can use any service.
  const needed = runs.some(mayYetExit) ? present : neededAmong(present);
  // An operator's `alloc stop`, and a drain, end the wait of that allocation.
  const held = needed.filter((one) => !terminalStatus(one) && hasStarted(one) && !one.DesiredTransition?.Migrate);
  const waitedMs = held.length > 0 ? context.nowMs - stoppedAtMs(run) : Infinity;
  if (waitedMs >= limitMs([...allocs, ...runs])) return new Set();
  const delayMs = Math.min(Math.max(waitedMs / 4, POLL_MS.least), POLL_MS.most);
  evaluateAfterAbout(run, delayMs, EvalTrigger.stopOrder);
  return new Set(held);
}

function neededAmong(allocs: readonly Allocation[]): Allocation[] {
  if (!allocs.some(({ Job }) => hasDependencies(Job))) return [];
  const byKind = Map.groupBy(allocs, ({ Job, TaskGroup }) => `${Job.CreateIndex}/${Job.Version}/${TaskGroup}`);
  const kinds = [...byKind.values()] as [Allocation, ...Allocation[]][];
  const samples = kinds.map(([first]) => first);
  const comesFirst = stopsBefore(samples);
  return kinds.filter(([first]) => samples.some((other) => comesFirst(other, first))).flat();
}

/** For the main job of a Compose project: the allocations of its migrations, launches and commands that are stopped. */
function stoppedRuns({ view, allocs }: EvaluationRun): Allocation[] {
  const main = allocs.find((alloc) => !terminalStatus(alloc))?.Job;
  if (!main || main.Meta?.[PROJECT_META] !== main.ID) return [];
  const others = [...projectJobsIn(view, "jobs", main), ...projectJobsIn(view, "allocJobs", main)];
  return [...new Set(others.filter(({ ID }) => ID !== main.ID).map(({ Namespace, ID }) => jobKey(Namespace, ID)))]
    .filter((key) => view.get("jobs", key)?.Stop !== false)
    .flatMap((key) => view.byIndex("allocations", "byJob", key));
}

/** A purge leaves only its evaluation. If that has been collected, the time counts from the oldest timer. */
function stoppedAtMs({ job, view, evaluation }: EvaluationRun): number {
  if (job) return job.SubmitTime / NS_PER_MS;
  const all = view.byIndex("evaluations", "byJob", jobKeyOf(evaluation));
  const timesOf = (trigger: string): number[] =>
    all
      .flatMap(({ TriggeredBy, CreateTime }) => (TriggeredBy === trigger ? CreateTime / NS_PER_MS : []))
      .sort((a, b) => a - b);
  const [purges, timers] = [timesOf(EvalTrigger.jobDeregister), timesOf(EvalTrigger.stopOrder)];
  return purges.at(-1) ?? timers[0] ?? -Infinity;
}

/** Enough for all groups to stop one after the other. A task that needs longer waits for a frozen container engine. */
function limitMs(allocs: readonly Allocation[]): number {
  const longest = new Map<string, number>();
  for (const { Job, TaskGroup } of allocs)
    longest.set(TaskGroup, Math.max(longest.get(TaskGroup) ?? 0, stopTimeMs(findGroup(Job, TaskGroup))));
  return longest.values().reduce((sum, timeMs) => sum + timeMs + MARGIN_MS, 0);
}

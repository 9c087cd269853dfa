// A start is no problem for ten minutes, unless the group has served before it and now runs nothing.
import { isFullyRunning, StopReason } from "@steppe/scheduler";
import { NS_PER_MS } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

/** An ordinary replacement of a single copy takes less. The problem is still listed within a minute. */
const GAP_MS_MAX = 30_000;

interface Copies {
  readonly current: readonly Allocation[];
  readonly previousOf: (alloc: Allocation) => Allocation | undefined;
  readonly nowMs: number;
}

/** Whether the copies of a group of which none works replace copies that have served, and take too long to start. */
export function hasLostService({ current, previousOf, nowMs }: Copies, group: string): boolean {
  const copies = current.filter(({ TaskGroup }) => TaskGroup === group);
  // A copy that runs may be warming up, and one that has served has a cause of its own or is being restarted.
  if (copies.some((copy) => isFullyRunning(copy) || hasServed(copy))) return false;
  const replacedNs = copies.flatMap((copy) => replacementTimeNs(copy, previousOf) ?? []);
  return replacedNs.length > 0 && replacedNs.every((timeNs) => nowMs - timeNs / NS_PER_MS >= GAP_MS_MAX);
}

/** When the last predecessor that has served was replaced. Undefined if there is none, or a user had stopped it. */
function replacementTimeNs(copy: Allocation, previousOf: Copies["previousOf"]): number | undefined {
  let successor = copy;
  for (let previous = previousOf(copy); previous; [successor, previous] = [previous, previousOf(previous)]) {
    if (previous.DesiredDescription === StopReason.notNeeded) return undefined;
    if (hasServed(previous)) return successor.CreateTime;
  }
  return undefined;
}

/** A copy outside a deployment may get no verdict, and an update in place clears it. */
const hasServed = ({ DeploymentStatus, DeploymentID, TaskStates, Job, CreateIndex }: Allocation): boolean =>
  DeploymentStatus?.Healthy ??
  ((!DeploymentID || Job.JobModifyIndex > CreateIndex) && haveAllStarted(Object.values(TaskStates ?? {})));

const haveAllStarted = (states: readonly { readonly StartedAt?: unknown }[]): boolean =>
  states.length > 0 && states.every(({ StartedAt }) => StartedAt);

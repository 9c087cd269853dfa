import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  disconnectPolicy,
  isSilentNode,
  isUnreachableNode,
  keepsDisk,
  keepsFiles,
  type Node,
  NodeEligibility,
  type TaskGroup,
  terminalStatus,
  unusableEngines,
} from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { survivesDisconnect } from "./disconnection.js";
import { DISK_WAIT_MS } from "./disk-wait-terms.js";
import { evaluateAt, evaluateInNextPeriod } from "./follow-ups.js";
import { lastStarted } from "./predecessors.js";
import { isDue } from "./reschedule.js";

/**
 * The node for which a replacement waits, because elsewhere it would start without its sticky disk. That cannot be
 * undone, so it waits longer than other work. The job is evaluated when the node's status changes or the wait ends.
 * A copy that `isMoved`, as by `alloc stop`, waits only for a failed engine.
 */
export function awaitedDiskNode(
  run: EvaluationRun,
  group: TaskGroup,
  previous: Allocation,
  { isMoved }: { isMoved: boolean },
): Node | undefined {
  const node = diskNodeOf(run.view, group, previous);
  if (!node) return undefined;
  if (awaitsEngine(node, group, previous) || (isSilentNode(node) && !isMoved)) {
    // A job with neither an allocation nor an evaluation would count as dead.
    if (isMoved || terminalStatus(previous)) evaluateInNextPeriod(run, DISK_WAIT_MS);
    return node;
  }
  if (isMoved) return undefined;
  const endMs = waitEndMs(node, group, previous, run.context.nowMs);
  if (endMs === undefined) return undefined;
  evaluateAt(run, endMs);
  return node;
}

/** Whether the allocation gets no replacement yet, because the node that has its sticky disk has gone down. */
export function awaitsDownNode(view: ReadView, group: TaskGroup, alloc: Allocation, nowMs: number): boolean {
  const node = alloc.NextAllocation ? undefined : diskNodeOf(view, group, alloc);
  return node !== undefined && waitEndMs(node, group, alloc, nowMs) !== undefined;
}

/** A node whose engine has failed still has the disk, so one that does not migrate is awaited without a limit. */
function awaitsEngine(node: Node, group: TaskGroup, previous: Allocation): boolean {
  if (!keepsFiles(previous.Job, group) || group.EphemeralDisk.Migrate) return false;
  if (isUnreachableNode(node) || node.SchedulingEligibility !== NodeEligibility.eligible) return false;
  return group.Tasks.some(({ Driver }) => unusableEngines(node).includes(Driver));
}

const diskNodeOf = (view: ReadView, group: TaskGroup, previous: Allocation): Node | undefined =>
  keepsDisk(group) ? view.get("nodes", lastStarted(view, previous).NodeID) : undefined;

/** Undefined unless the node is down, and is still awaited. */
function waitEndMs(node: Node, group: TaskGroup, previous: Allocation, nowMs: number): number | undefined {
  if (!keepsFiles(previous.Job, group)) return undefined;
  if (!isUnreachableNode(node) || node.SchedulingEligibility !== NodeEligibility.eligible) return undefined;
  // A `disconnect` block says by itself when the copy is replaced.
  if (survivesDisconnect(previous) || disconnectPolicy(previous).stopAfterMs !== undefined) return undefined;
  const downMs = node.StatusUpdatedAt * 1000;
  // A time far in the future was recorded by a wrong clock.
  return isDue(downMs + DISK_WAIT_MS, nowMs) || downMs > nowMs + DISK_WAIT_MS ? undefined : downMs + DISK_WAIT_MS;
}

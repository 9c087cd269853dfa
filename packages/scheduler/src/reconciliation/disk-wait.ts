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
} from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { survivesDisconnect } from "./disconnection.js";
import { evaluateAt } from "./follow-ups.js";
import { lastStarted } from "./predecessors.js";
import { isDue } from "./reschedule.js";

/** How long a node that is down is awaited for a disk. With the time before that, it covers a usual reboot. */
export const DISK_WAIT_MS = 30_000;

/**
 * The node for which a replacement waits, because elsewhere it would start without its sticky disk. That cannot be
 * undone, so it waits longer than other work. The job is evaluated when the node's status changes or the wait ends.
 */
export function awaitedDiskNode(run: EvaluationRun, group: TaskGroup, previous: Allocation): Node | undefined {
  const node = keepsDisk(group) ? run.view.get("nodes", lastStarted(run.view, previous).NodeID) : undefined;
  if (!node || isSilentNode(node)) return node;
  if (!keepsFiles(previous.Job, group)) return undefined;
  if (!isUnreachableNode(node) || node.SchedulingEligibility !== NodeEligibility.eligible) return undefined;
  // A `disconnect` block says by itself when the copy is replaced.
  if (survivesDisconnect(previous) || disconnectPolicy(previous).stopAfterMs !== undefined) return undefined;
  const [downMs, { nowMs }] = [node.StatusUpdatedAt * 1000, run.context];
  // A time far in the future was recorded by a wrong clock.
  if (isDue(downMs + DISK_WAIT_MS, nowMs) || downMs > nowMs + DISK_WAIT_MS) return undefined;
  evaluateAt(run, downMs + DISK_WAIT_MS);
  return node;
}

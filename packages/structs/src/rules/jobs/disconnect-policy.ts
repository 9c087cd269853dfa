// What happens to an allocation whose node does not respond. The command line loads this module too.
import { NS_PER_MS } from "@steppe/shared";

import type { Allocation } from "../../objects/allocations/allocation.js";
import { findGroup } from "../../objects/jobs/find-group.js";
import type { Job } from "../../objects/jobs/job.js";
import { PROJECT_META, type TaskGroup } from "../../objects/jobs/task-group.js";
import type { Node } from "../../objects/nodes/node.js";
import { AllocClientStatus, isUnreachableNode, JobType } from "../../objects/status.js";

/** A group's behaviour while its client is disconnected, from the `disconnect` block or the deprecated fields. */
export interface DisconnectPolicy {
  /** How long allocations may be unknown before they count as lost; 0 when they are lost at once. */
  readonly lostAfterMs: number;
  /** How long after its node's loss the client must have stopped the allocation; undefined if it does not stop it. */
  readonly stopAfterMs: number | undefined;
  /** Whether unknown allocations are replaced. */
  readonly replace: boolean;
  /** Which allocation is kept on reconnect: best_score, longest_running, keep_original or keep_replacement. */
  readonly reconcile: string;
}

const NO_POLICY: DisconnectPolicy = { lostAfterMs: 0, stopAfterMs: undefined, replace: true, reconcile: "best_score" };
const EXCLUSIVE_POLICY: DisconnectPolicy = { ...NO_POLICY, replace: false };

/**
 * The servers give up a node with a `stop_on_client_after` group no sooner than this after its heartbeat was due. The
 * default settings take longer anyway, so it also holds for servers of 0.3.0 that have them.
 */
export const GIVE_UP_MIN_MS = 12_000;
/** The part of that time which a copy may use to exit. The replacement of a slower copy waits for the excess. */
const HEAD_START_MS = 8000;
/** The part that is left for a late timer, for SIGKILL to take effect, and for the servers' times in whole seconds. */
const MARGIN_MS = 2000;

/** The longest that a copy takes to exit. Tasks can stop one after the other: the leader, the others, the sidecars. */
export const stopTimeMs = (group: TaskGroup | undefined): number =>
  (group?.Tasks ?? []).reduce(
    (sum, { ShutdownDelay, PreStop, KillTimeout }) => sum + ShutdownDelay + (PreStop?.Timeout ?? 0) + KillTimeout,
    group?.ShutdownDelay ?? 0,
  ) / NS_PER_MS;

/** When a node without servers stops a group's allocation. */
export interface ClientStopTimes {
  /** The group's `stop_on_client_after`. */
  readonly limitMs: number;
  /** From the missed heartbeat to the last moment at which a stop with all its delays can begin. */
  readonly lastStartMs: number;
  /** From the missed heartbeat to SIGKILL. The replacement cannot have started by then. */
  readonly killAfterMs: number;
}

/** Undefined if the allocation may run without servers for ever. */
export function clientStopTimes(group: TaskGroup | undefined): ClientStopTimes | undefined {
  const limitMs = (group?.Disconnect?.StopOnClientAfter ?? group?.StopAfterClientDisconnect ?? 0) / NS_PER_MS;
  if (limitMs <= 0) return undefined;
  const stopMs = stopTimeMs(group);
  return {
    limitMs,
    lastStartMs: limitMs + Math.max(0, HEAD_START_MS - stopMs),
    killAfterMs: limitMs + Math.max(0, stopMs - HEAD_START_MS) + GIVE_UP_MIN_MS - MARGIN_MS,
  };
}

/** Whether the job is a Compose service that runs once or on a schedule, or a one-off command. */
export const isComposeRun = ({ Type, Meta }: Pick<Job, "Type" | "Meta">): boolean =>
  Type === JobType.batch && Meta?.[PROJECT_META] !== undefined;

/** Whether this version of a Compose service's job has no copy, and only records that its work is done. */
export const isRunRecord = (job: Pick<Job, "Type" | "Meta" | "TaskGroups">): boolean =>
  isComposeRun(job) && job.TaskGroups.every(({ Count }) => Count === 0);

/**
 * Whether the allocation is a Compose migration, a launch of a Compose schedule, or a one-off command of either. Two of
 * these at once can damage data, so one counts as running until its node reports its end or is removed, and it is never
 * replaced.
 *
 * `replace = false` alone gives up an allocation that is pending or stopped, as in Nomad. A launch needs no such block,
 * so the rule also holds for the schedules of earlier releases, and for those that a rollback restores.
 */
export function isExclusiveRun({ Job: job, TaskGroup: name }: Pick<Allocation, "Job" | "TaskGroup">): boolean {
  return isComposeRun(job) && (job.ParentID !== "" || findGroup(job, name)?.Disconnect?.Replace === false);
}

type Placed = Pick<Allocation, "NodeName" | "NodeID">;

/** How an operator tells the servers that a node runs nothing any more, as two sentences. */
export const removalAdvice = ({ NodeName, NodeID }: Placed, command = "steppe cluster remove"): string[] => [
  `If the machine is gone for good, switch it off, and remove it with \`${command} ${NodeName}\``,
  `If \`steppe cluster machines\` does not list it, use \`steppe operator api -X PUT /v1/node/${NodeID}/purge\``,
];

/** How a team gets past an exclusive run whose node does not respond. */
export const absentRunAdvice = (run: Placed): string =>
  [`Bring ${run.NodeName} back`, ...removalAdvice(run, "steppe cluster remove -force")].join(". ");

/** The policy that an allocation was placed with. */
export function disconnectPolicy(alloc: Pick<Allocation, "Job" | "TaskGroup">): DisconnectPolicy {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group) return NO_POLICY;
  if (isExclusiveRun(alloc)) return EXCLUSIVE_POLICY;
  const { Disconnect: block } = group;
  const stopAfterNs = block ? block.StopOnClientAfter : group.StopAfterClientDisconnect;
  const exitMs = stopAfterNs ? Math.max(0, stopTimeMs(group) - HEAD_START_MS) : 0;
  return {
    lostAfterMs: (block ? block.LostAfter : (group.MaxClientDisconnect ?? 0)) / NS_PER_MS,
    stopAfterMs: stopAfterNs === null ? undefined : stopAfterNs / NS_PER_MS + exitMs,
    replace: block ? (block.Replace ?? true) : !group.PreventRescheduleOnLost,
    reconcile: block?.Reconcile || "best_score",
  };
}

/**
 * Whether the allocation is lost, and its machine may only be cut off. A node that has returned stops its lost
 * allocations, and one that is no longer known has been given up for good.
 */
export function isLostButMayRun(
  alloc: Pick<Allocation, "Job" | "TaskGroup" | "ClientStatus">,
  node: Pick<Node, "Status" | "StatusUpdatedAt"> | undefined,
  nowMs: number,
): boolean {
  if (alloc.ClientStatus !== AllocClientStatus.lost || !node || !isUnreachableNode(node)) return false;
  // The node counts from its last heartbeat, which is earlier than its status. It takes 0 for "never".
  const { stopAfterMs } = disconnectPolicy(alloc);
  return !stopAfterMs || nowMs < node.StatusUpdatedAt * 1000 + stopAfterMs;
}

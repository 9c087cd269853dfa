import { parseTimestampMs } from "@steppe/shared";
import { formatTimestamp } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type AllocState,
  disconnectPolicy,
  hasSucceeded,
  isExclusiveRun,
  type Node,
  NodeStatus,
  RUN_LIMIT_DESCRIPTION,
  serverTerminal,
} from "@steppe/structs";

/**
 * Whether an allocation outlives the loss of its client's heartbeat, so that its node is disconnected rather than down.
 */
export function survivesDisconnect(alloc: Pick<Allocation, "Job" | "TaskGroup">): boolean {
  const policy = disconnectPolicy(alloc);
  return policy.lostAfterMs > 0 || !policy.replace;
}

/** One allocation that survives, such as the ingress, makes a node `disconnected`. For the others it is down. */
export function isDownFor(node: Node | undefined, alloc: Allocation): boolean {
  if (!node) return true;
  if (node.Status === NodeStatus.down) return !isExclusiveRun(alloc);
  return node.Status === NodeStatus.disconnected && !survivesDisconnect(alloc);
}

/** Whether nothing may take the place of the allocation until its `stop_on_client_after` has passed. */
export const stopsOnClient = (alloc: Allocation): boolean =>
  disconnectPolicy(alloc).stopAfterMs !== undefined && !survivesDisconnect(alloc);

/** Whether a successor waits for the allocation's end even if its node is unreachable. */
export const mustRunAlone = (alloc: Allocation): boolean => stopsOnClient(alloc) || !disconnectPolicy(alloc).replace;

/** Whether the servers still want an allocation that its node has stopped for `stop_on_client_after`. */
export const wasStoppedOnClient = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.complete &&
  !serverTerminal(alloc) &&
  stopsOnClient(alloc) &&
  alloc.ClientDescription !== RUN_LIMIT_DESCRIPTION &&
  !hasSucceeded(alloc);

/** The `AllocStates` entry for a client status that the server sets. */
export function clientStatusState(status: string, nowMs: number): AllocState {
  return { Field: "ClientStatus", Value: status, Time: formatTimestamp(nowMs) };
}

/** The time of the latest `AllocStates` entry, if that entry has the given status. */
export function statusSinceMs(alloc: Pick<Allocation, "AllocStates">, status: string): number | undefined {
  const states = alloc.AllocStates ?? [];
  const last = states[states.length - 1];
  return last?.Value === status ? parseTimestampMs(last.Time) : undefined;
}

/** When an allocation on a disconnected client counts as lost; Infinity if never. */
export function lostAtMs(alloc: Allocation, nowMs: number): number {
  const { lostAfterMs } = disconnectPolicy(alloc);
  return lostAfterMs > 0 ? (statusSinceMs(alloc, "unknown") ?? nowMs) + lostAfterMs : Infinity;
}

/** Chooses whether the original allocation or a replacement is kept when the client reconnects. */
export function reconnectWinner(original: Allocation, replacements: readonly Allocation[]): Allocation {
  const running = replacements.filter((alloc) => alloc.ClientStatus === "running");
  const replacement = running[0];
  if (!replacement) return original;
  switch (disconnectPolicy(original).reconcile) {
    case "keep_original":
      return original;
    case "keep_replacement":
      return replacement;
    case "longest_running":
      return startedMs(replacement) < startedMs(original) ? replacement : original;
    default:
      return nodeScore(replacement) > nodeScore(original) ? replacement : original;
  }
}

/** When the first task started; Infinity if none has. */
function startedMs(alloc: Allocation): number {
  const times = Object.values(alloc.TaskStates ?? {}).map(
    (state) => parseTimestampMs(state.StartedAt ?? "") ?? Infinity,
  );
  return times.reduce((least, each) => Math.min(least, each), Infinity);
}

/** The score that its node had when the allocation was placed. */
function nodeScore(alloc: Allocation): number {
  return alloc.Metrics?.ScoreMetaData?.find(({ NodeID }) => NodeID === alloc.NodeID)?.NormScore ?? 0;
}

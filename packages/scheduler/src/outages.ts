// The last time that the servers have given a node up, as its row and its events tell it.
import { parseTimestampMs } from "@steppe/shared";
import { DrainStatus, type Node, NodeEligibility } from "@steppe/structs";

/** The events with which the leader gives up a node. The second one makes a disconnected node `down`. */
export const OutageEvent = { missed: "Node heartbeat missed", expired: "Node has not reconnected" } as const;

/** The index at which the present outage began. `LastMissedHeartbeatIndex` rises again with its second event. */
export function outageIndex({ Events, LastMissedHeartbeatIndex: index }: Node): number {
  const hasExpired = Events.some(
    ({ Message, CreateIndex }) => Message === OutageEvent.expired && CreateIndex === index,
  );
  if (!hasExpired) return index;
  return Events.filter(({ Message }) => Message === OutageEvent.missed).at(-1)?.CreateIndex ?? index;
}

/** When the servers gave the node up. `StatusUpdatedAt` changes again when a disconnected node becomes `down`. */
export function outageStartMs(node: Node): number {
  const index = outageIndex(node);
  const event = node.Events.find(({ CreateIndex }) => CreateIndex === index);
  return parseTimestampMs(event?.Timestamp ?? "") ?? node.StatusUpdatedAt * 1000;
}

/** A drain of a node that is down ends at once, because the node looks empty. An earlier drain does not count. */
export function wasDrainedInOutage(node: Node): boolean {
  const { DrainStrategy, SchedulingEligibility, LastDrain, Events } = node;
  return (
    DrainStrategy !== null ||
    (SchedulingEligibility === NodeEligibility.ineligible &&
      LastDrain?.Status === DrainStatus.complete &&
      Events.some(({ Subsystem, CreateIndex }) => Subsystem === "Drain" && CreateIndex >= outageIndex(node)))
  );
}

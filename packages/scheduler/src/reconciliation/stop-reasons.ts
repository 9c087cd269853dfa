import { LOST_SINCE } from "@steppe/structs";

/** Nomad's messages for why an allocation is stopped, shown to the user as `DesiredDescription`. */
export const StopReason = {
  notNeeded: "alloc not needed due to job update",
  migrating: "alloc is being migrated",
  updating: "alloc is being updated due to job update",
  lost: `${LOST_SINCE} its node is down`,
  rescheduled: "alloc was rescheduled because it failed",
  reconnected: "alloc not needed due to disconnected client reconnect",
  interrupted: "alloc was stopped and is not rescheduled",
  preempted: "Preempted by alloc ID",
} as const;

export type { Client, ClientOptions, ClientStats } from "./client-interface.js";
export { createClient } from "./client.js";
export { CONSUL, type ConsulSettings } from "./config/consul-settings.js";
export { ConsulConnection } from "./consul/connection.js";
export { UPGRADED } from "./http/message.js";
export { ALLOCATION_ENDPOINTS, matchNodePath, NODE_ENDPOINTS } from "./http/node-endpoints.js";
export { CLIENT } from "./config/settings.js";
export { VAULT_SETTINGS } from "./config/vault/settings.js";

// The parts that need no operating system, of which the simulator assembles its node agents.
export { ClusterNetwork, type ClusterNetworkState } from "./cluster-network/cluster-network.js";
export { type NetworkSetup, targetsOf, type WantedSetup } from "./cluster-network/node-setup.js";
export { AllocationDirectory } from "./directory/allocation-directory.js";
export { computedClass } from "./fingerprint/computed-class.js";
export {
  ClusterMembership,
  csiVolumeHook,
  dependenciesHook,
  previousAllocationHook,
  servicesHook,
  templatesHook,
  type TemplateStorage,
  type VolumeContext,
  volumesHook,
} from "./hook-list.js";
export type { HookProvider } from "./hooks/hook.js";
export { AllocationSet } from "./node/allocation-set.js";
export { DisconnectGuard } from "./node/disconnect-guard.js";
export { followServers } from "./node/follow-servers.js";
export type { RunnerContext } from "./runners/allocation-runner.js";
export { type Connection, connectOver } from "./servers/connection.js";
export { ServerPool } from "./servers/server-pool.js";
export type { Handover, NetworkOrders } from "./standby/messages.js";
export { NetworkFollower } from "./standby/network-follower.js";
export type { StoredAllocation, StoredProgress } from "./state/state-store.js";
export type { TaskStop, WatchedTask } from "./watchdog/messages.js";
export { StopSchedule } from "./watchdog/stop-schedule.js";
export type { Watchdog } from "./watchdog/watchdog.js";
export { TaskRecord } from "./state/task-records.js";
export { evicted as evictionEvent } from "./tasks/task-events.js";
export { diskLimits } from "./config/disk-limits.js";
export { type WorkRun, WorkSlots } from "./backup/work-slots.js";
export { interruptAllocations, SHUTDOWN_MAX_MS } from "./node/machine-shutdown.js";

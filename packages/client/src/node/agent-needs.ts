import type { Listener } from "@steppe/linux";
import { serverTerminal, TaskStateName, VXLAN_PORT } from "@steppe/structs";

import type { ClientSettings } from "../config/settings.js";
import type { AgentNeeds } from "../fingerprint/reservations.js";
import type { StoredAllocation } from "../state/state-store.js";

const VXLAN: Listener = { protocol: "udp", address: "0.0.0.0", port: VXLAN_PORT };

/** `stored` is the journal as the earlier agent left it. */
export function agentNeeds(
  agent: { listeners?: readonly Listener[]; hasServer?: boolean; devMode?: boolean },
  settings: ClientSettings,
  stored: readonly StoredAllocation[],
): AgentNeeds {
  const { listeners = [], hasServer = false, devMode = false } = agent;
  const role = hasServer ? "server" : "node";
  return {
    role: devMode ? "none" : role,
    listeners: settings.cluster_network.enabled ? [...listeners, VXLAN] : listeners,
    allocations: stored.filter(isUnfinished).map(({ allocation }) => allocation),
  };
}

function isUnfinished({ allocation, tasks }: StoredAllocation): boolean {
  const states = Object.values(tasks).map(({ state }) => state.State);
  return !serverTerminal(allocation) && (states.length === 0 || states.some((state) => state !== TaskStateName.dead));
}

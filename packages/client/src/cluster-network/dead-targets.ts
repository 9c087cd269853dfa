import { probeMachine } from "@steppe/probes";
import { addressNumber, addressText, rangeContains, SUBNET_SIZE } from "@steppe/structs";

import { type Layout, VXLAN_PORT } from "./layout.js";

const PROBE_TIMEOUT_MS = 500;

/**
 * The instances whose connections this node resets. A connection keeps its first target, so one that is being opened,
 * or that waits in a client's pool, would hang for minutes after that machine has died.
 *
 * The servers' word is not enough, because a node that only they cannot reach still serves its connections.
 *
 * @param known the last result, which is not probed again
 */
export async function findDeadTargets(layout: Layout, known: readonly string[]): Promise<string[]> {
  const silent = [...layout.groups.values()]
    .flat()
    .flatMap(({ SilentTargets = [] }) => SilentTargets)
    .filter((target) => rangeContains(layout.range, target) && !rangeContains(layout.subnet, target));
  const dead = new Set(known.map(gatewayOf));
  const probes = [...new Set(silent.map(gatewayOf))].map(async (gateway) => {
    if (!dead.has(gateway) && !(await probeMachine(gateway, VXLAN_PORT, PROBE_TIMEOUT_MS))) dead.add(gateway);
  });
  await Promise.all(probes);
  return [...new Set(silent)].filter((target) => dead.has(gatewayOf(target))).sort();
}

/** The address of the target's node in its own subnet. */
function gatewayOf(target: string): string {
  const address = addressNumber(target);
  return addressText(address - (address % SUBNET_SIZE) + 1);
}

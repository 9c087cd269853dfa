import { addressNumber, addressText, rangeContains, SUBNET_SIZE, VXLAN_PORT } from "@steppe/structs";

import { findDeadAddresses } from "../network/dead-machines.js";
import type { Layout } from "./layout.js";

const PROBE_TIMEOUT_MS = 500;

/**
 * The instances whose connections this node resets. A connection keeps its first target, so one that is being opened,
 * or that waits in a client's pool, would hang for minutes after that machine has died.
 *
 * @param known the last result, which is not probed again
 */
export function findDeadTargets(layout: Layout, known: readonly string[]): Promise<string[]> {
  const silent = [...layout.groups.values()]
    .flat()
    .flatMap(({ SilentTargets = [], LostTargets = [] }) => [...SilentTargets, ...LostTargets])
    .filter((target) => rangeContains(layout.range, target) && !rangeContains(layout.subnet, target));
  const dead = new Set(known.map(gatewayOf));
  const suspects = silent.map((address) => {
    const host = gatewayOf(address);
    return { address, host, port: VXLAN_PORT, isKnownDead: dead.has(host) };
  });
  return findDeadAddresses(suspects, PROBE_TIMEOUT_MS);
}

export const hasLostTargets = ({ groups }: Layout): boolean =>
  [...groups.values()].some((entries) => entries.some(({ LostTargets }) => LostTargets));

/** The address of the target's node in its own subnet. */
function gatewayOf(target: string): string {
  const address = addressNumber(target);
  return addressText(address - (address % SUBNET_SIZE) + 1);
}

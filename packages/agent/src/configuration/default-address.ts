import { isIPv4 } from "node:net";

import { isContainerBridge } from "@steppe/linux";
import { compareTexts } from "@steppe/shared";

import { flagNames, type InterfaceAddress, machineAddresses } from "./interface-addresses.js";

/** What limits the choice of an address to advertise. */
export interface AddressLimits {
  /** The agent listens on `::`, and not only on `0.0.0.0`. */
  readonly allowsIPv6: boolean;
  /** The bridge of this node's allocations. */
  readonly ownBridge: string;
}

/**
 * This machine's addresses that another machine may be able to reach. Those of the default route's interface come
 * first, and IPv4 comes before IPv6.
 */
export function advertisableAddresses({ allowsIPv6, ownBridge }: AddressLimits): InterfaceAddress[] {
  const rank = ({ address, isDefault }: InterfaceAddress): number => (isIPv4(address) ? 0 : 2) + (isDefault ? 0 : 1);
  return machineAddresses()
    .filter(({ name }) => name !== ownBridge && !isContainerBridge(name))
    .filter(({ address }) => allowsIPv6 || isIPv4(address))
    .filter((address) => flagNames(address).includes("global unicast"))
    .sort((a, b) => rank(a) - rank(b) || compareTexts(a.name, b.name));
}

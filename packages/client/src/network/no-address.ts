import type { AllocNetworkStatus } from "@steppe/structs";

/** The network status of an allocation that has no network of its own, or not yet. */
export const NO_ADDRESS: AllocNetworkStatus = { InterfaceName: "", Address: "", AddressIPv6: "", DNS: null };

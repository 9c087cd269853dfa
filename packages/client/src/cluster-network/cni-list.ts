import { CLUSTER_LIST_NAME, type NetworkList } from "../network/attachment.js";

/** What an allocation's interface is created with. */
export interface Lease {
  readonly address: string;
  readonly gateway: string;
  readonly mtu: number;
}

/**
 * The CNI configuration of one allocation. The agent chooses the address, so that the firewall has its rules before the
 * interface exists, and so that the allocation gets it again after a reboot. With `ptp` an address that is used again
 * has a new interface on the node too, and so no stale neighbor entry.
 */
export function clusterList({ address, gateway, mtu }: Lease): NetworkList {
  const ipam = { type: "static", addresses: [{ address: `${address}/24`, gateway }], routes: [{ dst: "0.0.0.0/0" }] };
  return {
    cniVersion: "0.4.0",
    name: CLUSTER_LIST_NAME,
    plugins: [
      { type: "ptp", mtu, ipam },
      { type: "portmap", capabilities: { portMappings: true }, snat: true, backend: "iptables" },
    ],
  };
}

/** The plugins that bridge networks do not need as well. */
export const CLUSTER_PLUGINS: NetworkList = {
  cniVersion: "",
  name: "",
  plugins: [{ type: "ptp" }, { type: "static" }],
};

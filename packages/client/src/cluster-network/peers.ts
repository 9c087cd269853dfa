// Which addresses two nodes use with each other. Nodes move from public addresses into a tunnel one at a time, and
// neither kind of address reaches the other. So two nodes keep using their public ones until both have moved.
import type { NodeEntry } from "@steppe/structs";

import type { Layout } from "./layout.js";
import { isPublic, type Underlay } from "./underlay.js";

export interface Peer extends Pick<NodeEntry, "Assigned"> {
  readonly destination: string;
  /** This node's address in the packets to it, unless that is the underlay's. */
  readonly source: string | undefined;
  /** The addresses from which its packets are accepted. */
  readonly senders: readonly string[];
}

/** The public address from which this node has moved, while it has that address and may use it. */
export function formerAddress({ own }: Layout, { address, allowsPublic, all }: Underlay): string | undefined {
  const former = own.FormerIP ?? own.HostIP;
  return allowsPublic && isPublic(former) && !isPublic(address) && all?.includes(former) ? former : undefined;
}

/** A node that allows no public address of its own exchanges nothing with those of others. */
export function peersOf(layout: Layout, underlay: Underlay): Peer[] {
  const isAllowed = (address: string): boolean => underlay.allowsPublic || !isPublic(address);
  const former = formerAddress(layout, underlay);
  // The others accept this node's new address only when its entry has it.
  const usesPublic = isPublic(underlay.address) || former === layout.own.HostIP;
  return layout.peers
    .filter(({ HostIP }) => isAllowed(HostIP))
    .map(({ Assigned, HostIP, FormerIP = HostIP }) => {
      const destination = usesPublic ? FormerIP : HostIP;
      const source = isPublic(destination) ? former : undefined;
      return { Assigned, destination, source, senders: [HostIP, FormerIP].filter(isAllowed) };
    });
}

import { createHash } from "node:crypto";

/**
 * Sorts servers by a hash of the node's key and their address (rendezvous hashing). Each server is first for an equal
 * share of all nodes, and the nodes of a failed server spread evenly over the others.
 */
export function inOrderFor(nodeKey: string, addresses: readonly string[]): string[] {
  if (addresses.length < 2) return [...addresses];
  return [...new Set(addresses)]
    .map((address) => ({ address, rank: createHash("sha256").update(`${nodeKey} ${address}`).digest("hex") }))
    .sort((a, b) => (a.rank < b.rank ? -1 : 1))
    .map(({ address }) => address);
}

// How long a copy waits for the node with its sticky disk. disk-wait.ts decides whether it does.
import { isUnresponsiveNode, type Node } from "@steppe/structs";

/** How long a node that is down is awaited for a disk. With the time before that, it covers a usual reboot. */
export const DISK_WAIT_MS = 30_000;

/** The rest of a sentence about a copy for which `awaitedDiskNode` has returned this node. */
export function describeDiskWait(node: Node, { namesNode }: { namesNode: boolean }): string {
  const end = isUnresponsiveNode(node)
    ? `that has been down for ${DISK_WAIT_MS / 1000} seconds`
    : "its container engine responds. To start elsewhere with an empty disk, make that node ineligible";
  return `waits for ${namesNode ? `node ${node.Name}` : "a node"} with its sticky disk, until ${end}`;
}

import { isUUID } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";

/** Lets the nodes of another cluster join this one. */
export async function adoptNodes(invocation: Invocation): Promise<number> {
  const ClusterID = invocation.arg(0);
  // `node status` shows the IDs of nodes, which look like a cluster's.
  const node = isUUID(ClusterID) ? await invocation.api.find("getNode", { id: ClusterID }) : undefined;
  if (node !== undefined)
    throw errors.invalid({
      reason:
        `this is the ID of the node "${node.Name}", which is in this cluster already. ` +
        "Give the other cluster's ID: the log of a refused node and its /v1/agent/health show it",
    });
  await invocation.api.request("adoptNodes", { body: { ClusterID } });
  invocation.out.line(`For one hour, nodes of cluster ${ClusterID} can join this one. They stop their old tasks.`);
  return 0;
}

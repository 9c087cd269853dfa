import { findGroup, isUnreachableNode, keepsDisk, predecessorsOf } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { makeRequest } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { authenticatedNode } from "../authorization.js";
import { parseID } from "../ids.js";

/**
 * Ephemeral disk migration between node agents. It goes through a server, which checks that the requesting node runs
 * the allocation's replacement.
 */
export const previousDiskHandlers = {
  /** A 409 means that the node agent should retry, and a 404 that the data is lost. */
  fetchPreviousDisk: async (context, request) => {
    // The node agent may have received its allocation from a server that is ahead of this one.
    await context.raft.readIndex();
    const node = authenticatedNode(context.state, request);
    const id = parseID("alloc", request.params.alloc);
    const allocs = context.state.byIndex("allocations", "byNode", node.ID);
    const replacement = allocs.find((alloc) => predecessorsOf(alloc).includes(id));
    const group = replacement && findGroup(replacement.Job, replacement.TaskGroup);
    if (!group || !keepsDisk(group)) throw errors.permissionDenied();
    const previous = context.state.get("allocations", id);
    if (!previous) throw errors.unknownAllocation({ id });
    const owner = context.state.get("nodes", previous.NodeID);
    if (!owner) throw errors.unknownNode({ id: previous.NodeID });
    if (isUnreachableNode(owner)) throw errors.diskLost({ name: owner.Name, status: owner.Status });
    // A host of the Controller API has no node agent that could send the data.
    if (owner.HTTPAddr === "") throw errors.nodeWithoutAgent({ name: owner.Name });
    const { signal } = request.source;
    const url = `/v1/client/allocation/${id}/snapshot?ended=true`;
    try {
      return await context.nodeAgents.serve(owner, makeRequest({ url }, signal && { signal }));
    } catch (error) {
      // Until the node is marked down, this failure is temporary, so the caller should retry.
      throw errors.diskOutOfReach({ name: owner.Name }, error);
    }
  },
} satisfies Partial<Handlers>;

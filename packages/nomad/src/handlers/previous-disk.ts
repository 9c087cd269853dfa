import { findGroup, keepsDisk, NodeStatus } from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";
import { makeRequest } from "@steppe/pipeline";
import { provenNode } from "./access.js";
import { errors } from "./errors.js";
import { wholeID } from "./ids.js";

/** What reaches a node agent from the disk of another: through a server, which knows whose allocation replaces whose. */
export const previousDiskHandlers = {
  /** 409: ask again. 404: there is nothing to be had any more. */
  fetchPreviousDisk: async (context, request) => {
    // The agent may have heard of its allocation from a server that is ahead of this one.
    await context.raft.readIndex();
    const node = provenNode(context.state, request);
    const id = wholeID("alloc", request.params.alloc);
    const heirs = context.state.byIndex("allocations", "byNode", node.ID);
    const heir = heirs.find((alloc) => alloc.PreviousAllocation === id);
    const group = heir && findGroup(heir.Job, heir.TaskGroup);
    if (!group || !keepsDisk(group)) throw errors.permissionDenied();
    const previous = context.state.get("allocations", id);
    if (!previous) throw errors.unknownAllocation({ id });
    const owner = context.state.get("nodes", previous.NodeID);
    if (!owner) throw errors.unknownNode({ id: previous.NodeID });
    if (owner.Status === NodeStatus.down || owner.Status === NodeStatus.disconnected)
      throw errors.diskLost({ name: owner.Name, status: owner.Status });
    // Nobody there could ever hand it over.
    if (owner.HTTPAddr === "") throw errors.nodeWithoutAgent({ name: owner.Name });
    const { signal } = request.source;
    const url = `/v1/client/allocation/${id}/snapshot?ended=true`;
    try {
      return await context.nodeAgents.serve(owner, makeRequest({ url }, signal && { signal }));
    } catch (error) {
      // Its heartbeats tell whether it comes back; until then this is no answer.
      throw errors.diskOutOfReach({ name: owner.Name }, error);
    }
  },
} satisfies Partial<Handlers>;

import { jobKeyOf } from "@steppe/state";
import {
  AllocClientStatus,
  clientTerminal,
  isUnreachableNode,
  type Job,
  type Node,
  terminalStatus,
} from "@steppe/structs";
import type { NodeRace } from "./missed-evaluations.js";

/** A plan in flight while its node goes down or is purged adds allocations, which would stay pending for ever. */
export const strandedAllocations: NodeRace = {
  loopName: "stranded-allocations",

  *nodesAtStart(view) {
    for (const node of view.scan("nodes")) if (isUnreachable(node)) yield node.ID;
  },

  // A purged node has no row, so only its allocations name it.
  *allNodes(view) {
    const seen = new Set<string>();
    for (const { NodeID } of view.scan("allocations")) {
      yield !seen.has(NodeID) && isUnreachable(view.get("nodes", NodeID)) ? NodeID : undefined;
      seen.add(NodeID);
    }
  },

  *changedNodes(view, changes) {
    for (const change of changes) {
      if (change.table === "nodes" && isUnreachable(change.after)) yield change.key;
      if (change.table !== "allocations" || change.before || !change.after) continue;
      if (isUnreachable(view.get("nodes", change.after.NodeID))) yield change.after.NodeID;
    }
  },

  missedJobs(view, nodeID) {
    const node = view.get("nodes", nodeID);
    if (!isUnreachable(node)) return [];
    const jobs = new Map<string, Job>();
    // A purged node will never report the end of an allocation that the servers have stopped.
    const hasEnded = node ? terminalStatus : clientTerminal;
    for (const alloc of view.byIndex("allocations", "byNode", nodeID))
      if (!hasEnded(alloc) && alloc.ClientStatus !== AllocClientStatus.unknown) jobs.set(jobKeyOf(alloc), alloc.Job);
    return [...jobs.values()];
  },
};

const isUnreachable = (node: Node | undefined): boolean => node === undefined || isUnreachableNode(node);

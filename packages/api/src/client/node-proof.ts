import { createHmac } from "node:crypto";

/** Marks a request as a node agent's, which is the only HTTP that the servers' RPC port serves. */
export const NODE_PROOF_HEADER = "x-steppe-node-proof";

/** The attribute of nodes whose agent sends that header. Older agents do not. */
export const NODE_PROOF_ATTRIBUTE = "unique.steppe.node_proof";

/**
 * The header's value. It is not the node's secret itself, because servers forward headers to other nodes and regions.
 */
export function nodeProof(nodeID: string, secretID: string): string {
  return `${nodeID} ${createHmac("sha256", secretID).update(NODE_PROOF_HEADER).digest("hex")}`;
}

/**
 * The ID of the cluster that a node's allocations came from, or the node's own ID if it has not learned that yet.
 * Servers of any other cluster respond with 421.
 */
export const NODE_CLUSTER_HEADER = "x-steppe-node-cluster";

/** The Raft cluster IDs that a recovery has ended, separated by commas. Their servers refuse the node. */
export const NODE_FORMER_CLUSTERS_HEADER = "x-steppe-node-former-clusters";

/** The process of the node agent that sends the request. See `nodeInstance`. */
export const NODE_INSTANCE_HEADER = "x-steppe-node-instance";

/** The attribute that names the process which holds a node's ID. Older agents have none. */
export const NODE_INSTANCE_ATTRIBUTE = "unique.steppe.agent_instance";

/** Where a node agent tells a server which process it is. */
export const NODE_INSTANCE_PATH = "/v1/client/agent-instance";

/**
 * Names a process of a node agent. Of two names, the one that sorts first has started first. `location` stands for one
 * data directory in one boot of one machine.
 */
export const nodeInstance = (parts: { startedMs: number; location: string; random: string }): string =>
  [String(Math.floor(parts.startedMs)).padStart(14, "0"), parts.location, parts.random].join("-");

/** By the node's own clock. 0 for an older agent. */
export const startOfInstanceMs = (instance: string): number => Number(instance.split("-")[0]) || 0;

export const locationOfInstance = (instance: string): string | undefined => instance.split("-")[1];

/** The ID of the node that a server forwards a request to. Any other agent that receives it responds with 508. */
export const NODE_TARGET_HEADER = "x-steppe-to-node";

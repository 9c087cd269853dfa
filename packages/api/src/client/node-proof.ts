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

import {
  AllocClientStatus,
  AllocDesiredStatus,
  type DrainMetadata,
  DrainStatus,
  type DrainStrategy,
  isHashedSecret,
  isSilentNode,
  isUnreachableNode,
  MACHINE_ATTRIBUTE,
  NodeEligibility,
  type NodeEvent,
  NodeStatus,
  SILENT_NODES_LOG_VERSION,
} from "@steppe/structs";
import { errors } from "../../errors.js";
import { changedSince, type LeaderDecision } from "../../rules/retention.js";
import type { Evaluation, Node } from "../../schema/rows.js";
import { formatTimestamp } from "../../timestamp.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";
import { putEvaluations } from "../evaluations.js";
import { deleteServices, deleteServicesOfDownNode } from "../services/services.js";

/** How many events a node keeps. */
const NODE_EVENTS = 10;

const DAY_NS = 86_400e9;

export interface NodeWriteResult {
  index: number;
  /** 0 if no evaluations were made. */
  evalCreateIndex: number;
}

const result = (txn: Txn, evaluations: readonly Evaluation[] | null | undefined): NodeWriteResult => ({
  index: txn.index,
  evalCreateIndex: evaluations && evaluations.length > 0 ? txn.index : 0,
});

function withEvent(node: Node, message: string, subsystem: string, nowMs: number, index: number): NodeEvent[] {
  // Truncated to seconds, as in Nomad.
  const timestamp = formatTimestamp(Math.floor(nowMs / 1000) * 1000);
  const event: NodeEvent = {
    Message: message,
    Subsystem: subsystem,
    Details: null,
    Timestamp: timestamp,
    CreateIndex: index,
  };
  return [...node.Events, event].slice(-NODE_EVENTS);
}

function existingNode(txn: Txn, nodeID: string): Node {
  const node = txn.get("nodes", nodeID);
  if (!node) throw errors.nodeNotFound();
  return node;
}

/** The part of a payload that can bring back a node which is down or disconnected. */
interface NodeReturn {
  /** The lost allocations that the node keeps. */
  keptAllocIDs?: string[];
  nowMs: number;
}

/**
 * Makes lost allocations `unknown` again, until the node reports them. That is safe only in the entry that brings the
 * node back: afterwards it can read that they were stopped.
 */
function keepAllocations(txn: Txn, before: Node, { keptAllocIDs = [], nowMs }: NodeReturn): void {
  if (!isUnreachableNode(before)) return;
  const { unknown } = AllocClientStatus;
  for (const id of keptAllocIDs) {
    const alloc = txn.get("allocations", id);
    if (alloc?.ClientStatus !== AllocClientStatus.lost) continue;
    txn.put("allocations", {
      ...alloc,
      DesiredStatus: AllocDesiredStatus.run,
      DesiredDescription: "",
      ClientStatus: unknown,
      ClientDescription: "alloc is unknown until its node has reported it",
      AllocStates: [
        ...(alloc.AllocStates ?? []),
        { Field: "ClientStatus", Value: unknown, Time: formatTimestamp(nowMs) },
      ],
      AllocModifyIndex: txn.index,
    });
  }
}

export interface NodeRegisterPayload extends NodeReturn {
  node: Node;
  evaluations: Evaluation[];
}

/** Adds a node or updates its attributes. Fields that the servers own (eligibility, drain, events) are preserved. */
export const nodeRegister = command<NodeRegisterPayload, NodeWriteResult>({
  fieldsSince: { keptAllocIDs: SILENT_NODES_LOG_VERSION },
  apply: (txn, payload) => {
    const { node, nowMs, evaluations } = payload;
    const existing = txn.get("nodes", node.ID);
    const isRestored = existing && isHashedSecret(existing.SecretID) && txn.uses("replaceHashedSecret");
    if (existing && existing.SecretID !== node.SecretID && !isRestored) throw errors.nodeSecretMismatch();
    node.Status ||= NodeStatus.initializing;
    if (existing) {
      node.SchedulingEligibility = existing.SchedulingEligibility;
      node.Drain = existing.Drain;
      node.DrainStrategy = existing.DrainStrategy;
      node.LastDrain = existing.LastDrain;
      node.LastMissedHeartbeatIndex = existing.LastMissedHeartbeatIndex;
      node.LastAllocUpdateIndex = existing.LastAllocUpdateIndex;
      node.Events =
        existing.Status === NodeStatus.down
          ? withEvent(existing, "Node re-registered", "Cluster", nowMs, txn.index)
          : existing.Events;
    } else {
      // The first event has CreateIndex 0. That is replicated state, so `txn.index` would need a new log version.
      node.Events = withEvent({ ...node, Events: [] }, "Node registered", "Cluster", nowMs, 0);
    }
    node.StatusUpdatedAt = existing?.Status === node.Status ? existing.StatusUpdatedAt : Math.floor(nowMs / 1000);
    ensurePool(txn, node.NodePool);
    if (txn.uses("recordMachinePool")) recordMachinePool(txn, node);
    txn.put("nodes", node);
    if (existing) keepAllocations(txn, existing, payload);
    putEvaluations(txn, evaluations);
    return result(txn, evaluations);
  },
});

function recordMachinePool(txn: Txn, { Attributes, NodePool }: Node): void {
  const machine = txn.get("machines", Attributes?.[MACHINE_ATTRIBUTE] ?? "");
  if (machine && (machine.NodePool || "default") !== (NodePool || "default"))
    txn.put("machines", { ...machine, NodePool });
}

/** Creates the node's pool if it does not exist. */
function ensurePool(txn: Txn, name: string): void {
  if (name === "" || txn.get("nodePools", name)) return;
  txn.put("nodePools", {
    Name: name,
    Description: "",
    Meta: null,
    SchedulerConfiguration: null,
    NodeIdentityTTL: DAY_NS,
    Hash: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  });
}

export interface NodeStatusUpdatePayload extends NodeReturn {
  nodeID: string;
  status: string;
  /** The text of an event to add, such as "Node heartbeat missed". */
  message?: string;
  evaluations: Evaluation[];
}

export const nodeStatusUpdate = command<NodeStatusUpdatePayload, NodeWriteResult>({
  fieldsSince: { keptAllocIDs: SILENT_NODES_LOG_VERSION },
  apply: (txn, payload) => {
    const { nodeID, status, nowMs, message, evaluations } = payload;
    const node = existingNode(txn, nodeID);
    const missed = isUnreachableNode({ Status: status });
    txn.put("nodes", {
      ...(status === node.Status ? node : withoutSilence(node)),
      Status: status,
      StatusUpdatedAt: Math.floor(nowMs / 1000),
      Events: message ? withEvent(node, message, "Cluster", nowMs, txn.index) : node.Events,
      LastMissedHeartbeatIndex: missed ? txn.index : node.LastMissedHeartbeatIndex,
    });
    if (status === NodeStatus.down) deleteServicesOfDownNode(txn, nodeID);
    keepAllocations(txn, node, payload);
    putEvaluations(txn, evaluations);
    return result(txn, evaluations);
  },
});

const withoutSilence = ({ SilentSince: _, ...node }: Node): Node => node;

export interface NodeSilencePayload {
  nodeID: string;
  isSilent: boolean;
  nowMs: number;
  evaluations: Evaluation[];
}

/** Marks a ready node as silent, or removes the mark. A registration or another status removes it too. */
export const nodeSilence = command<NodeSilencePayload, NodeWriteResult>({
  since: SILENT_NODES_LOG_VERSION,
  apply: (txn, { nodeID, isSilent, nowMs, evaluations }) => {
    const node = txn.get("nodes", nodeID);
    if (node?.Status !== NodeStatus.ready || isSilentNode(node) === isSilent) return result(txn, undefined);
    txn.put("nodes", {
      ...withoutSilence(node),
      ...(isSilent && { SilentSince: Math.ceil(nowMs / 1000) }),
      Events: withEvent(node, isSilent ? "Node is silent" : "Node responds again", "Cluster", nowMs, txn.index),
    });
    putEvaluations(txn, evaluations);
    return result(txn, evaluations);
  },
});

export interface NodeEligibilityPayload {
  nodeID: string;
  eligibility: string;
  nowMs: number;
  evaluations: Evaluation[];
}

export const nodeEligibility = command<NodeEligibilityPayload, NodeWriteResult>({
  apply: (txn, { nodeID, eligibility, nowMs, evaluations }) => {
    const node = existingNode(txn, nodeID);
    txn.put("nodes", {
      ...node,
      SchedulingEligibility: eligibility,
      Events: withEvent(node, `Node marked as ${eligibility} for scheduling`, "Cluster", nowMs, txn.index),
    });
    putEvaluations(txn, evaluations);
    return result(txn, evaluations);
  },
});

export interface NodeDrainPayload extends LeaderDecision {
  nodeID: string;
  /** Null ends the drain. */
  drainStrategy: DrainStrategy | null;
  /** Let the node take allocations again when the drain ends. */
  markEligible: boolean;
  nowMs: number;
  /** The operator's metadata for the drain. */
  meta?: Record<string, string> | null;
  /** The drain ends because the node is empty, not because an operator cancelled it. */
  complete?: boolean;
  accessorID?: string;
  evaluations?: Evaluation[];
}

export const nodeDrain = command<NodeDrainPayload, NodeWriteResult>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, payload) => {
    const { nodeID, drainStrategy, markEligible, nowMs, complete = false, evaluations } = payload;
    const node = existingNode(txn, nodeID);
    if (changedSince(node, payload.decidedAt)) return result(txn, undefined);
    const message = drainStrategy
      ? "Node drain strategy set"
      : complete
        ? "Node drain complete"
        : "Node drain disabled";
    txn.put("nodes", {
      ...node,
      Drain: drainStrategy !== null,
      DrainStrategy: drainStrategy,
      SchedulingEligibility: eligibilityAfter(node, drainStrategy, markEligible),
      LastDrain: lastDrain(node, payload),
      Events: drainStrategy || node.DrainStrategy ? withEvent(node, message, "Drain", nowMs, txn.index) : node.Events,
    });
    putEvaluations(txn, evaluations);
    return result(txn, evaluations);
  },
});

function eligibilityAfter(node: Node, drainStrategy: DrainStrategy | null, markEligible: boolean): string {
  if (drainStrategy) return NodeEligibility.ineligible;
  return markEligible ? NodeEligibility.eligible : node.SchedulingEligibility;
}

function lastDrain(node: Node, payload: NodeDrainPayload): DrainMetadata | null {
  const { drainStrategy, nowMs, meta, complete = false, accessorID = "" } = payload;
  if (!drainStrategy && !node.DrainStrategy) return node.LastDrain;
  const now = formatTimestamp(nowMs);
  const ongoingDrain = node.DrainStrategy === null ? null : node.LastDrain;
  const endStatus = complete ? DrainStatus.complete : DrainStatus.canceled;
  return {
    StartedAt: ongoingDrain?.StartedAt ?? now,
    UpdatedAt: now,
    Status: drainStrategy ? DrainStatus.draining : endStatus,
    AccessorID: accessorID || (node.LastDrain?.AccessorID ?? ""),
    Meta: meta ?? ongoingDrain?.Meta ?? null,
  };
}

export interface NodeDeletePayload extends LeaderDecision {
  nodeIDs: string[];
  evaluations?: Evaluation[];
}

export const nodeDelete = command<NodeDeletePayload, NodeWriteResult & { count: number }>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, { nodeIDs, evaluations, decidedAt }) => {
    let count = 0;
    for (const id of nodeIDs) {
      if (changedSince(txn.get("nodes", id), decidedAt)) continue;
      if (txn.delete("nodes", id)) count++;
      deleteServices(txn, "byNode", id);
    }
    putEvaluations(txn, evaluations);
    return { ...result(txn, evaluations), count };
  },
});

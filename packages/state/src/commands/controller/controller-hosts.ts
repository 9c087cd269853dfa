import { type DrainStrategy, HostMode, NodeEligibility, NodeStatus } from "@steppe/structs";
import { errors } from "../../errors.js";
import type { ControllerHost, Evaluation, Node } from "../../rows.js";
import { command } from "../command.js";
import { endInstance } from "./engine-instances.js";
import { nodeDelete, nodeDrain, nodeEligibility, nodeRegister } from "../cluster/nodes.js";

export interface HostRegisterPayload {
  host: ControllerHost;
  /** What the scheduler sees of it; of the same ID. */
  node: Node;
  nowMs: number;
  evaluations: Evaluation[];
}

/** Adds a host with its node, or takes what a known one says anew. What an operator has asked of it stays, whatever it says. */
export const hostRegister = command<HostRegisterPayload, { index: number }>({
  apply: (txn, { host, node, nowMs, evaluations }) => {
    const existing = txn.get("controllerHosts", host.ID);
    if (existing) {
      host.Mode = existing.Mode;
      const { drainReason, drainDetail, terminationReason, terminationDetail } = existing.Info;
      host.Info = { ...host.Info, drainReason, drainDetail, terminationReason, terminationDetail };
      // A new token takes the old one's place in both rows at once.
      const known = txn.get("nodes", host.ID);
      if (known && known.SecretID !== node.SecretID) txn.put("nodes", { ...known, SecretID: node.SecretID });
    }
    txn.put("controllerHosts", host);
    nodeRegister.apply(txn, { node, nowMs, evaluations });
    return { index: txn.index };
  },
});

export interface HostModePayload {
  hostID: string;
  mode: HostMode;
  /** Why, where it is drained or terminated; "" leaves what was there. */
  reason: string;
  detail: string;
  /** How its node is drained; null where it is not. */
  drainStrategy: DrainStrategy | null;
  nowMs: number;
  evaluations: Evaluation[];
}

/**
 * Drains, pauses, resumes or terminates a host, and its node with it. A host that is to be terminated stays so: nothing but its removal
 * follows.
 */
export const hostMode = command<HostModePayload, { index: number; mode: HostMode }>({
  apply: (txn, { hostID, mode, reason, detail, drainStrategy, nowMs, evaluations }) => {
    const host = txn.get("controllerHosts", hostID);
    const node = txn.get("nodes", hostID);
    if (!host || !node) throw errors.hostNotFound({ id: hostID });
    if (host.Mode === HostMode.terminate && mode !== HostMode.terminate) return { index: txn.index, mode: host.Mode };
    txn.put("controllerHosts", { ...host, Mode: mode, Info: { ...host.Info, ...reasons(mode, reason, detail) } });
    if (drainStrategy || node.DrainStrategy) {
      const markEligible = mode === HostMode.continue;
      nodeDrain.apply(txn, { nodeID: hostID, drainStrategy, markEligible, nowMs, meta: null, evaluations });
    } else {
      const eligibility = mode === HostMode.continue ? NodeEligibility.eligible : NodeEligibility.ineligible;
      nodeEligibility.apply(txn, { nodeID: hostID, eligibility, nowMs, evaluations });
    }
    return { index: txn.index, mode };
  },
});

/** Takes the order to terminate a host back: it and its node are as new ones, whose machine has yet to be heard of. */
export const hostReinstate = command<{ hostID: string; nowMs: number; evaluations: Evaluation[] }, { index: number }>({
  since: 2,
  apply: (txn, { hostID, nowMs, evaluations }) => {
    const host = txn.get("controllerHosts", hostID);
    if (!host) throw errors.hostNotFound({ id: hostID });
    const Info = {
      ...host.Info,
      drainReason: "none",
      drainDetail: "",
      terminationReason: "none",
      terminationDetail: "",
    };
    txn.put("controllerHosts", { ...host, Mode: HostMode.continue, ExpiresAtMs: 0, Info });
    if (txn.get("nodes", hostID))
      nodeDrain.apply(txn, { nodeID: hostID, drainStrategy: null, markEligible: true, nowMs, evaluations });
    return { index: txn.index };
  },
});

function reasons(mode: HostMode, reason: string, detail: string): Partial<ControllerHost["Info"]> {
  if (mode === HostMode.drain) return { drainReason: reason, drainDetail: detail };
  if (mode === HostMode.terminate) return { terminationReason: reason, terminationDetail: detail };
  return { drainReason: "none", drainDetail: "" };
}

export interface HostRemovePayload {
  hostIDs: string[];
  nowMs: number;
  evaluations: Evaluation[];
}

/** Forgets hosts with their nodes, and ends what ran on them. One that has come back since the leader looked stays. */
export const hostRemove = command<HostRemovePayload, { index: number; count: number }>({
  apply: (txn, { hostIDs, nowMs, evaluations }) => {
    const gone = hostIDs.filter((id) => {
      const host = txn.get("controllerHosts", id);
      return (
        host !== undefined && (host.Mode === HostMode.terminate || txn.get("nodes", id)?.Status === NodeStatus.down)
      );
    });
    for (const id of gone) {
      for (const instance of txn.byIndex("engineInstances", "byHost", id))
        endInstance(txn, instance, "its host was removed", nowMs);
      txn.delete("controllerHosts", id);
    }
    nodeDelete.apply(txn, { nodeIDs: gone, evaluations });
    return { index: txn.index, count: gone.length };
  },
});

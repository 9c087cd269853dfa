import { CLUSTER_NETWORK_LOG_VERSION, type NetworkEntry, networkKey, networkScopeOf } from "@steppe/structs";
import { assignmentKey } from "../schema/rows.js";
import { command } from "./command.js";

export interface ClusterNetworkPayload {
  entries: NetworkEntry[];
  deletedKeys: string[];
}

/** Stores what the leader has derived. It skips an entry whose address another one holds, and the leader retries. */
export const clusterNetworkUpdate = command<ClusterNetworkPayload, { index: number }>({
  since: CLUSTER_NETWORK_LOG_VERSION,
  apply: (txn, { entries, deletedKeys }) => {
    const scopes = new Set<string>();
    for (const key of deletedKeys) {
      const row = txn.get("clusterNetwork", key);
      if (row && txn.delete("clusterNetwork", key)) scopes.add(networkScopeOf(row));
    }
    for (const entry of entries) {
      const assignment = assignmentKey(entry);
      const [holder] = assignment === undefined ? [] : txn.byIndex("clusterNetwork", "byAssigned", assignment);
      if (holder && networkKey(holder) !== networkKey(entry)) continue;
      txn.put("clusterNetwork", { ...entry, CreateIndex: 0, ModifyIndex: 0 });
      scopes.add(networkScopeOf(entry));
    }
    for (const Namespace of scopes) txn.put("clusterNetworkScopes", { Namespace, CreateIndex: 0, ModifyIndex: 0 });
    return { index: txn.index };
  },
});

import { isServiceWithVolume, type ServiceKey } from "@steppe/structs";
import { serviceKey, type ServiceRegistration } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

export interface ServicesUpdatePayload {
  nodeID: string;
  upserts: ServiceRegistration[];
  deletes: ServiceKey[];
}

/**
 * Registers and deregisters a node agent's services. Repeating a registration changes nothing, and an agent can change
 * only the registrations of its own node.
 */
export const servicesUpdate = command<ServicesUpdatePayload, { index: number }>({
  apply: (txn, { nodeID, upserts, deletes }) => {
    for (const { Namespace, ServiceName, ID } of deletes) {
      const key = serviceKey({ Namespace, ServiceName, ID });
      if (txn.get("serviceRegistrations", key)?.NodeID === nodeID) txn.delete("serviceRegistrations", key);
    }
    for (const row of upserts) {
      const existing = txn.get("serviceRegistrations", serviceKey(row));
      if (row.NodeID === nodeID && !(existing && sameRegistration(existing, row))) txn.put("serviceRegistrations", row);
    }
    return { index: txn.index };
  },
});

/** Deletes a registration at an operator's request. `count` is 0 if it did not exist. */
export const serviceDelete = command<ServiceKey, { index: number; count: number }>({
  apply: (txn, key) => ({
    index: txn.index,
    count: txn.delete("serviceRegistrations", serviceKey(key)) ? 1 : 0,
  }),
});

/** Deletes the registrations of a down or deleted node, or of a finished allocation. */
export function deleteServices(
  txn: Txn,
  index: "byNode" | "byAlloc",
  value: string,
  isKept: (row: ServiceRegistration) => boolean = () => false,
): void {
  if (txn.count("serviceRegistrations") === 0) return;
  for (const row of txn.byIndex("serviceRegistrations", index, value))
    if (!isKept(row)) txn.delete("serviceRegistrations", serviceKey(row));
}

export function deleteServicesOfDownNode(txn: Txn, nodeID: string): void {
  deleteServices(txn, "byNode", nodeID, ({ AllocID }) => {
    const alloc = txn.uses("keepVolumeServices") ? txn.get("allocations", AllocID) : undefined;
    return alloc !== undefined && isServiceWithVolume(alloc);
  });
}

/** Compares all fields except the indexes. Rows are plain data with a fixed field order. */
function sameRegistration(a: ServiceRegistration, b: ServiceRegistration): boolean {
  const plain = (row: ServiceRegistration): string => JSON.stringify({ ...row, CreateIndex: 0, ModifyIndex: 0 });
  return plain(a) === plain(b);
}

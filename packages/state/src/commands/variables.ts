import type { EncryptedVariable } from "@steppe/structs";
import { errors } from "../errors.js";
import { checkVariableQuota } from "../rules/namespaces/quota-usage.js";
import { changedSince, type LeaderDecision } from "../rules/retention.js";
import { variableKey } from "../schema/rows.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";

/**
 * The result of a variable write. `row` is the variable as this entry wrote it. If `conflict` is set, it is the stored
 * variable that prevented the write, and nothing was written.
 */
export interface VariableResult {
  index: number;
  row?: EncryptedVariable;
  conflict?: EncryptedVariable;
}

interface Condition {
  /** Write only if the row has this ModifyIndex; 0 if the row must not exist. */
  checkIndex: number | null;
  /** The lock that the writer holds; "" for none. */
  lockID: string;
}

export interface VariableSetPayload extends Condition {
  variable: EncryptedVariable;
  /** The region whose quota limits apply. If omitted, no quota is checked. */
  region?: string;
}

/** Writes a variable. Its lock stays as it is. */
export const variableSet = command<VariableSetPayload, VariableResult>({
  apply: (txn, { variable, checkIndex, lockID, region }) => {
    if (!txn.get("namespaces", variable.Namespace)) throw errors.variableNamespace({ name: variable.Namespace });
    const existing = get(txn, variable);
    const conflict = conflictOf(existing, { checkIndex, lockID }, variable);
    if (conflict) return { index: txn.index, conflict };
    checkVariableQuota(txn, existing, variable, region);
    const kept = { Lock: existing?.Lock ?? null, FreeAtMs: existing?.FreeAtMs ?? 0 };
    return { index: txn.index, row: put(txn, { ...variable, ...kept }, existing) };
  },
});

export interface VariableDeletePayload extends Condition {
  namespace: string;
  path: string;
}

export const variableDelete = command<VariableDeletePayload, VariableResult>({
  apply: (txn, { namespace, path, checkIndex, lockID }) => {
    const existing = get(txn, { Namespace: namespace, Path: path });
    const conflict = conflictOf(existing, { checkIndex, lockID }, { Namespace: namespace, Path: path });
    if (conflict) return { index: txn.index, conflict };
    txn.delete("variables", variableKey(namespace, path));
    return { index: txn.index };
  },
});

/** Replaces ciphertext after a key rotation. Clients see no change, and ModifyIndex stays the same. */
export const variableRekey = command<
  { variables: Pick<EncryptedVariable, "Namespace" | "Path" | "ModifyIndex" | "KeyID" | "Data">[] },
  { index: number }
>({
  apply: (txn, { variables }) => {
    for (const { KeyID, Data, ...name } of variables) {
      const row = get(txn, name);
      if (row && row.ModifyIndex === name.ModifyIndex) txn.put("variables", { ...row, KeyID, Data });
    }
    return { index: txn.index };
  },
});

export interface VariableLockPayload {
  /** The variable with its new lock. Its items are used only if the variable is new or `withItems` is set. */
  variable: EncryptedVariable;
  withItems: boolean;
  nowMs: number;
  region?: string;
}

/**
 * Acquires a lock, or reacquires it for its holder. Fails while another client holds it, and during the lock delay
 * after it expired.
 */
export const variableLockAcquire = command<VariableLockPayload, VariableResult>({
  apply: (txn, { variable, withItems, nowMs, region }) => {
    if (!txn.get("namespaces", variable.Namespace)) throw errors.variableNamespace({ name: variable.Namespace });
    const existing = get(txn, variable);
    const held = existing?.Lock && existing.Lock.ID !== variable.Lock?.ID;
    if (existing && (held || existing.FreeAtMs > nowMs)) return { index: txn.index, conflict: existing };
    const items = existing && !withItems ? { KeyID: existing.KeyID, Data: existing.Data } : {};
    const row = { ...variable, ...items, FreeAtMs: 0 };
    checkVariableQuota(txn, existing, row, region);
    return { index: txn.index, row: put(txn, row, existing) };
  },
});

/** Releases a lock, either for its holder (`freeAtMs` is 0) or for the leader when the TTL has expired. */
export const variableLockRelease = command<
  { namespace: string; path: string; lockID: string; freeAtMs: number } & LeaderDecision,
  VariableResult & { released: boolean }
>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, { namespace, path, lockID, freeAtMs, decidedAt }) => {
    const existing = get(txn, { Namespace: namespace, Path: path });
    if (!existing?.Lock || existing.Lock.ID !== lockID || changedSince(existing, decidedAt)) {
      return { index: txn.index, released: false, ...(existing ? { conflict: existing } : {}) };
    }
    const row = txn.put("variables", { ...existing, Lock: null, FreeAtMs: freeAtMs, ModifyIndex: txn.index });
    return { index: txn.index, released: true, row };
  },
});

const get = (txn: Txn, { Namespace, Path }: { Namespace: string; Path: string }): EncryptedVariable | undefined =>
  txn.get("variables", variableKey(Namespace, Path));

function put(txn: Txn, variable: EncryptedVariable, existing: EncryptedVariable | undefined): EncryptedVariable {
  return txn.put("variables", {
    ...variable,
    CreateIndex: existing?.CreateIndex ?? txn.index,
    CreateTime: existing?.CreateTime ?? variable.CreateTime,
    ModifyIndex: txn.index,
  });
}

function conflictOf(
  existing: EncryptedVariable | undefined,
  { checkIndex, lockID }: Condition,
  { Namespace, Path }: { Namespace: string; Path: string },
): EncryptedVariable | undefined {
  if (existing?.Lock && existing.Lock.ID !== lockID) return existing;
  if (checkIndex === null || checkIndex === (existing?.ModifyIndex ?? 0)) return undefined;
  const none = { CreateIndex: 0, CreateTime: 0, ModifyIndex: 0, ModifyTime: 0, KeyID: "", Data: "", FreeAtMs: 0 };
  return existing ?? { Namespace, Path, Lock: null, ...none };
}

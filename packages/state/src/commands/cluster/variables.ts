import type { EncryptedVariable } from "@steppe/structs";
import { errors } from "../../errors.js";
import { changedSince, type Decided } from "../../retention.js";
import { jobKey } from "../../rows.js";
import { checkVariableQuota } from "../../quota-usage.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

/**
 * What a write to a variable came to: the row as this entry left it, which others may have changed since, or as `conflict` the one that
 * stood in its way, and nothing was written.
 */
export interface VariableResult {
  index: number;
  row?: EncryptedVariable;
  conflict?: EncryptedVariable;
}

interface Condition {
  /** Only if the row's ModifyIndex is this; 0 for one that is not there. */
  checkIndex: number | null;
  /** The lock that the writer holds; "" for none. */
  lockID: string;
}

export interface VariableSetPayload extends Condition {
  variable: EncryptedVariable;
  /** Whose quota limits count; none does where it is missing. */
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
    txn.delete("variables", jobKey(namespace, path));
    return { index: txn.index };
  },
});

/** Puts other ciphertext of the same items in place: for everybody but the disk the variable is what it was. */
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
  /** The variable as it is to be, with its lock; its items count only where there is no such variable, or `withItems`. */
  variable: EncryptedVariable;
  withItems: boolean;
  nowMs: number;
  region?: string;
}

/** Takes a lock, or takes it again for its holder. Refused while somebody else has it, and for the lock's delay after it was lost. */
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

/** Gives a lock back: its holder (`freeAtMs` 0), or the leader when its time is over. */
export const variableLockRelease = command<
  { namespace: string; path: string; lockID: string; freeAtMs: number } & Decided,
  VariableResult & { released: boolean }
>({
  later: { decidedAt: 3 },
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
  txn.get("variables", jobKey(Namespace, Path));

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

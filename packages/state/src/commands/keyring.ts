import type { RootKey } from "@steppe/structs";
import { errors } from "../errors.js";
import { encryptsSecretRows } from "../rules/keyring.js";
import { command } from "./command.js";

export interface RootKeyUpsertPayload {
  key: RootKey;
  /** The state that the currently active key gets when this one becomes active. */
  previous: "inactive" | "rekeying";
  /** Do nothing if an active key exists: two successive leaders may both have found none. */
  onlyIfNone?: boolean;
}

/** Adds a root key, or changes its state. There is one active key at most. */
export const rootKeyUpsert = command<RootKeyUpsertPayload, { index: number; written: boolean }>({
  apply: (txn, { key, previous, onlyIfNone = false }) => {
    const actives = txn.list("rootKeys").filter((row) => row.State === "active" && row.KeyID !== key.KeyID);
    if (onlyIfNone && actives.length > 0) return { index: txn.index, written: false };
    if (key.State === "active") for (const row of actives) txn.put("rootKeys", { ...row, State: previous });
    // Keep wrapped copies that were added in the meantime.
    txn.put("rootKeys", { ...key, Wrapped: { ...txn.get("rootKeys", key.KeyID)?.Wrapped, ...key.Wrapped } });
    return { index: txn.index, written: true };
  },
});

/** Adds wrapped copies of root keys, by key ID and then by the fingerprint of a server's public key. */
export const rootKeyWrap = command<{ wrapped: Record<string, Record<string, string>> }, { index: number }>({
  apply: (txn, { wrapped }) => {
    for (const [keyID, boxes] of Object.entries(wrapped)) {
      const key = txn.get("rootKeys", keyID);
      if (key) txn.put("rootKeys", { ...key, Wrapped: { ...key.Wrapped, ...boxes } });
    }
    return { index: txn.index };
  },
});

/** The active key cannot be deleted, nor a key that still encrypts rows unless `force` is set. */
export const rootKeyDelete = command<{ keyIDs: string[]; force: boolean }, { index: number }>({
  apply: (txn, { keyIDs, force }) => {
    for (const id of keyIDs) {
      const key = txn.get("rootKeys", id);
      if (key?.State === "active") throw errors.rootKeyActive();
      if (!force && txn.byIndex("variables", "byKey", id).length > 0) throw errors.rootKeyInUse();
      if (!force && txn.byIndex("csiVolumes", "byKey", id).length > 0) throw errors.rootKeyInUse();
      if (!force && txn.byIndex("jobRuns", "byKey", id).length > 0) throw errors.rootKeyInUse();
      if (!force && encryptsSecretRows(txn, id)) throw errors.rootKeyInUse();
    }
    for (const id of keyIDs) txn.delete("rootKeys", id);
    return { index: txn.index };
  },
});

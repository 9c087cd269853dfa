import {
  BACKUP_SETTINGS_KEY,
  BACKUPS_LOG_VERSION,
  type BackupSet,
  type BackupSettings,
  type DynamicHostVolume,
} from "@steppe/structs";

import { errors } from "../errors.js";
import { claimOnSuccessor } from "../rules/volumes/volume-claims.js";
import { jobKey } from "../schema/rows.js";
import { command } from "./command.js";

/** `settings.ModifyIndex` is that of the stored row which the proposer has read, or 0. Null deletes the row. */
export const backupSettingsSet = command<{ settings: BackupSettings | null }, { index: number }>({
  since: BACKUPS_LOG_VERSION,
  apply: (txn, { settings }) => {
    const stored = txn.get("backupSettings", BACKUP_SETTINGS_KEY);
    if (settings && (settings.ModifyIndex !== (stored?.ModifyIndex ?? 0) || !txn.get("rootKeys", settings.KeyID)))
      throw errors.backupsChanged();
    // Another repository does not have the recorded backups.
    if (settings?.Location !== stored?.Location)
      for (const { Namespace, Name, Operation } of txn.list("backupSets")) {
        if (Operation?.Transfers.some(({ TargetID }) => TargetID !== ""))
          throw errors.backupRunning({ kind: Operation.Kind, name: Name });
        txn.delete("backupSets", jobKey(Namespace, Name));
      }
    if (settings) txn.put("backupSettings", { ...settings });
    else txn.delete("backupSettings", BACKUP_SETTINGS_KEY);
    return { index: txn.index };
  },
});

/** Each row has the `ModifyIndex` of the stored row which the proposer has read, or 0. */
export interface BackupUpdate {
  sets: BackupSet[];
  volumes: DynamicHostVolume[];
  removed?: BackupSet[];
}

/** Records a step of an operation together with its volumes and their claims, or changes nothing. */
export const backupUpdate = command<BackupUpdate, { index: number }>({
  since: BACKUPS_LOG_VERSION,
  apply: (txn, { sets, volumes, removed = [] }) => {
    const isCurrent = (row: { ModifyIndex: number }, stored?: { ModifyIndex: number }): boolean =>
      row.ModifyIndex === (stored?.ModifyIndex ?? 0);
    if (sets.length > 0 && !txn.get("backupSettings", BACKUP_SETTINGS_KEY)) throw errors.backupsChanged();
    for (const set of [...sets, ...removed])
      if (!isCurrent(set, txn.get("backupSets", jobKey(set.Namespace, set.Name)))) throw errors.backupsChanged();
    for (const volume of volumes)
      if (!isCurrent(volume, txn.get("hostVolumes", volume.ID))) throw errors.backupsChanged();
    for (const set of sets) txn.put("backupSets", { ...set });
    for (const { Namespace, Name } of removed) txn.delete("backupSets", jobKey(Namespace, Name));
    for (const volume of volumes) txn.put("hostVolumes", { ...volume });
    for (const { ID, Name, NodeID, FormerNodeIDs } of volumes) {
      const other = txn.byIndex("hostVolumes", "byNode", NodeID).find((row) => row.Name === Name && row.ID !== ID);
      if (other) throw errors.hostVolumeNameTaken({ name: Name, id: other.ID });
      for (const claim of (FormerNodeIDs ?? []).flatMap((id) => txn.byIndex("volumeClaims", "byNode", id))) {
        const moved = claimOnSuccessor(txn, claim);
        if (moved !== claim) txn.put("volumeClaims", moved);
      }
    }
    return { index: txn.index };
  },
});

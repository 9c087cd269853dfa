import { repositoryOf } from "@steppe/backup";
import { clusterOf, formerClustersOf } from "@steppe/peers";
import type { Repository, ServerContext } from "@steppe/server-context";
import { must } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { BACKUP_SETTINGS_KEY, type BackupSecrets, type BackupSettings } from "@steppe/structs";

import { errors } from "./errors.js";

export const backupSettingsOf = (view: ReadView): BackupSettings | undefined =>
  view.get("backupSettings", BACKUP_SETTINGS_KEY);

/** A cluster that was restored from another one's state writes nothing, because that one may still be running. */
export function areBackupsSuspended(view: ReadView): boolean {
  const settings = backupSettingsOf(view);
  // A recovery with peers.json gives the same cluster a new ID.
  return settings !== undefined && ![clusterOf(view), ...formerClustersOf(view)].includes(settings.ClusterID);
}

/** @throws `backupsNotSetUp`, `keyUnavailable` */
export function backupSecretsOf({ state, keyring }: ServerContext): BackupSecrets {
  const row = backupSettingsOf(state);
  if (!row) throw errors.backupsNotSetUp();
  return JSON.parse(keyring.decrypt(row.KeyID, row.Data, BACKUP_SETTINGS_KEY)) as BackupSecrets;
}

export const backupStorageOf = ({ backups }: ServerContext) => must(backups, "every server can reach a repository");

/** @throws `backupsNotSetUp`, `keyUnavailable` */
export function openRepository(context: ServerContext, namespace: string, signal: AbortSignal): Repository {
  const access = repositoryOf(backupSecretsOf(context), namespace);
  return backupStorageOf(context).open(access, signal);
}

import { Type } from "@sinclair/typebox";
import {
  BackupRequestSchema,
  BackupSetupResultSchema,
  BackupSetupSchema,
  BackupStartSchema,
  BackupStatusSchema,
  SavedVolumeSchema,
  VolumeBackupSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

/** The handlers also demand the permission to mount each volume. */
const CHANGES_VOLUMES = "host-volume-create+submit-job";

export const backupEndpoints = defineEndpoints({
  saveSnapshot: {
    method: "GET",
    path: "/v1/operator/snapshot",
    kind: "stream",
    readsState: "own",
    capability: "operator:snapshot-save",
    responseTypes: ["application/x-gzip"],
    summary: "The state as a gzipped tar; `stale` needs no leader.",
  },
  restoreSnapshot: {
    method: "PUT",
    path: "/v1/operator/snapshot",
    kind: "stream",
    capability: "management",
    responseTypes: [],
    summary:
      "Replaces the state with the snapshot in the body. `X-Steppe-Keys` has recovery keys (PKCS #8, base64); `force` accepts keys that open only a part; `require_keys` refuses unreadable secrets also without any key; `drill` stops all jobs, and leaves out alerts and the ingress.",
  },
  setBackupSettings: {
    method: "PUT",
    path: "/v1/backup/settings",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: BackupSetupSchema,
    responseSchema: BackupSetupResultSchema,
    summary: "Tests a repository for backups, and stores its settings. No endpoint returns the credentials.",
  },
  deleteBackupSettings: {
    method: "DELETE",
    path: "/v1/backup/settings",
    kind: "write",
    capability: "management",
    responseTypes: [],
    summary: "Ends all backups. The repository stays as it is.",
  },
  getBackupStatus: {
    method: "GET",
    path: "/v1/backup/status",
    kind: "read",
    blocking: true,
    capability: "host-volume-read",
    responseSchema: BackupStatusSchema,
    summary: "Each volume's last backup, the running operations, and the data that is not covered.",
  },
  listBackups: {
    method: "GET",
    path: "/v1/backups",
    kind: "local",
    readsState: "own",
    capability: "host-volume-read",
    responseSchema: Type.Array(SavedVolumeSchema),
    summary: "Reads the backups from the repository, by `name`. `state` selects those of the cluster's state.",
  },
  startBackupOperation: {
    method: "PUT",
    path: "/v1/backup/operation",
    kind: "write",
    capability: CHANGES_VOLUMES,
    body: "required",
    bodySchema: BackupRequestSchema,
    responseSchema: BackupStartSchema,
    summary: "Starts a backup, a restore, a move, a trial restore or a check. The status has its outcome.",
  },
  cancelBackupOperation: {
    method: "DELETE",
    path: "/v1/backup/operation",
    kind: "write",
    capability: CHANGES_VOLUMES,
    responseTypes: [],
    summary: "Cancels the operation of `name`, unless it has switched the volumes.",
  },
  /** Authorized by the node's secret, and by the grant that came with its work. */
  useBackupRepository: {
    method: "PUT",
    path: "/v1/node/:id/backup-repository",
    kind: "stream",
    readsState: "own",
    capability: "none",
    responseTypes: ["application/octet-stream"],
    summary: "A node agent reads or adds a file of the repository for which it has work.",
  },
  setVolumeBackup: {
    method: "PUT",
    path: "/v1/volume/host/:id/backup",
    kind: "write",
    capability: CHANGES_VOLUMES,
    namespaceOf: "object",
    body: "required",
    bodySchema: VolumeBackupSchema,
    responseSchema: VolumeBackupSchema,
    summary: "Sets how a host volume is backed up. A field that is left out keeps its value.",
  },
});

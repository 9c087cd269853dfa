import { defineErrors } from "@steppe/shared";

/** Reasons to refuse a snapshot. The state is unchanged after each of them, except `restoreUnconfirmed`. */
export const archiveErrors = defineErrors({
  archiveInvalid: { message: "failed to restore from snapshot: failed to read snapshot file: {reason}", status: 400 },
  archiveTooLarge: {
    message: "failed to restore from snapshot: its state has {bytes} bytes, the limit is {limitBytes}",
    status: 413,
  },
  diskTooFull: {
    message: "the snapshot needs at least {neededMiB} MiB of free disk space in {directory}, which has {freeMiB} MiB",
    status: 507,
  },
  restoreDiskTooFull: {
    message:
      "failed to restore from snapshot: it needs up to {neededMiB} MiB of disk space in {directory}, and too little of that is free. Free some space, and restore again",
    status: 507,
  },
  heapTooSmall: {
    message:
      "failed to restore from snapshot: it needs more than {budgetMiB} MiB of heap. Give the servers more memory",
    status: 507,
  },
  restoreTooLarge: {
    message:
      "failed to restore from snapshot: it needs about {neededMiB} MiB of heap beside the current state's {liveMiB} MiB, and server {server} has {budgetMiB} MiB for both. Give the servers more memory, or restore into a new cluster",
    status: 507,
  },
  restoreRunning: { message: "failed to restore from snapshot: another restore is running", status: 409 },
  restoreInterrupted: {
    message:
      "failed to restore from snapshot: the leader has stopped or changed during the restore. The state is unchanged. Restore again when `steppe server members` shows a leader",
    status: 500,
  },
  restoreUnconfirmed: {
    message:
      "the leader was lost before it confirmed the restore. The cluster has either its former state or the whole snapshot. Restore again when `steppe server members` shows a leader",
    status: 500,
  },
  recoveryUnrecorded: {
    message: "failed to restore from snapshot: the leader has not yet recorded the cluster's recovery. Try again",
    status: 503,
  },
  keyInvalid: { message: "failed to restore from snapshot: a key is not an X25519 private key", status: 400 },
  keyDoesNotFit: {
    message:
      "failed to restore from snapshot: the key does not open {keys} of its root keys, with {variables} variables. Give the right key, or add -force to restore without them",
    status: 400,
  },
  keyMissing: {
    message:
      "failed to restore from snapshot: the servers cannot open {keys} of its root keys, with {variables} variables. Give the recovery key with -key, or add -force to restore without them",
    status: 400,
  },
  drillNeedsNewCluster: {
    message:
      "failed to restore from snapshot: a drill would replace the state of this cluster, which is in use. Run it on a new one",
    status: 400,
  },
  otherRegion: {
    message:
      'failed to restore from snapshot: it is of the region "{saved}", and would replace the jobs of "{region}". Give its own region with -region, or add -force',
    status: 400,
  },
  archiveCanceled: { message: "failed to restore from snapshot: the client has gone", status: 499 },
  saveCanceled: { message: "no snapshot was made: the save was canceled", status: 499 },
});

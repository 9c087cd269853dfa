import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  backupInvalid: { message: "{reason}", status: 400 },
  backupRefused: { message: "{reason}", status: 409 },
  backupTestFailed: { message: "{reason}. Nothing was changed", status: 400 },
  backupsNeedUpgrade: { message: "backups need newer servers: upgrade all servers of the region first", status: 503 },
  repositoryUnreadable: { message: "cannot list the backups: {reason}", status: 424 },
  backupsSuspended: {
    message:
      "this cluster was restored from another one's state. If that one is off, run `steppe setup backup -resume`",
    status: 409,
  },
  noSuchSet: {
    message: 'no project, job or volume "{name}" has volumes here: see `steppe backup status`',
    status: 400,
  },
});

export const invalid = (reason: string): Error => errors.backupInvalid({ reason });
export const refused = (reason: string): Error => errors.backupRefused({ reason });

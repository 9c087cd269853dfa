import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  workInterrupted: { message: "the agent is stopping, or has newer work", status: 503 },
  needsRoot: { message: "backups need a node agent that runs as root" },
  noRepositoryDirectory: { message: "{path} does not exist: mount the same directory on all machines" },
  stillInUse: { message: "allocation {allocation} still uses {name}" },
  changedWhileStopped: { message: "its files change although its tasks have stopped: another process writes to them" },
  notPausable: { message: "task {task} has no cgroup of its own on this machine, so it cannot be paused" },
  stopsInPause: { message: "a paused task has to stop" },
  noPostgres: { message: "no task runs PostgreSQL 13 or newer on it with pg_basebackup and a local socket" },
  baseBackupFailed: { message: "pg_basebackup has failed: {reason}" },
  copyFailed: { message: "{reason}. `steppe backup set` changes the method or the pause" },
  noRoomForCopy: {
    message:
      "{reason}. Free some space on the volume's node, or use `steppe volume move`. `steppe backup set` changes the method",
  },
  restoreDiffers: {
    message: "the restored {name} has {files} files with {bytes} bytes, and not {savedFiles} with {savedBytes}",
  },
});

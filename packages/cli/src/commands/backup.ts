import { type Command, DETACH, flag, OUTPUT_FLAGS, VERBOSE } from "../command.js";

const snapshots = () => import("../handlers/backup/snapshots.js");
const operations = () => import("../handlers/backup/operations.js");
const status = () => import("../handlers/backup/status.js");
const withoutCluster = () => import("../handlers/backup/without-cluster.js");

const PLACE = {
  key: flag.text("the key file (backup.key)"),
  repository: flag.text("s3:URL/BUCKET, rest:URL, or a directory that all machines mount (as in the key file)"),
  "env-file": flag.text("the credentials, as lines of NAME=VALUE (as in the key file)"),
};
const STATE = { state: flag.switch("the cluster's state, in place of the namespace's volumes") };
const AT = { at: flag.text("the ID of a backup (the newest)") };
const TARGET = {
  node: flag.text("the node that gets the data, by name or ID"),
  volume: flag.list("only this volume, by name or ID"),
  ...DETACH,
};
const DRILL = {
  drill: flag.switch("try it on a new cluster beside the real one: no jobs, alerts, certificate orders or backups"),
};
const FORCE = { force: flag.switch("go on although a job could not run on that node, or would lack data there") };

export const backupCommands: readonly Command[] = [
  {
    name: "setup backup",
    summary: "backs up all dynamic host volumes and the cluster's state; flags that are left out keep their values",
    flags: {
      ...PLACE,
      every: flag.duration("the time between two backups of a volume (24h)"),
      "keep-daily": flag.number("keep the last backup of this many days (7)"),
      "keep-weekly": flag.number("and of this many weeks (4)"),
      "keep-monthly": flag.number("and of this many months (6)"),
      resume: flag.switch("let a restored cluster write to the repository of the old one"),
      destroy: flag.switch("make no more backups; the repository stays"),
      yes: flag.switch("do not ask for confirmation"),
    },
    run: async (invocation) => (await import("../handlers/backup/setup.js")).setUpBackup(invocation),
  },
  {
    name: "backup status",
    summary: "shows each volume's last backup, and what is not covered; exits with 2 if backups have a problem",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await status()).showStatus(invocation),
  },
  {
    name: "backup list",
    arguments: "[NAME]",
    summary: "lists the backups of a project, a job or a volume, or all of the namespace",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE, ...STATE },
    run: async (invocation) => (await status()).listBackups(invocation),
  },
  {
    name: "backup set",
    arguments: "VOLUME",
    summary: "sets how a volume is backed up",
    flags: {
      method: flag.text("auto, postgres, pause, live or off"),
      "max-pause": flag.duration("a backup that needs a longer pause fails (10s)"),
    },
    run: async (invocation) => (await status()).setMethod(invocation),
  },
  {
    name: "backup now",
    arguments: "[NAME...]",
    summary: "backs up a project, a job or a volume; without a name, the whole namespace and the cluster's state",
    flags: { ...STATE, "accept-smaller": flag.switch("the volumes have lost their data on purpose") },
    waits: true,
    run: async (invocation) => (await operations()).backUpNow(invocation),
  },
  {
    name: "backup verify",
    arguments: "NAME",
    summary: "restores a backup into a scratch directory, and compares it with what was saved",
    flags: { ...AT, ...TARGET },
    waits: true,
    run: async (invocation) => (await operations()).verifyBackup(invocation),
  },
  {
    name: "backup check",
    summary: "reads all stored data of the namespace's backups; exits with 2 if it is damaged",
    flags: { ...STATE, ...DETACH },
    waits: true,
    run: async (invocation) => (await operations()).checkRepository(invocation),
  },
  {
    name: "backup restore",
    arguments: "NAME...",
    summary: "fills new volumes from a backup, and restarts the tasks on them; the old volumes keep their files",
    flags: {
      ...AT,
      ...TARGET,
      ...FORCE,
      as: flag.text("create the volumes of another project, and leave this one alone"),
      "old-node-is-off": flag.switch(
        "confirm that the silent machine which has the volumes is switched off; with -force, although its address responds",
      ),
    },
    waits: true,
    run: async (invocation) => (await operations()).restoreBackup(invocation),
  },
  {
    name: "volume move",
    arguments: "NAME",
    summary: "moves the volumes of a project or a job to another node, through the repository of the backups",
    flags: { ...TARGET, ...FORCE },
    waits: true,
    run: async (invocation) => (await operations()).moveVolumes(invocation),
  },
  {
    name: "backup cancel",
    arguments: "[NAME]",
    summary: "cancels a running backup, restore or move; without a name, a check",
    run: async (invocation) => (await operations()).cancelOperation(invocation),
  },
  {
    name: "backup restore-cluster",
    summary: "replaces the state of a new cluster with the backup of a lost one",
    flags: {
      ...PLACE,
      ...AT,
      ...DRILL,
      "old-cluster-is-off": flag.switch("confirm that the servers of the backup's cluster are switched off"),
      force: flag.switch("restore even if this cluster has jobs"),
    },
    waits: true,
    run: async (invocation) => (await withoutCluster()).restoreCluster(invocation),
  },
  {
    name: "backup fetch-state",
    arguments: "FILE",
    summary: "downloads the cluster's state as a snapshot, without a cluster",
    flags: { ...PLACE, ...AT },
    run: async (invocation) => (await withoutCluster()).fetchState(invocation),
  },
  {
    name: "backup env",
    summary: "prints the variables with which plain restic reads a namespace's backups",
    flags: { ...PLACE, ...STATE },
    run: async (invocation) => (await withoutCluster()).printEnvironment(invocation),
  },
  {
    name: "operator snapshot save",
    arguments: "[FILE]",
    summary: "saves the state to a file, or with - to stdout; an existing file is replaced only if it is a snapshot",
    flags: { redact: flag.switch("accepted for compatibility: keys in a snapshot are always encrypted") },
    run: async (invocation) => (await snapshots()).saveSnapshot(invocation),
  },
  {
    name: "operator snapshot restore",
    arguments: "FILE",
    summary: "replaces the state with a saved one",
    flags: {
      key: flag.list("the file of the recovery key, or an old server's keystore/server.key"),
      ...DRILL,
      force: flag.switch("restore even if variables stay unreadable, or the region differs"),
    },
    run: async (invocation) => (await snapshots()).restoreSnapshot(invocation),
  },
  {
    name: "operator snapshot inspect",
    arguments: "FILE",
    summary: "checks a snapshot and shows its contents",
    flags: { ...OUTPUT_FLAGS, key: flag.list("check that the key in this file opens the snapshot") },
    run: async (invocation) => (await snapshots()).inspectSnapshot(invocation),
  },
];

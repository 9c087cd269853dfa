import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const snapshots = () => import("../handlers/backup.js");
export const backupCommands: readonly Command[] = [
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
      force: flag.switch("restore even if -key leaves variables unreadable, or the region differs"),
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

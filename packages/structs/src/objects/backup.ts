// Backups of host volumes and of the cluster's state, and the operations that restore and move volumes.
import type { Static } from "@sinclair/typebox";

import { always, bool, int, list, map, omit, ptr, secret, str, struct, word } from "../schema/builders.js";
import { VolumeBackupSchema } from "./volumes.js";

export const BACKUPS_LOG_VERSION = 8;

/** The key of the only row of the table `backupSettings`. It is also the associated data of the row's ciphertext. */
export const BACKUP_SETTINGS_KEY = "backups";

/** The set with the cluster's state. No namespace has an empty name. */
export const STATE_SET = { Namespace: "", Name: "state" } as const;
/** The name of the row that records the upkeep of a namespace's repository. */
export const REPOSITORY_ROW = "";

const BackupScheduleSchema = struct("BackupSchedule", {
  IntervalMs: int(),
  KeepDaily: int(),
  KeepWeekly: int(),
  KeepMonthly: int(),
});
export type BackupSchedule = Static<typeof BackupScheduleSchema>;

/** What opens all repositories of a cluster. */
export interface BackupSecrets {
  /** As restic names it. It can contain a password. */
  readonly Repository: string;
  readonly Environment: Readonly<Record<string, string>>;
  /** Each repository's password is derived from it. */
  readonly Seed: string;
}

export interface BackupSettings {
  /** The root key of the keyring that encrypts `Data`. */
  KeyID: string;
  /** The `BackupSecrets`, encrypted. */
  Data: string;
  /** The repository without a password. */
  Location: string;
  /** The public half of the key file. Root keys are sealed for it, as for the recovery key. */
  PublicKey: string;
  /** The servers that may write to the repository. A restored copy of the cluster has another ID. */
  ClusterID: string;
  Schedule: BackupSchedule;
  /** When backups to this repository began. */
  SinceMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** A field that is left out keeps its value. */
export const BackupSetupSchema = struct("BackupSetup", {
  Repository: secret(omit(str()), { near: "Seed" }),
  Environment: secret(map(str()), { near: "Seed" }),
  Seed: secret(omit(str()), { near: "Repository" }),
  PublicKey: omit(str()),
  IntervalMs: ptr(int()),
  KeepDaily: ptr(int()),
  KeepWeekly: ptr(int()),
  KeepMonthly: ptr(int()),
  /** The cluster whose state this one was restored from is off. */
  Resume: omit(bool()),
});

export const BackupSetupResultSchema = struct("BackupSetupResult", { TestedNodes: always(list(str()), []) });

/** What a node reports about the copy of one volume. */
const VolumeCopySchema = struct("VolumeCopy", {
  /** restic's snapshot. */
  Snapshot: str(),
  /** `unchanged`, `pause`, `postgres` or `live`. */
  Method: str(),
  /** The regular files in `Snapshot`, and the sum of their sizes. */
  Files: int(),
  FileBytes: int(),
  /** The space that a restore needs. */
  Bytes: int(),
  PauseMs: int(),
  /** With the method `postgres`: the data directory within the volume, and the snapshot of its archive. */
  PostgresPath: str(),
  PostgresSnapshot: str(),
  Note: str(),
  /** The host name of its writer. Programs such as RabbitMQ find their data only under that name. */
  Hostname: omit(str()),
});
export type VolumeCopy = Static<typeof VolumeCopySchema>;

export const SavedVolumeSchema = struct("SavedVolume", {
  ...VolumeCopySchema.properties,
  /** The backup that it is a part of. */
  BackupID: str(),
  SetName: str(),
  /** The `CreateIndex` of its namespace. A later namespace of that name can be another team's. */
  NamespaceIndex: int(),
  TimeMs: int(),
  ID: str(),
  /** The ID that the volume had before all restores and moves. For the state, the cluster in which it began. */
  FirstID: str(),
  /** The nodes that have had it. */
  NodeIDs: always(list(str()), []),
  Name: str(),
  /** Not 0 if the volume has suddenly lost its data: its size before that. */
  ShrunkFromBytes: int(),
});
export type SavedVolume = Static<typeof SavedVolumeSchema>;

/** The steps of each operation. Until `switch` is done, the old volumes are the valid ones. */
export const BACKUP_STEPS = {
  backup: ["save", "record"],
  verify: ["fill"],
  restore: ["pull", "fill", "stop", "switch", "activate"],
  move: ["pull", "presave", "prefill", "stop", "resave", "fill", "switch", "activate"],
  check: ["check", "expire"],
} as const;
export type BackupOperationKind = keyof typeof BACKUP_STEPS;
export type BackupStep = (typeof BACKUP_STEPS)[BackupOperationKind][number];

export interface VolumeTransfer {
  /** The volume that is saved or replaced. Empty if there is none. */
  readonly SourceID: string;
  /** The volume that is filled. Empty in a backup. */
  readonly TargetID: string;
  /** The name that the target gets. */
  readonly Name: string;
  /** A target without it stays empty. */
  readonly Saved: SavedVolume | null;
}

export interface BackupOperation {
  readonly ID: string;
  readonly Kind: BackupOperationKind;
  readonly Step: BackupStep;
  readonly StartMs: number;
  /** Null if the schedule has started it. */
  readonly Request: BackupRequest | null;
  readonly Transfers: readonly VolumeTransfer[];
  /** A backup goes on with its other volumes after a failure. */
  readonly Errors: readonly string[];
}

export const BackupRequestSchema = struct("BackupRequest", {
  Kind: word(Object.keys(BACKUP_STEPS)),
  /** A project, a job or a volume. A check has none. */
  Name: str(),
  /** Backs up the cluster's state, or checks its repository. */
  State: bool(),
  /** Names or IDs, in place of all volumes of `Name`. */
  Volumes: always(list(str()), []),
  BackupID: str(),
  /** A name or an ID. */
  Node: str(),
  /** Restores into new volumes of this project. */
  As: str(),
  OldNodeIsOff: bool(),
  /** Goes on although a job could not run on the node, or would leave data behind. */
  Force: bool(),
  /** The volumes have lost their data on purpose. */
  AcceptSmaller: bool(),
});
export type BackupRequest = Static<typeof BackupRequestSchema>;

const BackupResultSchema = struct("BackupResult", { ID: str(), Kind: str(), EndMs: int(), Error: str() });
export type BackupResult = Static<typeof BackupResultSchema>;

/** The volumes of one project or job, the cluster's state, or a repository as a whole. */
export interface BackupSet {
  Namespace: string;
  Name: string;
  /** The last backup of each volume. The repository has the list of all. */
  Saved: readonly SavedVolume[];
  Operation: BackupOperation | null;
  /** The last few, newest first, for the commands that wait. */
  Results: readonly BackupResult[];
  /** For each kind of operation that has not succeeded since. */
  Failures: readonly (BackupResult & { readonly Count: number })[];
  /** Of a repository: when stored data was last read, which part is next, and what was found. */
  Check: { readonly TimeMs: number; readonly NextPart: number; readonly Damage: string } | null;
  CreateIndex: number;
  ModifyIndex: number;
}

export const BackupStartSchema = struct("BackupStart", {
  ID: str(),
  SetName: str(),
  /** The same request had already started it. */
  WasRunning: bool(),
  NodeName: str(),
  Restored: always(list(SavedVolumeSchema), []),
  /** The names of the volumes afterwards. */
  Volumes: always(list(str()), []),
  /** The services that stop and start again. */
  Jobs: always(list(str()), []),
});
export type BackupStart = Static<typeof BackupStartSchema>;

const BackupSetStatusSchema = struct("BackupSetStatus", {
  Namespace: str(),
  Name: str(),
  Volumes: always(
    list(
      struct("BackupVolumeStatus", {
        ID: str(),
        Name: str(),
        NodeName: str(),
        ...VolumeBackupSchema.properties,
        Last: ptr(SavedVolumeSchema),
      }),
    ),
    [],
  ),
  Operation: ptr(struct("BackupProgress", { ID: str(), Kind: str(), Step: str(), Progress: str() })),
  Results: always(list(BackupResultSchema), []),
  Problems: always(list(str()), []),
  CheckTimeMs: int(),
});
export type BackupSetStatus = Static<typeof BackupSetStatusSchema>;

export const BackupStatusSchema = struct("BackupStatus", {
  /** Null until backups are set up. */
  Schedule: ptr(BackupScheduleSchema),
  /** These two are only for a management token. */
  Location: str(),
  PublicKey: str(),
  IsSuspended: bool(),
  Sets: always(list(BackupSetStatusSchema), []),
  NotCovered: always(list(struct("UncoveredData", { Namespace: str(), Job: str(), Place: str(), Reason: str() })), []),
});
export type BackupStatus = Static<typeof BackupStatusSchema>;

/** What opens one repository. */
export interface RepositoryAccess {
  readonly Location: string;
  readonly Environment: Readonly<Record<string, string>>;
  readonly Password: string;
}

/** What a node gets of a repository: a directory that it mounts, or a grant with which the servers act for it. */
export interface NodeRepository {
  readonly Password: string;
  readonly Directory?: string;
  readonly Grant?: string;
}

export type RepositoryAction = "list" | "size" | "read" | "claim" | "add" | "unlock";
export const REPOSITORY_HEADERS = { grant: "x-steppe-backup-grant", receipt: "x-steppe-lock-receipt" } as const;

export const BACKUP_NODE_PATHS = { work: "/v1/client/backup-work", handOver: "/v1/client/volume-handover" } as const;

export interface VolumeToSave {
  readonly ID: string;
  /** A `VolumeBackup.Method`, or `stopped`: no allocation may have the volume, and every file is read. */
  readonly Method: string;
  readonly MaxPauseMs: number;
}

export type BackupTask =
  | { readonly Kind: "probe" | "cancel" }
  | { readonly Kind: "save"; readonly Volumes: readonly VolumeToSave[] }
  | { readonly Kind: "fill"; readonly Volumes: readonly VolumeTransfer[]; readonly ReadsBack: boolean };

/** The leader repeats this request until the work is done. The first one starts it. */
export interface BackupWork {
  /** A node does one work for each slot: the one with the highest index, so a former leader cannot disturb it. */
  readonly Slot: string;
  /** Of the volumes. */
  readonly Namespace?: string;
  readonly Index: number;
  readonly Repository: NodeRepository;
  readonly Task: BackupTask;
}

export interface BackupWorkResult {
  /** By the volume's ID. */
  readonly Copies: Record<string, VolumeCopy>;
  readonly Errors: string[];
}

export interface BackupWorkReport {
  readonly Progress: string;
  readonly Result: BackupWorkResult | null;
}

/** Brings a node's volume into the state `activating`, `retired` or `discarded` of its row. */
export interface VolumeHandover {
  readonly ID: string;
  readonly Name: string;
  readonly State: string;
}

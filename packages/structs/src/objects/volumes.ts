import type { Static } from "@sinclair/typebox";

import { ConstraintSchema } from "./constraint.js";
import { bool, int, list, map, nanos, omit, str, struct, uint, word } from "../schema/builders.js";

export const BACKUP_METHODS = ["auto", "postgres", "pause", "live", "off"] as const;

export const BACKUP_PAUSE_MS_MAX = 600_000;
export const BACKUP_PAUSE_MS_DEFAULT = 10_000;

/** How a volume is backed up. */
export const VolumeBackupSchema = struct("VolumeBackup", { Method: word(BACKUP_METHODS), MaxPauseMs: int() });
export type VolumeBackup = Static<typeof VolumeBackupSchema>;

/**
 * A volume on one node that was created or registered through the API. Tasks mount it by name. Times are in
 * nanoseconds.
 */
export const DynamicHostVolumeSchema = struct("HostVolume", {
  Namespace: str(),
  ID: str(),
  Name: str(),
  PluginID: str(),
  NodePool: str(),
  NodeID: str(),
  Constraints: list(ConstraintSchema),
  RequestedCapacityMinBytes: int(),
  RequestedCapacityMaxBytes: int(),
  RequestedCapabilities: list(struct("HostVolumeCapability", { AttachmentMode: str(), AccessMode: str() })),
  CapacityBytes: int(),
  Parameters: map(str()),
  HostPath: str(),
  State: str(),
  BackupMethod: omit(str()),
  BackupMaxPauseMs: omit(int()),
  /** The volumes that restores and moves have replaced by this one, oldest first, and the nodes that had them. */
  FormerIDs: omit(list(str())),
  FormerNodeIDs: omit(list(str())),
  CreateIndex: uint(),
  CreateTime: nanos(),
  ModifyIndex: uint(),
  ModifyTime: nanos(),
});
export interface DynamicHostVolume extends Static<typeof DynamicHostVolumeSchema> {}

/** Allocations are placed only on a volume that is `pending` or `ready`. */
export const HostVolumeState = {
  pending: "pending",
  ready: "ready",
  deleting: "deleting",
  /** A restore or a move is stopping its users. */
  locked: "locked",
  /** A restore or a move has replaced it. Its files stay. */
  retired: "retired",
  /** It is being filled from a backup. */
  incoming: "incoming",
  /** It has replaced another volume, and its node is yet to offer it. */
  activating: "activating",
  /** It was `incoming`, and its node is yet to delete it. */
  discarded: "discarded",
  /** It was `ready`, and its node is no longer in the cluster. The API derives this state, and no row has it. */
  unavailable: "unavailable",
} as const;

/** Binds one allocation index of a group to the node that has its sticky volume. It outlives the allocation. */
export const VolumeClaimSchema = struct("TaskGroupHostVolumeClaim", {
  ID: str(),
  Namespace: str(),
  JobID: str(),
  TaskGroupName: str(),
  /** The number in the allocation's name. */
  AllocIndex: int(),
  /** The newest allocation that was placed on the volume. */
  AllocID: str(),
  NodeID: str(),
  /** Empty for a volume from the node's configuration. */
  VolumeID: str(),
  VolumeName: str(),
  /** An operator deleted the claim. The row remains so that the allocation `AllocID` does not claim it again. */
  Released: omit(bool()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export interface VolumeClaim extends Static<typeof VolumeClaimSchema> {}

/** Body of PUT /v1/volume/host/create and /v1/volume/host/register. */
export const HostVolumeRequestSchema = struct("HostVolumeRequest", {
  Volume: DynamicHostVolumeSchema,
  /** Refuse the request, instead of warning, if a node has a volume of this name that the servers do not list. */
  RefuseIfUnlisted: omit(bool()),
});

/** A server's request to a node agent to create, register or delete a volume. The response is a `HostVolumeReport`. */
export interface HostVolumeOperation {
  readonly ID: string;
  readonly Name: string;
  readonly PluginID: string;
  readonly Parameters: Readonly<Record<string, string>> | null;
  /** The path of a volume that already exists. */
  readonly HostPath: string;
}
export interface HostVolumeReport {
  readonly HostPath: string;
  readonly CapacityBytes: number;
}

import type { Static } from "@sinclair/typebox";

import { bool, int, list, map, nanos, omit, ptr, secret, str, struct, uint } from "../../schema/builders.js";
import { redacted } from "../../schema/redacted.js";
import { CSITopologyRequestSchema, CSITopologySchema } from "./plugin.js";

/** The log version from which servers know CSI volumes and plugins. */
export const CSI_LOG_VERSION = 5;
/** The log version from which servers can read encrypted volumes. */
export const CSI_ENCRYPTION_LOG_VERSION = 6;

export const CSIMountOptionsSchema = struct("CSIMountOptions", { FSType: str(), MountFlags: secret(list(str())) });
export interface CSIMountOptions extends Static<typeof CSIMountOptionsSchema> {}

export const CSICapabilitySchema = struct("CSIVolumeCapability", { AccessMode: str(), AttachmentMode: str() });
export interface CSICapability extends Static<typeof CSICapabilitySchema> {}

/** A volume of a storage system. `Secrets` and `MountFlags` are stored but never returned. Capacities are in bytes. */
export const CSIVolumeSchema = struct("CSIVolume", {
  ID: str(),
  Name: str(),
  Namespace: str(),
  PluginID: str(),
  /** The volume's ID in the storage system. */
  ExternalID: str(),
  Capacity: int(),
  RequestedCapacityMin: int(),
  RequestedCapacityMax: int(),
  RequestedCapabilities: list(CSICapabilitySchema),
  RequestedTopologies: ptr(CSITopologyRequestSchema),
  /** From where the volume can be reached; empty for everywhere. */
  Topologies: list(CSITopologySchema),
  MountOptions: ptr(CSIMountOptionsSchema),
  Secrets: secret(map(str())),
  Parameters: map(str()),
  Context: map(str()),
  SnapshotID: str(),
  CloneID: str(),
  /** The modes of the first of the current claims, and how many of them read and write. */
  AccessMode: str(),
  AttachmentMode: str(),
  CurrentReaders: int(),
  CurrentWriters: int(),
  /** The plugin has been or will be asked to delete the volume, so no allocation can claim it. */
  Deleting: omit(bool()),
  /** The controller has expanded the volume, but its file system may be smaller. Each writer's mount expands it. */
  NodeExpansionPending: omit(bool()),
  CreateIndex: uint(),
  CreateTime: nanos(),
  ModifyIndex: uint(),
  ModifyTime: nanos(),
});
export interface CSIVolume extends Static<typeof CSIVolumeSchema> {
  /** The ciphertext of `Secrets` and `MountOptions`, whose secret values are then placeholders. Only stored. */
  Encrypted?: { KeyID: string; Data: string };
  /** The keys of `Context` that `CreateVolume` returned. Only stored, and missing in the rows of earlier releases. */
  PluginContextKeys?: string[];
}

export const hasVolumeSecrets = ({ Secrets, MountOptions }: CSIVolume): boolean =>
  Object.keys(Secrets ?? {}).length > 0 || (MountOptions?.MountFlags ?? []).length > 0;

export const CSI_REDACTED = "[REDACTED]";

/** The volume without its secrets and mount flags. As in Nomad, their names and number are hidden too. */
export function redactedVolume({ Encrypted: _, PluginContextKeys: __, ...volume }: CSIVolume): CSIVolume {
  const shown = redacted(CSIVolumeSchema, volume, CSI_REDACTED);
  const { FSType = "", MountFlags } = shown.MountOptions ?? {};
  return { ...shown, Secrets: null, MountOptions: { FSType, MountFlags: MountFlags?.length ? [CSI_REDACTED] : null } };
}

/**
 * How far a claim has come. Only in `attached` can the node have the volume mounted, so a claim leaves that step only
 * when the node agent or an operator says that it has not.
 */
export const CSIClaimStep = {
  /** The allocation is placed. No plugin has been called. */
  reserved: "reserved",
  /** The node agent has asked for the volume, and the leader has the controller publish it. */
  attaching: "attaching",
  attached: "attached",
  /** The controller has refused. The claim stays until the node agent has learned why. */
  failed: "failed",
  /** The leader has the controller unpublish the volume, and then deletes the claim. */
  detaching: "detaching",
} as const;

/** One allocation's claim on a volume. It has all that its release needs, and outlives the allocation and the node. */
export const CSIClaimSchema = struct("CSIVolumeClaim", {
  Namespace: str(),
  VolumeID: str(),
  PluginID: str(),
  ExternalID: str(),
  AllocID: str(),
  AllocName: str(),
  JobID: str(),
  NodeID: str(),
  /** The node's name in the storage system. Empty if the volume needs no controller to be attached. */
  ExternalNodeID: str(),
  AccessMode: str(),
  AttachmentMode: str(),
  ReadOnly: bool(),
  Step: str(),
  /** Why the step has not succeeded yet. */
  Message: str(),
  PublishContext: omit(secret(map(str()))),
  /**
   * The index of the last restore or recovery, if the node agent or an operator has declared since then that nothing
   * else on the node uses the volume. The leader need not check that before it detaches the volume.
   */
  UnusedSinceRestore: omit(uint()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export interface CSIClaim extends Static<typeof CSIClaimSchema> {}

/** The namespaces that own a snapshot. Everything else about a snapshot is known only to its storage system. */
export interface CSISnapshotRecord {
  PluginID: string;
  /** The snapshot's ID in the storage system. */
  ExternalID: string;
  ExternalSourceVolumeID: string;
  Namespaces: string[];
}

// What servers and node agents exchange about an allocation's use of a CSI volume.
import { bool, any, ptr, str, struct } from "../../schema/builders.js";
import type { CSICapacityRangeMessage, CSIVolumeCapabilityMessage } from "./calls.js";

/** One allocation's use of one volume. It determines the staging and target paths, and has no secrets. */
export interface CSIVolumeUse {
  readonly AllocID: string;
  readonly Namespace: string;
  /** With the allocation's index, if the job has `per_alloc`. */
  readonly VolumeID: string;
  readonly PluginID: string;
  /** The volume's ID in the storage system. */
  readonly ExternalID: string;
  readonly AccessMode: string;
  readonly AttachmentMode: string;
  readonly ReadOnly: boolean;
}

/** The arguments of NodeStageVolume and NodePublishVolume. Secrets and mount flags must not be stored or logged. */
export interface CSIMount extends CSIVolumeUse {
  /** With the job's mount options, or else the volume's. */
  readonly Capability: CSIVolumeCapabilityMessage;
  readonly PublishContext: Readonly<Record<string, string>>;
  readonly Context: Readonly<Record<string, string>>;
  readonly Secrets: Readonly<Record<string, string>>;
  /** Set if the volume was expanded while it was not mounted, so that its file system must still grow. */
  readonly Expansion?: CSICapacityRangeMessage;
}

/** A server's request for NodeExpandVolume. */
export interface CSINodeExpansion extends CSIVolumeUse {
  readonly Capability: CSIVolumeCapabilityMessage;
  readonly CapacityRange: CSICapacityRangeMessage;
  readonly Secrets: Readonly<Record<string, string>>;
}

/** Body of PUT /v1/node/:id/csi/claim and /v1/node/:id/csi/release. The volume is in the allocation's namespace. */
export const CSIClaimRequestSchema = struct("CSIClaimRequest", {
  AllocID: str(),
  VolumeID: str(),
  /** In a release: what the node had mounted, for servers whose restored state has no record of it. */
  Mounted: ptr(struct("CSIMountedVolume", { Namespace: str(), PluginID: str(), ExternalID: str() })),
  /** In a release: the node has no record of the allocation, so it starts that again if the servers still want it. */
  IsOrphan: bool(),
  /** In a release: no other allocation on the node has the volume. Older agents do not send it. */
  IsUnused: bool(),
});

/** A node agent's response when it has unmounted an allocation's volume for a server. */
export interface CSINodeRelease {
  /** The other allocations on the node that have the volume. Older agents do not send them. */
  readonly Users?: readonly string[];
}

/** After `waiting` the node agent repeats the request. After `failed` the allocation fails with the message. */
export type CSIClaimResponse =
  | { readonly Status: "ready"; readonly Mount: CSIMount }
  | { readonly Status: "waiting" | "failed"; readonly Message: string };

export const CSIClaimResponseSchema = any<CSIClaimResponse>();

import {
  type Allocation,
  canShare,
  type CSIClaim,
  CSIClaimStep,
  csiUses,
  type CSIVolume,
  isUnreachableNode,
  type VolumeRequest,
} from "@steppe/structs";
import { csiClaimKey, csiVolumeKey, storageKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/** The claim of an allocation that has just been placed. */
export function newCSIClaim(alloc: Allocation, volume: CSIVolume, request: VolumeRequest): CSIClaim {
  return {
    Namespace: volume.Namespace,
    VolumeID: volume.ID,
    PluginID: volume.PluginID,
    ExternalID: volume.ExternalID,
    AllocID: alloc.ID,
    AllocName: alloc.Name,
    JobID: alloc.JobID,
    NodeID: alloc.NodeID,
    ExternalNodeID: "",
    AccessMode: request.AccessMode,
    AttachmentMode: request.AttachmentMode,
    ReadOnly: request.ReadOnly,
    Step: CSIClaimStep.reserved,
    Message: "",
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/**
 * Reserves the CSI volumes of a new allocation. It needs no flag in the plan's payload: a region with older servers has
 * no CSI volumes, so nothing is written there.
 */
export function reserveCSIVolumes(txn: Txn, alloc: Allocation): void {
  for (const { name, request } of csiUses(alloc)) {
    const volume = txn.get("csiVolumes", csiVolumeKey(alloc.Namespace, name));
    if (volume && !volume.Deleting) txn.put("csiClaims", newCSIClaim(alloc, volume, request));
  }
}

/** Whether a plugin may have been called for the claim, and the call has not been undone. */
export const isActiveClaim = ({ Step }: CSIClaim): boolean => Step !== CSIClaimStep.reserved;

/** A claim that has to be released before this one can be attached. */
export function blockingClaim(read: Pick<Txn, "byIndex">, claim: CSIClaim): CSIClaim | undefined {
  const own = csiClaimKey(claim);
  return read
    .byIndex("csiClaims", "byStorage", storageKey(claim))
    .find((other) => isActiveClaim(other) && !canShare(claim, other) && csiClaimKey(other) !== own);
}

/** Counts a claim in its volume when it becomes active (1), or is deleted after that (-1). */
export function countClaim(txn: Txn, claim: CSIClaim, change: 1 | -1): void {
  const volume = txn.get("csiVolumes", csiVolumeKey(claim.Namespace, claim.VolumeID));
  if (!volume) return;
  const CurrentReaders = volume.CurrentReaders + (claim.ReadOnly ? change : 0);
  const CurrentWriters = volume.CurrentWriters + (claim.ReadOnly ? 0 : change);
  // The first claim sets the modes of the volume, and the last one clears them.
  const modes = volume.AccessMode === "" ? claim : volume;
  const isInUse = CurrentReaders + CurrentWriters > 0;
  const AccessMode = isInUse ? modes.AccessMode : "";
  const AttachmentMode = isInUse ? modes.AttachmentMode : "";
  txn.put("csiVolumes", { ...volume, CurrentReaders, CurrentWriters, AccessMode, AttachmentMode });
}

export function deleteCSIClaim(txn: Txn, claim: CSIClaim): void {
  txn.delete("csiClaims", csiClaimKey(claim));
  if (isActiveClaim(claim)) countClaim(txn, claim, -1);
}

/**
 * Describes the holder of a claim for an error message, with the reason if its release is stuck. `namespace` is that of
 * the reader, who must not learn the names of other namespaces' jobs.
 */
export function describeHolder(
  read: Pick<Txn, "get">,
  claim: CSIClaim,
  namespace: string,
  { namesNode = true } = {},
): string {
  if (claim.Namespace !== namespace) return "a job of another namespace";
  const node = read.get("nodes", claim.NodeID);
  const holder = namesNode ? `${claim.AllocName} on node ${node?.Name ?? claim.NodeID}` : claim.AllocName;
  const isLost = !node || isUnreachableNode(node);
  if (claim.Step === CSIClaimStep.attached && isLost)
    return (
      `${holder}, whose node is ${node?.Status ?? "gone"}. ` +
      `If that node is off for certain: steppe volume detach '${claim.VolumeID}' ${claim.NodeID}`
    );
  return claim.Message === "" ? holder : `${holder}, which is not released yet: ${claim.Message}`;
}

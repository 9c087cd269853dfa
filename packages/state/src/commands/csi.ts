import {
  AllocClientStatus,
  AllocDesiredStatus,
  clientTerminal,
  CSI_ENCRYPTION_LOG_VERSION,
  CSI_LOG_VERSION,
  type CSIClaim,
  CSIClaimStep,
  type CSISnapshotRecord,
  csiUses,
  type CSIVolume,
  type Evaluation,
  LOST_SINCE,
  terminalStatus,
} from "@steppe/structs";

import { errors } from "../errors.js";
import { blockingClaim, countClaim, deleteCSIClaim, isActiveClaim, newCSIClaim } from "../rules/csi/claims.js";
import { csiClaimKey, csiVolumeKey, jobKey, storageKey } from "../schema/rows.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";
import { putEvaluations } from "./evaluations.js";

export interface VolumeName {
  namespace: string;
  id: string;
}

type Written = { index: number };

const UNUSED = { AccessMode: "", AttachmentMode: "", CurrentReaders: 0, CurrentWriters: 0 };

/** Writes a volume. The fields that count its claims are kept. */
export const csiVolumeUpsert = command<{ volume: CSIVolume }, Written>({
  since: CSI_LOG_VERSION,
  apply: (txn, { volume }) => {
    if (!txn.get("namespaces", volume.Namespace)) throw errors.variableNamespace({ name: volume.Namespace });
    const key = jobKey(volume.Namespace, volume.ID);
    const existing = txn.get("csiVolumes", key);
    if (existing && storageKey(existing) !== storageKey(volume)) throw errors.csiVolumeReplaced({ id: volume.ID });
    if (otherNamesOf(txn, volume).some(({ Deleting }) => Deleting)) throw errors.csiVolumeDeleting({ id: volume.ID });
    const { AccessMode, AttachmentMode, CurrentReaders, CurrentWriters } = existing ?? UNUSED;
    txn.put("csiVolumes", { ...volume, AccessMode, AttachmentMode, CurrentReaders, CurrentWriters });
    return { index: txn.index };
  },
});

/** Replaces volumes by their newly encrypted form. One that has changed since the leader read it is skipped. */
export const csiVolumesEncrypt = command<{ volumes: CSIVolume[] }, Written>({
  since: CSI_ENCRYPTION_LOG_VERSION,
  apply: (txn, { volumes }) => {
    for (const volume of volumes)
      if (txn.get("csiVolumes", csiVolumeKey(volume.Namespace, volume.ID))?.ModifyIndex === volume.ModifyIndex)
        txn.put("csiVolumes", volume);
    return { index: txn.index };
  },
});

/**
 * The step before the plugin is asked to delete a volume. It refuses a volume that is in use, and bars new claims in
 * the same entry, so that none can come between the check and the deletion.
 */
export const csiVolumeRetire = command<VolumeName, Written>({
  since: CSI_LOG_VERSION,
  apply: (txn, name) => {
    const volume = existingVolume(txn, name);
    if (otherNamesOf(txn, volume).length > 0) throw errors.csiVolumeRegisteredTwice({ id: volume.ID });
    dropClaims(txn, volume, false);
    txn.put("csiVolumes", { ...volume, Deleting: true });
    return { index: txn.index };
  },
});

/** Forgets a volume. With `force`, claims of finished allocations are dropped without being released. */
export const csiVolumeDeregister = command<VolumeName & { force: boolean }, Written>({
  since: CSI_LOG_VERSION,
  apply: (txn, { force, ...name }) => {
    dropClaims(txn, existingVolume(txn, name), force);
    txn.delete("csiVolumes", csiVolumeKey(name.namespace, name.id));
    return { index: txn.index };
  },
});

/**
 * Lets an allocation's claim proceed to `attaching`, unless a claim that it cannot share the volume with is active.
 * The scheduler avoids such conflicts, but this check is the one that keeps a second writer out.
 */
export const csiClaimAttach = command<{ allocID: string; volumeID: string; externalNodeID: string }, Written>({
  since: CSI_LOG_VERSION,
  apply: (txn, { allocID, volumeID, externalNodeID }) => {
    const alloc = txn.get("allocations", allocID);
    const request = alloc && csiUses(alloc).find(({ name }) => name === volumeID)?.request;
    const volume = alloc && txn.get("csiVolumes", csiVolumeKey(alloc.Namespace, volumeID));
    if (!alloc || !request || !volume || volume.Deleting || terminalStatus(alloc)) return { index: txn.index };
    const claim = newCSIClaim(alloc, volume, request);
    const stored = txn.get("csiClaims", csiClaimKey(claim));
    if (!(stored && isActiveClaim(stored)) && !blockingClaim(txn, claim)) {
      txn.put("csiClaims", { ...claim, Step: CSIClaimStep.attaching, ExternalNodeID: externalNodeID });
      countClaim(txn, claim, 1);
    }
    return { index: txn.index };
  },
});

export interface CSIClaimUpdatePayload {
  key: string;
  /** Nothing happens unless the claim is still in this step. */
  from: string;
  /** Null deletes the claim. */
  change: Partial<
    Pick<CSIClaim, "Step" | "Message" | "PublishContext" | "ExternalNodeID" | "UnusedSinceRestore">
  > | null;
}

/** Records the outcome of a step that the leader has carried out. */
export const csiClaimUpdate = command<CSIClaimUpdatePayload, Written>({
  since: CSI_LOG_VERSION,
  apply: (txn, { key, from, change }) => {
    const claim = txn.get("csiClaims", key);
    if (claim?.Step !== from) return { index: txn.index };
    if (change) txn.put("csiClaims", { ...claim, ...change });
    else deleteCSIClaim(txn, claim);
    return { index: txn.index };
  },
});

export interface CSIClaimReleasePayload {
  keys: string[];
  /** An operator has declared the node dead. Its allocations must not continue without their volume if it returns. */
  abandon?: { evaluations: Evaluation[]; nowNs: number };
  /** Stands for an attachment that has no active claim, because it was made after a snapshot that has been restored. */
  unrecorded?: CSIClaim;
}

/** Records that the node does not have these claims' volumes mounted. The leader then detaches them. */
export const csiClaimRelease = command<CSIClaimReleasePayload, Written>({
  since: CSI_LOG_VERSION,
  fieldsSince: { unrecorded: 6 },
  apply: (txn, { keys, abandon, unrecorded }) => {
    const stored = unrecorded && txn.get("csiClaims", csiClaimKey(unrecorded));
    if (unrecorded && !(stored && isActiveClaim(stored))) {
      txn.put("csiClaims", { ...unrecorded, Step: CSIClaimStep.detaching });
      countClaim(txn, unrecorded, 1);
    }
    for (const key of keys) {
      const claim = txn.get("csiClaims", key);
      if (!claim || claim.Step === CSIClaimStep.detaching) continue;
      if (isActiveClaim(claim)) txn.put("csiClaims", { ...claim, Step: CSIClaimStep.detaching, Message: "" });
      else deleteCSIClaim(txn, claim);
      if (abandon) markLost(txn, claim, abandon.nowNs);
    }
    if (abandon) putEvaluations(txn, abandon.evaluations);
    return { index: txn.index };
  },
});

/** Records the owners of snapshots. The first record stays, unless its ID now stands for a snapshot of another disk. */
export const csiSnapshotsRecord = command<{ snapshots: CSISnapshotRecord[] }, Written>({
  since: 6,
  apply: (txn, { snapshots }) => {
    for (const snapshot of snapshots)
      if (txn.get("csiSnapshots", storageKey(snapshot))?.ExternalSourceVolumeID !== snapshot.ExternalSourceVolumeID)
        txn.put("csiSnapshots", snapshot);
    return { index: txn.index };
  },
});

export const csiSnapshotForget = command<{ key: string }, Written>({
  since: 6,
  apply: (txn, { key }) => {
    txn.delete("csiSnapshots", key);
    return { index: txn.index };
  },
});

function markLost(txn: Txn, { AllocID, VolumeID }: CSIClaim, nowNs: number): void {
  const alloc = txn.get("allocations", AllocID);
  if (!alloc || clientTerminal(alloc)) return;
  txn.put("allocations", {
    ...alloc,
    DesiredStatus: AllocDesiredStatus.stop,
    DesiredDescription: `${LOST_SINCE} its volume ${VolumeID} was detached`,
    ClientStatus: AllocClientStatus.lost,
    AllocModifyIndex: txn.index,
    ModifyTime: nowNs,
  });
}

function existingVolume(txn: Txn, { namespace, id }: VolumeName): CSIVolume {
  const volume = txn.get("csiVolumes", csiVolumeKey(namespace, id));
  if (!volume) throw errors.csiVolumeNotFound({ id });
  return volume;
}

/** The other registrations of the same volume of the storage system. */
const otherNamesOf = (txn: Txn, volume: CSIVolume): CSIVolume[] =>
  txn
    .byIndex("csiVolumes", "byStorage", storageKey(volume))
    .filter(({ Namespace, ID }) => Namespace !== volume.Namespace || ID !== volume.ID);

/** Deletes the claims of a volume, or refuses if one of them still matters. */
function dropClaims(txn: Txn, { Namespace, ID: id }: CSIVolume, force: boolean): void {
  for (const claim of txn.list("csiClaims", { prefix: `${jobKey(Namespace, id)}\0` })) {
    const alloc = txn.get("allocations", claim.AllocID);
    const isFinished = !alloc || (isActiveClaim(claim) ? clientTerminal(alloc) : terminalStatus(alloc));
    if (!isFinished) throw errors.csiVolumeInUse({ id, reason: `by allocation ${claim.AllocID}: stop it first` });
    if (isActiveClaim(claim) && !force)
      throw errors.csiVolumeInUse({ id, reason: `node ${claim.NodeID} has not been detached yet: see volume status` });
    txn.delete("csiClaims", csiClaimKey(claim));
  }
}

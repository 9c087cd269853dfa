import { appendTo } from "@steppe/shared";
import { csiClaimKey, isActiveClaim, jobKey, type ReadView } from "@steppe/state";
import { type CSIClaim, CSIClaimStep, type CSIVolume } from "@steppe/structs";

export interface CSIRows {
  readonly volumes: readonly CSIVolume[];
  readonly claims: readonly CSIClaim[];
}

/**
 * The CSI volumes and claims after a restore. An active claim stands for an attachment in a storage system, which a
 * restore does not undo. So the live ones stay, with their volumes: each keeps a second writer out until its node has
 * unmounted the volume, and is then detached.
 *
 * `isOwn`: the snapshot is of this cluster, which has therefore released the snapshot's other claims. Otherwise nothing
 * is known about them, and they stay too.
 */
export function restoredCSIRows(live: Pick<ReadView, "get" | "scan">, saved: CSIRows, isOwn: boolean): CSIRows {
  const released = (claim: CSIClaim): CSIClaim => ({
    ...claim,
    Step: CSIClaimStep.reserved,
    ExternalNodeID: "",
    Message: "",
  });
  const claims = new Map(saved.claims.map((claim) => [csiClaimKey(claim), isOwn ? released(claim) : claim]));
  const volumes = new Map(saved.volumes.map((volume) => [jobKey(volume.Namespace, volume.ID), volume]));
  for (const claim of live.scan("csiClaims")) {
    if (!isActiveClaim(claim)) continue;
    claims.set(csiClaimKey(claim), claim);
    const key = jobKey(claim.Namespace, claim.VolumeID);
    const volume = live.get("csiVolumes", key);
    if (volume && volumes.get(key)?.ExternalID !== volume.ExternalID) volumes.set(key, volume);
  }
  const active = new Map<string, CSIClaim[]>();
  for (const claim of claims.values())
    if (isActiveClaim(claim)) appendTo(active, jobKey(claim.Namespace, claim.VolumeID), claim);
  return {
    claims: [...claims.values()],
    volumes: [...volumes].map(([key, volume]) => withClaimsCounted(volume, active.get(key) ?? [])),
  };
}

function withClaimsCounted(volume: CSIVolume, claims: readonly CSIClaim[]): CSIVolume {
  const { AccessMode = "", AttachmentMode = "" } = claims[0] ?? {};
  const CurrentReaders = claims.filter(({ ReadOnly }) => ReadOnly).length;
  return { ...volume, AccessMode, AttachmentMode, CurrentReaders, CurrentWriters: claims.length - CurrentReaders };
}

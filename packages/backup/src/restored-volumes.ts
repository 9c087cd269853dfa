// A restore of the state cannot take back what has happened to the volumes' data, or to the repository.
import { claimOnSuccessor, type ReadView, successorOf } from "@steppe/state";
import { type DynamicHostVolume, HostVolumeState } from "@steppe/structs";

export const volumeRowsOf = (view: Pick<ReadView, "scan">) => ({
  hostVolumes: [...view.scan("hostVolumes")],
  volumeClaims: [...view.scan("volumeClaims")],
  backupSets: [...view.scan("backupSets")],
  backupSettings: [...view.scan("backupSettings")],
});
type VolumeRows = ReturnType<typeof volumeRowsOf>;

const { locked, retired, incoming, activating, discarded, ready } = HostVolumeState;

/** The volume after its restore or move has ended before the switch. */
export function withoutOperation(volume: DynamicHostVolume): DynamicHostVolume {
  if (volume.State === incoming) return { ...volume, State: discarded };
  // The node reports the path when it activates the volume.
  return volume.State === locked ? { ...volume, State: volume.HostPath === "" ? activating : ready } : volume;
}

const isTransferred = ({ State, FormerIDs }: DynamicHostVolume): boolean =>
  FormerIDs !== undefined || [locked, retired, incoming, activating, discarded].some((each) => each === State);

/** The snapshot's operations do not go on. Those of the live state do, if the snapshot is this cluster's own. */
export function restoredVolumeRows(state: ReadView, saved: VolumeRows, isOwn: boolean): VolumeRows {
  const volumes = saved.hostVolumes.map(withoutOperation);
  if (!isOwn)
    return { ...saved, hostVolumes: volumes, backupSets: saved.backupSets.map((set) => ({ ...set, Operation: null })) };
  const live = volumeRowsOf(state);
  const rows = [...volumes.filter(({ ID }) => !successorOf(state, ID)), ...live.hostVolumes.filter(isTransferred)];
  const byId = new Map(rows.map((volume) => [volume.ID, volume]));
  return {
    ...live,
    hostVolumes: [...new Map([...byId.values()].map((volume) => [`${volume.NodeID}/${volume.Name}`, volume])).values()],
    volumeClaims: saved.volumeClaims.map((claim) => claimOnSuccessor(state, claim)),
  };
}

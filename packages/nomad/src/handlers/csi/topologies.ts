// Where a volume is to be created, and whether the plugin has created it there.
import { csiPlugins, type ReadView, storageKey } from "@steppe/state";
import { type CSITopology, type CSIVolume, isInTopology, segmentOf, topologiesText } from "@steppe/structs";

import { csiErrors } from "./errors.js";
import { volumesOn } from "./ownership.js";

/** The topologies of the volume that a snapshot was taken of, if both are known. */
export function snapshotTopologies(view: ReadView, PluginID: string, ExternalID: string): readonly CSITopology[] {
  const source = view.get("csiSnapshots", storageKey({ PluginID, ExternalID }))?.ExternalSourceVolumeID;
  return source === undefined ? [] : diskTopologies(view, PluginID, source);
}

const diskTopologies = (view: ReadView, PluginID: string, ExternalID: string): readonly CSITopology[] =>
  volumesOn(view, { PluginID, ExternalID })[0]?.Topologies ?? [];

/** Where a new volume has to be: as requested, or else where its source is. */
export function requiredTopologies(view: ReadView, volume: CSIVolume): readonly CSITopology[] {
  const { PluginID, SnapshotID, CloneID, RequestedTopologies } = volume;
  if (RequestedTopologies?.Required?.length) return RequestedTopologies.Required;
  if (SnapshotID !== "") return snapshotTopologies(view, PluginID, SnapshotID);
  return CloneID === "" ? [] : diskTopologies(view, PluginID, CloneID);
}

/**
 * Compares a created volume's topologies with the required ones, and returns warnings. Plugins respond with further
 * keys or with other names for the same zone, so only different values of one key prove a mismatch. @throws 409
 */
export function checkCreatedTopology(view: ReadView, volume: CSIVolume): string[] {
  const [required, actual] = [volume.RequestedTopologies?.Required ?? [], volume.Topologies ?? []];
  if (required.length === 0) return [];
  const plugin = csiPlugins(view).get(volume.PluginID);
  // A volume without topologies is accessible from every node.
  if (actual.length === 0)
    return Object.values(plugin?.Controllers ?? {}).some(({ RequiresTopologies }) => RequiresTopologies)
      ? []
      : [`topology_request has no effect on volume ${volume.ID}: CSI plugin "${volume.PluginID}" has no topologies`];
  const texts = { required: topologiesText(required), actual: topologiesText(actual) };
  if (required.every((wanted) => actual.every((given) => contradicts(wanted, given))))
    throw csiErrors.outsideTopology({ id: volume.ID, externalID: volume.ExternalID, ...texts });
  const reports = Object.values(plugin?.Nodes ?? {});
  const ofNodes = reports.map(({ NodeInfo }) => NodeInfo?.AccessibleTopology);
  if ([...actual, ...ofNodes].some((own) => isInTopology(own, required) && isInTopology(own, actual))) return [];
  return [`volume ${volume.ID} is in ${texts.actual}, which is not known to be in ${texts.required}: check the keys`];
}

const contradicts = (wanted: CSITopology, given: CSITopology): boolean =>
  Object.entries(wanted.Segments ?? {}).some(([key, value]) => (segmentOf(given, key) ?? value) !== value);

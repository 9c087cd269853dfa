// Rules for the use of CSI volumes, shared by the state machine, the scheduler, the leader and the API.
import type { CSIVolumeCapabilityMessage } from "../api/csi/calls.js";
import type { Allocation } from "../objects/allocations/allocation.js";
import type { CSIInfo, CSITopology } from "../objects/csi/plugin.js";
import type { CSICapability, CSIClaim, CSIMountOptions, CSIVolume } from "../objects/csi/volume.js";
import { findGroup } from "../objects/jobs/find-group.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import { nameIndex } from "../objects/names.js";
import type { Node } from "../objects/nodes/node.js";
import { volumeName, type VolumeUse } from "./volumes.js";

export const CSIAccessMode = {
  singleNodeReader: "single-node-reader-only",
  singleNodeWriter: "single-node-writer",
  singleNodeSingleWriter: "single-node-single-writer",
  singleNodeMultiWriter: "single-node-multi-writer",
  multiNodeReader: "multi-node-reader-only",
  multiNodeSingleWriter: "multi-node-single-writer",
  multiNodeMultiWriter: "multi-node-multi-writer",
} as const;

export const CSI_ACCESS_MODES: readonly string[] = Object.values(CSIAccessMode);
export const BLOCK_DEVICE = "block-device";
export const CSI_ATTACHMENT_MODES: readonly string[] = ["file-system", BLOCK_DEVICE];

const NO_USES: readonly VolumeUse[] = [];

/** The CSI volumes of the group's allocation with that index. `name` is the volume's ID. */
export function groupCSIUses(group: TaskGroup | undefined, index: number): readonly VolumeUse[] {
  if (!group?.Volumes) return NO_USES;
  return Object.values(group.Volumes)
    .filter(({ Type }) => Type === "csi")
    .map((request) => ({ name: volumeName(request, index), request }));
}

export function csiUses(alloc: Pick<Allocation, "Job" | "TaskGroup" | "Name">): readonly VolumeUse[] {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  return group?.Volumes ? groupCSIUses(group, nameIndex(alloc)) : NO_USES;
}

export const nodePluginOf = ({ CSINodePlugins: plugins }: Node, id: string): CSIInfo | undefined =>
  Object.hasOwn(plugins, id) ? plugins[id] : undefined;

export const controllerPluginOf = ({ CSIControllerPlugins: plugins }: Node, id: string): CSIInfo | undefined =>
  Object.hasOwn(plugins, id) ? plugins[id] : undefined;

/** The value of a topology's key. The specification makes keys case-insensitive. */
export const segmentOf = (topology: CSITopology | null | undefined, key: string): string | undefined =>
  Object.entries(topology?.Segments ?? {}).find(([own]) => own === key || own.toLowerCase() === key.toLowerCase())?.[1];

/** Whether `own` has every segment of one of the topologies. An empty list stands for everywhere. */
export const isInTopology = (own: CSITopology | null | undefined, topologies: readonly CSITopology[] | null): boolean =>
  !topologies?.length ||
  topologies.some(({ Segments }) =>
    Object.entries(Segments ?? {}).every(([key, value]) => segmentOf(own, key) === value),
  );

export const topologiesText = (topologies: readonly CSITopology[]): string =>
  topologies
    .map(({ Segments }) =>
      Object.entries(Segments ?? {})
        .map(([key, value]) => `${key}=${value}`)
        .join(","),
    )
    .join(" or ");

export type CSIAccess = Pick<CSIClaim, "AccessMode" | "AttachmentMode" | "ReadOnly" | "NodeID">;

/** Whether two allocations can have one volume at the same time. The access mode of each must allow the other. */
export const canShare = (a: CSIAccess, b: CSIAccess): boolean =>
  a.AttachmentMode === b.AttachmentMode && allowsOther(a, b) && allowsOther(b, a);

/** Whether a node can have several writers of the volume. */
export const isMultiWriter = ({ AccessMode }: Pick<CSIClaim, "AccessMode">): boolean =>
  AccessMode === CSIAccessMode.singleNodeMultiWriter || AccessMode === CSIAccessMode.multiNodeMultiWriter;

function allowsOther(own: CSIAccess, other: CSIAccess): boolean {
  switch (own.AccessMode) {
    case CSIAccessMode.multiNodeMultiWriter:
    case CSIAccessMode.multiNodeReader:
      return true;
    case CSIAccessMode.multiNodeSingleWriter:
      return own.ReadOnly || other.ReadOnly;
    case CSIAccessMode.singleNodeMultiWriter:
      return own.NodeID === other.NodeID;
    default:
      return false;
  }
}

export const hasCapability = ({ RequestedCapabilities }: CSIVolume, wanted: CSICapability): boolean =>
  (RequestedCapabilities ?? []).some(
    ({ AccessMode, AttachmentMode }) => AccessMode === wanted.AccessMode && AttachmentMode === wanted.AttachmentMode,
  );

/** A capability as csi.proto has it. Each field that `override` sets replaces that of `options`. */
export function capabilityMessage(
  { AccessMode, AttachmentMode }: CSICapability,
  options: CSIMountOptions | null,
  override?: CSIMountOptions | null,
): CSIVolumeCapabilityMessage {
  const access_mode = { mode: AccessMode.toUpperCase().replaceAll("-", "_") };
  if (AttachmentMode === BLOCK_DEVICE) return { block: {}, access_mode };
  const fs_type = override?.FSType || (options?.FSType ?? "");
  const mount_flags = override?.MountFlags?.length ? override.MountFlags : (options?.MountFlags ?? []);
  return { mount: { fs_type, mount_flags }, access_mode };
}

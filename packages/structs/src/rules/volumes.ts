// Rules for concurrent access to host volumes, shared by the scheduler, the plan applier, the API and the node agent.
import type { Allocation } from "../objects/allocations/allocation.js";
import { findGroup } from "../objects/jobs/find-group.js";
import type { TaskGroup, VolumeRequest } from "../objects/jobs/task-group.js";
import { nameIndex } from "../objects/names.js";
import type { HostVolume, Node } from "../objects/nodes/node.js";
import { JobType } from "../objects/status.js";
import type { DynamicHostVolume } from "../objects/volumes.js";

export const AccessMode = {
  readerOnly: "single-node-reader-only",
  writer: "single-node-writer",
  singleWriter: "single-node-single-writer",
  multiWriter: "single-node-multi-writer",
} as const;

export const ACCESS_MODES: readonly string[] = Object.values(AccessMode);

/** A host volume that an allocation requests, with its name on the node. */
export interface VolumeUse {
  readonly name: string;
  readonly request: VolumeRequest;
}

type Placed = Pick<Allocation, "Job" | "TaskGroup" | "Name">;

const NO_USES: readonly VolumeUse[] = [];

/** The volume's name on the node, for the allocation with that index. */
export function volumeName({ Source, PerAlloc }: VolumeRequest, index: number): string {
  return PerAlloc ? `${Source}[${Math.max(index, 0)}]` : Source;
}

export function nodeVolume({ HostVolumes }: Pick<Node, "HostVolumes">, name: string): HostVolume | undefined {
  return HostVolumes && Object.hasOwn(HostVolumes, name) ? HostVolumes[name] : undefined;
}

/** The host volumes of the group's allocation with that index. */
export function groupVolumeUses(group: TaskGroup | undefined, index: number): readonly VolumeUse[] {
  if (!group?.Volumes) return NO_USES;
  return Object.values(group.Volumes)
    .filter(({ Type }) => Type === "host")
    .map((request) => ({ name: volumeName(request, index), request }));
}

/** Whether the allocation is a copy of a service with a host or CSI volume. */
export const isServiceWithVolume = ({ Job, TaskGroup }: Placed): boolean =>
  Job.Type === JobType.service && Object.keys(findGroup(Job, TaskGroup)?.Volumes ?? {}).length > 0;

export function volumeUses(alloc: Placed): readonly VolumeUse[] {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  return group?.Volumes ? groupVolumeUses(group, nameIndex(alloc)) : NO_USES;
}

/**
 * Whether the volume's capabilities admit the request. A volume without capabilities admits every mode. A request
 * without a mode can read any volume, and can write to one that allows several writers.
 */
export function admitsRequest(
  { RequestedCapabilities: capabilities }: Pick<DynamicHostVolume, "RequestedCapabilities">,
  { AccessMode: mode, AttachmentMode: attachment, ReadOnly: readOnly }: VolumeRequest,
): boolean {
  if (!capabilities?.length) return true;
  return capabilities.some((offered) => {
    if (attachment !== "" && offered.AttachmentMode !== "" && attachment !== offered.AttachmentMode) return false;
    if (!readOnly && offered.AccessMode === AccessMode.readerOnly) return false;
    return mode === "" ? readOnly || offered.AccessMode !== AccessMode.singleWriter : mode === offered.AccessMode;
  });
}

/** Whether the request needs exclusive write access. */
export const writesAlone = ({ AccessMode: mode, ReadOnly }: VolumeRequest): boolean =>
  !ReadOnly && mode === AccessMode.singleWriter;

/**
 * Returns the name of a volume on which two allocations of a node conflict: both write, and one of them is a single
 * writer. As in Nomad, volumes from the node's configuration have no access modes.
 */
export function contendedVolume(
  node: Pick<Node, "HostVolumes">,
  ours: readonly VolumeUse[],
  theirs: readonly VolumeUse[],
): string | undefined {
  const excludes = (a: VolumeRequest, b: VolumeRequest): boolean =>
    !a.ReadOnly && !b.ReadOnly && (writesAlone(a) || writesAlone(b));
  return ours.find(
    ({ name, request }) =>
      theirs.some((other) => other.name === name && excludes(request, other.request)) &&
      Boolean(nodeVolume(node, name)?.ID),
  )?.name;
}

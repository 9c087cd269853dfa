// The rules for changing and deleting dynamic host volumes. docs/running-jobs/volumes.md states them for users.
import { allocationsOfVolume, backupSetsIn } from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import { jobKeyOf, type ReadView, successorOf } from "@steppe/state";
import {
  ACCESS_MODES,
  admitsRequest,
  type Allocation,
  awaitsReschedule,
  clientTerminal,
  type DynamicHostVolume,
  HostVolumeState,
  isReservedName,
  JobStatus,
  type Node,
  nodeVolume,
  volumeUses,
} from "@steppe/structs";

import { errors } from "../../errors.js";

export type VolumeVerb = "create" | "register";

const NAME = /^[^\p{Cc}/]{1,128}$/u;

/** The non-terminal allocations that mount the volume. */
export const usersOf = (view: ReadView, volume: DynamicHostVolume): Allocation[] =>
  allocationsOfVolume(view, volume).filter((alloc) => !clientTerminal(alloc));

/** @throws 409 if a restore or a move has the volume */
function checkNoTransfer(view: ReadView, { ID, Namespace, Name: name }: DynamicHostVolume): void {
  for (const { Operation } of backupSetsIn(view, Namespace))
    if (Operation?.Transfers.some(({ SourceID, TargetID }) => TargetID !== "" && [SourceID, TargetID].includes(ID)))
      throw errors.volumeUnchangeable({ name, reason: `a ${Operation.Kind} is running` });
}

/** @throws 409 if the volume is in use or, unless `forced`, if its data is still needed */
export function checkDeletion(view: ReadView, volume: DynamicHostVolume, forced: boolean): void {
  checkNoTransfer(view, volume);
  const users = usersOf(view, volume);
  if (users.length > 0) throw errors.volumeInUse({ id: volume.ID, allocations: users.map(({ ID }) => ID).join(", ") });
  const reason = forced ? undefined : reasonToKeep(view, volume);
  if (reason !== undefined) throw errors.volumeWanted({ id: volume.ID, reason });
}

function reasonToKeep(view: ReadView, volume: DynamicHostVolume): string | undefined {
  const { ID, Name, Namespace, NodeID, PluginID, HostPath } = volume;
  const claim = view
    .byIndex("volumeClaims", "byNode", NodeID)
    .find((each) => !each.Released && each.Namespace === Namespace && each.VolumeName === Name);
  if (claim) return `job ${claim.JobID} has claim ${claim.ID} on it`;
  const interrupted = allocationsOfVolume(view, volume).find((alloc) => awaitsReplacement(view, alloc));
  if (interrupted) return `allocation ${interrupted.Name} has failed on it and is not replaced yet`;
  // Deleting a registered volume leaves its files, so volumes inside it are safe.
  if (PluginID === "" || HostPath === "") return undefined;
  const inner = Object.values(view.get("nodes", NodeID)?.HostVolumes ?? {}).find(
    (other) => other.ID !== ID && `${other.Path}/`.startsWith(`${HostPath}/`),
  );
  return inner && `volume ${inner.Name} is in its directory`;
}

function awaitsReplacement(view: ReadView, alloc: Allocation): boolean {
  if (!awaitsReschedule(alloc)) return false;
  const job = view.get("jobs", jobKeyOf(alloc));
  return job !== undefined && !job.Stop && job.Status !== JobStatus.dead;
}

/** @throws 400 */
export function checkVolume(volume: DynamicHostVolume, verb: VolumeVerb): void {
  const { Name, NodeID, HostPath } = volume;
  if (!NAME.test(Name) || isReservedName(Name))
    throw errors.volumeInvalid({ reason: `invalid name "${Name}": use 1 to 128 characters, and no slash` });
  if (verb === "create" && HostPath !== "") throw errors.volumeInvalid({ reason: "HostPath is for registering only" });
  if (verb === "register" && (NodeID === "" || HostPath === ""))
    throw errors.volumeInvalid({ reason: "registering needs NodeID and HostPath" });
  for (const { AccessMode: mode } of volume.RequestedCapabilities ?? []) {
    // A misspelt mode would otherwise admit any number of writers.
    if (mode !== "" && !ACCESS_MODES.includes(mode))
      throw errors.volumeInvalid({ reason: `invalid access mode: "${mode}": use one of ${ACCESS_MODES.join(", ")}` });
  }
}

/**
 * A node has one list of names, so the volumes of a Compose file end with `@NAMESPACE`. Nobody else may take those.
 * @throws 400
 */
export function checkNameOwner(view: ReadView, { identity }: ParsedRequest, { Name }: DynamicHostVolume): void {
  const [, owner] = /@([^@]+)$/.exec(Name) ?? [];
  if (owner === undefined || !view.get("namespaces", owner) || identity.allows("host-volume-create", owner)) return;
  const reason = `names that end with "@${owner}" belong to the namespace ${owner}: choose another name`;
  throw errors.volumeInvalid({ reason });
}

/** @throws 409 if the update would swap the volume's data, or withdraw a capability that an allocation uses */
export function checkUpdate(
  view: ReadView,
  existing: DynamicHostVolume,
  volume: DynamicHostVolume,
  verb: VolumeVerb,
): void {
  checkNoTransfer(view, existing);
  const { retired, activating, discarded } = HostVolumeState;
  if ([retired, activating, discarded].some((state) => state === existing.State) || successorOf(view, existing.ID))
    throw errors.volumeUnchangeable({ name: existing.Name, reason: `it is ${existing.State}` });
  if (verb === "create" && existing.PluginID === "")
    throw errors.volumeRegistered({ id: existing.ID, path: existing.HostPath });
  const excluded = usersOf(view, existing).filter((alloc) =>
    volumeUses(alloc).some(
      ({ name, request }) =>
        name === existing.Name && admitsRequest(existing, request) && !admitsRequest(volume, request),
    ),
  );
  if (excluded.length > 0)
    throw errors.volumeCapabilityInUse({ id: existing.ID, allocations: excluded.map(({ ID }) => ID).join(", ") });
}

/** Warnings for the fields of a request that have no effect. */
export function volumeWarnings(given: DynamicHostVolume, stored: DynamicHostVolume, verb: VolumeVerb): string[] {
  const warnings: string[] = [];
  const fixed = { Name: "name", NodeID: "node_id", HostPath: "host_path" } as const;
  for (const [field, key] of Object.entries(fixed) as [keyof typeof fixed, string][])
    if (given[field] !== "" && given[field] !== stored[field])
      warnings.push(`${key} of a volume cannot change: it stays "${stored[field]}"`);
  if (given.RequestedCapacityMinBytes > 0 || given.RequestedCapacityMaxBytes > 0)
    warnings.push("capacity_min and capacity_max have no effect: a volume shares the free space of its file system");
  if (given.RequestedCapabilities?.some(({ AttachmentMode }) => !["", "file-system"].includes(AttachmentMode)))
    warnings.push('an attachment_mode other than "file-system" has no effect: a volume is mounted as a directory');
  if (verb === "register" && Object.keys(given.Parameters ?? {}).length > 0)
    warnings.push("parameters have no effect on a registered volume: its directory stays as it is");
  return warnings;
}

/** A dynamic volume that only its node knows: it was created after a snapshot that was then restored. */
interface UnlistedVolume {
  readonly node: Node;
  readonly ID: string;
  readonly Name: string;
  readonly Path: string;
}

export function unlistedVolumes(view: ReadView, Name: string): UnlistedVolume[] {
  return [...view.scan("nodes")].flatMap((node) => {
    const { ID = "", Path = "" } = nodeVolume(node, Name) ?? {};
    return ID === "" || view.get("hostVolumes", ID) || successorOf(view, ID) ? [] : [{ node, ID, Name, Path }];
  });
}

export const describeUnlisted = ({ node, Name, Path }: UnlistedVolume): string =>
  `Node ${node.Name} has a volume "${Name}" that the servers do not list, as after a restore. To get its files back, run \`steppe volume register\` with node_id = "${node.ID}" and host_path = "${Path}"`;

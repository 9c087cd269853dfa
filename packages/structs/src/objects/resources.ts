import type { Static } from "@sinclair/typebox";
import { AffinitySchema, ConstraintSchema } from "./constraint.js";
import { AllocatedPortSchema, NetworkResourceSchema } from "./network.js";
import { bool, extension, int, list, map, ptr, str, struct, uint } from "../schema/builders.js";

export const RequestedDeviceSchema = struct("RequestedDevice", {
  Name: str(),
  Count: uint(1),
  Constraints: list(ConstraintSchema),
  Affinities: list(AffinitySchema),
});
export interface RequestedDevice extends Static<typeof RequestedDeviceSchema> {}

export const NUMASchema = struct("NUMAResource", { Affinity: str("none"), Devices: list(str()) });
export interface NUMA extends Static<typeof NUMASchema> {}

/** The start of the servers' error. The command line recognizes it, and then sets limits for a Compose file. */
export const UNLIMITED_MEMORY_REFUSAL = "memory_hard_limit = -1 is not allowed";

/** A container's `memory_hard_limit` in MB. 0 if it has none, -1 for no limit, and NaN if the node fills it in. */
export const hardMemoryLimitMB = ({ Config }: { readonly Config: Readonly<Record<string, unknown>> | null }): number =>
  Number(Config?.["memory_hard_limit"] ?? 0);

/** The resources that a task requests. CPU is in MHz. A `MemoryMaxMB` of 0 means unset. */
export const ResourcesSchema = struct("Resources", {
  CPU: int(),
  Cores: int(),
  MemoryMB: int(),
  MemoryMaxMB: int(),
  DiskMB: int(),
  IOPS: int(),
  Networks: list(NetworkResourceSchema),
  Devices: list(RequestedDeviceSchema),
  NUMA: ptr(NUMASchema),
  SecretsMB: int(),
  /** Resources that the operator has defined. */
  Custom: extension(list(struct("CustomResource", { Name: str(), Count: int(1) }))),
});
export interface Resources extends Static<typeof ResourcesSchema> {}

export const AllocatedDeviceSchema = struct("AllocatedDeviceResource", {
  Vendor: str(),
  Type: str(),
  Name: str(),
  DeviceIDs: list(str()),
});
export interface AllocatedDevice extends Static<typeof AllocatedDeviceSchema> {}

/** The resources assigned to one task of an allocation. */
export const AllocatedTaskResourcesSchema = struct("AllocatedTaskResources", {
  Cpu: struct("AllocatedCpuResources", { CpuShares: int(), ReservedCores: list(uint()) }),
  Memory: struct("AllocatedMemoryResources", { MemoryMB: int(), MemoryMaxMB: int() }),
  Networks: list(NetworkResourceSchema),
  Devices: list(AllocatedDeviceSchema),
  /** The task's instances of those custom resources that have IDs on its node, by name. */
  CustomIDs: extension(map(list(str()))),
});
export interface AllocatedTaskResources extends Static<typeof AllocatedTaskResourcesSchema> {}

/** The resources that all tasks of an allocation share: the group's network and its ephemeral disk. */
export const AllocatedSharedResourcesSchema = struct("AllocatedSharedResources", {
  Networks: list(NetworkResourceSchema),
  DiskMB: int(),
  Ports: list(AllocatedPortSchema),
  /** The custom resources of all tasks, by name. */
  Custom: extension(map(int())),
});
export interface AllocatedSharedResources extends Static<typeof AllocatedSharedResourcesSchema> {}

export const LifecycleSchema = struct("TaskLifecycleConfig", { Hook: str(), Sidecar: bool() });
export interface Lifecycle extends Static<typeof LifecycleSchema> {}

/** The resources assigned to an allocation on its node. */
export const AllocatedResourcesSchema = struct("AllocatedResources", {
  Tasks: map(AllocatedTaskResourcesSchema),
  TaskLifecycles: map(ptr(LifecycleSchema)),
  Shared: AllocatedSharedResourcesSchema,
});
export interface AllocatedResources extends Static<typeof AllocatedResourcesSchema> {}

import type { Static } from "@sinclair/typebox";
import {
  always,
  any,
  bool,
  duration,
  extension,
  int,
  list,
  map,
  ptr,
  secret,
  str,
  struct,
  time,
  uint,
} from "../../schema/builders.js";
import { CSIInfoSchema } from "../csi/plugin.js";
import { NetworkResourceSchema } from "../network.js";

export const DriverInfoSchema = struct("DriverInfo", {
  Attributes: always(map(str()), {}),
  Detected: bool(),
  Healthy: bool(),
  HealthDescription: str(),
  UpdateTime: time(),
});
export interface DriverInfo extends Static<typeof DriverInfoSchema> {}

/** `Timestamp` is in RFC 3339. */
export const NodeEventSchema = struct("NodeEvent", {
  Message: str(),
  Subsystem: str(),
  Details: map(str()),
  Timestamp: time(),
  CreateIndex: uint(),
});
export interface NodeEvent extends Static<typeof NodeEventSchema> {}

const NodeNetworkAddressSchema = struct("NodeNetworkAddress", {
  Family: str(),
  Alias: str(),
  Address: str(),
  ReservedPorts: str(),
  Gateway: str(),
});

export const NodeNetworkSchema = struct("NodeNetworkResource", {
  Mode: str(),
  Device: str(),
  MacAddress: str(),
  Speed: int(),
  Addresses: list(NodeNetworkAddressSchema),
});
export interface NodeNetwork extends Static<typeof NodeNetworkSchema> {}

export const NodeDeviceSchema = struct("NodeDeviceResource", {
  Vendor: str(),
  Type: str(),
  Name: str(),
  Instances: list(
    struct("NodeDevice", {
      ID: str(),
      Healthy: bool(),
      HealthDescription: str(),
      Locality: ptr(struct("NodeDeviceLocality", { PciBusID: str() })),
    }),
  ),
  Attributes: map(any()),
});
export interface NodeDevice extends Static<typeof NodeDeviceSchema> {}

/** Processors of a node, core by core; speeds in MHz. */
export const TopologySchema = struct("Topology", {
  Cores: list(
    struct("Core", {
      BaseSpeed: int(),
      Disable: bool(),
      Grade: bool(),
      GuessSpeed: int(),
      ID: int(),
      MaxSpeed: int(),
      NodeID: int(),
      SocketID: int(),
    }),
  ),
  Distances: any(),
  Nodes: list(int()),
  OverrideTotalCompute: int(),
  OverrideWitholdCompute: int(),
});

/** A node's total resources. CPU is in MHz. */
export const NodeResourcesSchema = struct("NodeResources", {
  Cpu: struct("NodeCpuResources", { CpuShares: int(), TotalCpuCores: int(), ReservableCpuCores: list(uint()) }),
  Processors: struct("NodeProcessorResources", { Topology: ptr(TopologySchema) }),
  Memory: struct("NodeMemoryResources", { MemoryMB: int() }),
  Disk: struct("NodeDiskResources", { DiskMB: int() }),
  Devices: list(NodeDeviceSchema),
  NodeNetworks: list(NodeNetworkSchema),
  Networks: list(NetworkResourceSchema),
  MinDynamicPort: int(20000),
  MaxDynamicPort: int(32000),
  /** The resources that the operator has defined, by name. */
  Custom: extension(map(int())),
  /** The IDs of the instances of those that have some. */
  CustomIDs: extension(map(list(str()))),
});
export interface NodeResources extends Static<typeof NodeResourcesSchema> {}

/** The resources that the operator excludes from scheduling. `ReservedHostPorts` is a list like `22,80-90`. */
export const NodeReservedResourcesSchema = struct("NodeReservedResources", {
  Cpu: struct("NodeReservedCpuResources", { CpuShares: int(), ReservedCpuCores: list(uint()) }),
  Memory: struct("NodeReservedMemoryResources", { MemoryMB: int() }),
  Disk: struct("NodeReservedDiskResources", { DiskMB: int() }),
  Networks: struct("NodeReservedNetworkResources", { ReservedHostPorts: str() }),
});
export interface NodeReservedResources extends Static<typeof NodeReservedResourcesSchema> {}

/** `Deadline` is in nanoseconds: 0 means no deadline, and a negative value forces the drain. Times are RFC 3339. */
export const DrainStrategySchema = struct("DrainStrategy", {
  Deadline: duration(),
  IgnoreSystemJobs: bool(),
  ForceDeadline: time(),
  StartedAt: time(),
});
export interface DrainStrategy extends Static<typeof DrainStrategySchema> {}

/** The latest drain; `Status` is draining, canceled or complete. */
export const DrainMetadataSchema = struct("DrainMetadata", {
  StartedAt: time(),
  UpdatedAt: time(),
  Status: str(),
  AccessorID: str(),
  Meta: map(str()),
});
export interface DrainMetadata extends Static<typeof DrainMetadataSchema> {}

export const HostVolumeSchema = struct("ClientHostVolumeConfig", {
  Name: str(),
  Path: str(),
  ReadOnly: bool(),
  ID: str(),
});
export interface HostVolume extends Static<typeof HostVolumeSchema> {}

export const HostNetworkSchema = struct("ClientHostNetworkConfig", {
  Name: str(),
  CIDR: str(),
  Interface: str(),
  ReservedPorts: str(),
});
export interface HostNetwork extends Static<typeof HostNetworkSchema> {}

/** From this log version on the servers record silent nodes, and a returning node keeps its lost allocations. */
export const SILENT_NODES_LOG_VERSION = 8;

/** A machine that runs tasks. `SecretID` is stored but never returned. `StatusUpdatedAt` is in seconds. */
export const NodeSchema = struct("Node", {
  Attributes: always(map(str()), {}),
  CSIControllerPlugins: always(map(CSIInfoSchema), {}),
  CSINodePlugins: always(map(CSIInfoSchema), {}),
  CgroupParent: str(),
  ComputedClass: str(),
  CreateIndex: uint(),
  Datacenter: str("dc1"),
  Drain: bool(),
  DrainStrategy: ptr(DrainStrategySchema),
  Drivers: always(map(DriverInfoSchema), {}),
  Events: always(list(NodeEventSchema), []),
  GCVolumesOnNodeGC: bool(),
  HTTPAddr: str(),
  HostNetworks: map(HostNetworkSchema),
  HostVolumes: map(HostVolumeSchema),
  ID: str(),
  IdentitySigningKeyID: str(),
  LastAllocUpdateIndex: uint(),
  LastDrain: ptr(DrainMetadataSchema),
  LastMissedHeartbeatIndex: uint(),
  Links: always(map(str()), {}),
  Meta: always(map(str()), {}),
  ModifyIndex: uint(),
  Name: str(),
  NodeClass: str(),
  NodeMaxAllocs: int(),
  NodePool: str("default"),
  NodeResources: NodeResourcesSchema,
  ReservedResources: NodeReservedResourcesSchema,
  SchedulingEligibility: str("eligible"),
  SecretID: secret(str()),
  /** A Steppe extension: when the servers marked this ready node as silent, in seconds. See `isSilentNode`. */
  SilentSince: extension(int()),
  Status: str(),
  StatusDescription: str(),
  StatusUpdatedAt: int(),
  TLSEnabled: bool(),
});
export interface Node extends Static<typeof NodeSchema> {}

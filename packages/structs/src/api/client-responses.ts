import { always, any, bool, float, int, list, map, nanos, omit, str, struct, time, uint } from "../schema/builders.js";

/** Schemas of a node agent's responses. Sizes are in bytes and times in nanoseconds. */

export const AllocFileSchema = struct("AllocFileInfo", {
  Name: str(),
  IsDir: bool(),
  Size: int(),
  FileMode: str(),
  ModTime: time(),
  ContentType: str(),
});

/** The latest result of a service's health check. */
export const CheckResultSchema = struct("AllocCheckStatus", {
  ID: str(),
  Check: str(),
  Group: str(),
  Mode: str(),
  Output: str(),
  Service: str(),
  Status: str(),
  StatusCode: int(),
  Task: str(),
  /** In seconds, unlike the other times here. */
  Timestamp: int(),
});

const MemoryStatsSchema = struct("MemoryStats", {
  RSS: uint(),
  Cache: uint(),
  Swap: uint(),
  MappedFile: uint(),
  Usage: uint(),
  MaxUsage: uint(),
  KernelUsage: uint(),
  KernelMaxUsage: uint(),
  Measured: list(str()),
});
const CpuStatsSchema = struct("CpuStats", {
  SystemMode: float(),
  UserMode: float(),
  TotalTicks: float(),
  ThrottledPeriods: uint(),
  ThrottledTime: uint(),
  Percent: float(),
  Measured: list(str()),
});
const ResourceUsageSchema = struct("ResourceUsage", {
  MemoryStats: MemoryStatsSchema,
  CpuStats: CpuStatsSchema,
  DeviceStats: list(any()),
});
export const AllocUsageSchema = struct("AllocResourceUsage", {
  ResourceUsage: ResourceUsageSchema,
  Tasks: always(
    map(
      struct("TaskResourceUsage", {
        ResourceUsage: ResourceUsageSchema,
        Timestamp: nanos(),
        Pids: map(ResourceUsageSchema),
      }),
    ),
    {},
  ),
  Timestamp: nanos(),
});

const DiskStatsSchema = struct("HostDiskStats", {
  Device: str(),
  Mountpoint: str(),
  Size: uint(),
  Used: uint(),
  Available: uint(),
  UsedPercent: float(),
  InodesUsedPercent: float(),
});
export const HostStatsSchema = struct("HostStats", {
  Memory: struct("HostMemoryStats", { Total: uint(), Available: uint(), Used: uint(), Free: uint() }),
  CPU: list(
    struct("HostCPUStats", {
      CPU: str(),
      User: float(),
      System: float(),
      Idle: float(),
      TotalPercent: float(),
      TotalTicks: float(),
    }),
  ),
  DiskStats: list(DiskStatsSchema),
  AllocDirStats: DiskStatsSchema,
  DeviceStats: list(any()),
  Uptime: uint(),
  CPUTicksConsumed: float(),
  Timestamp: nanos(),
});

export const NodeMetadataSchema = struct("NodeMetaResponse", {
  Meta: always(map(str()), {}),
  Dynamic: always(map(any()), {}),
  Static: always(map(str()), {}),
});
/** Body of POST /v1/client/metadata. A null value deletes the key. */
export const NodeMetadataRequestSchema = struct("NodeMetaApplyRequest", { NodeID: str(), Meta: map(any()) });

/** Body of PUT /v1/client/allocation/:id/restart. */
export const AllocRestartRequestSchema = struct("AllocRestartRequest", {
  TaskName: str(),
  AllTasks: bool(),
  /** The restart waits until the group can spare the copy. A Steppe extension. */
  Rolling: omit(bool()),
});

/** Body of PUT /v1/client/allocation/:id/signal. */
export const AllocSignalRequestSchema = struct("AllocSignalRequest", { Task: str(), Signal: str() });

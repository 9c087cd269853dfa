import { computedClass } from "@steppe/client";
import {
  CSI_NO_VOLUME_LIMIT,
  decode,
  DISK_ATTRIBUTES,
  NETWORK_ATTRIBUTES,
  type Node,
  NODE_FEATURES,
  NodeSchema,
} from "@steppe/structs";

import { CSI_PLUGIN } from "./storage-system.js";

/** Enough for all copies that can meet on one node. */
const SLOTS = Array.from({ length: 24 }, (_, at) => `s${at}`);

/** No run fills a node of this size. */
export const AMPLE_MEMORY_MB = 8192;

/** What sets a node apart so that no job may run on it. */
export type Outsider = "pool" | "datacenter" | "metadata" | "driver";

const USUAL_META = { tier: "gold", level: "10", firmware: "1.4.2", disks: "ssd,hdd" };
const OUTSIDER_META = { tier: "lead", level: "9", firmware: "1.10.0", disks: "hdd,tape", lab: "1" };

/** What a machine's data directory says about its node. */
export interface NodeSettings {
  readonly id: string;
  readonly secret: string;
  meta: Readonly<Record<string, string>>;
  memoryMB: number;
  outsider?: Outsider | undefined;
  hasDocker?: boolean | undefined;
  isDiskLow: boolean;
  /** The names of its dynamic host volumes, by ID. */
  readonly hostVolumes: Map<string, string>;
}

/** The row that an agent's fingerprint would give. Every node runs the CSI plugin in each role that it has. */
export function describeNode(
  name: string,
  address: string,
  { id, secret, meta, memoryMB, outsider, hasDocker, isDiskLow, hostVolumes }: NodeSettings,
  { hasController, isEngineUp }: { readonly hasController: boolean; readonly isEngineUp: boolean },
): Node {
  const plugin = { PluginID: CSI_PLUGIN, Healthy: true, RequiresControllerPlugin: true };
  const ControllerInfo = { SupportsAttachDetach: true, SupportsCreateDelete: true };
  const volumes = [...hostVolumes].map(([ID, Name]) => [Name, { ID, Name, Path: `/volumes/${ID}` }] as const);
  const driver = { Detected: true, Healthy: outsider !== "driver" && isEngineUp };
  const row = decode(NodeSchema, {
    ID: id,
    SecretID: secret,
    Name: name,
    Datacenter: outsider === "datacenter" ? "lab" : "dc1",
    NodePool: outsider === "pool" ? "lab" : "default",
    HTTPAddr: `${address}:4646`,
    Meta: { ...(outsider === "metadata" ? OUTSIDER_META : USUAL_META), rack: name < "n3" ? "a" : "b", ...meta },
    Attributes: {
      "kernel.name": "linux",
      "nomad.version": "1.10.5",
      "nomad.service_discovery": "true",
      "consul.version": "1.21.0",
      ...(isEngineUp && { "driver.raw_exec": "1" }),
      "unique.network.ip-address": address,
      [NETWORK_ATTRIBUTES.address]: address,
      "plugins.host_volume.mkdir.version": "0.0.1",
      "steppe.features": NODE_FEATURES.join(","),
      ...(isDiskLow && { [DISK_ATTRIBUTES.low]: "/var/lib/steppe" }),
    },
    Drivers: {
      raw_exec: driver,
      // The servers know a failed engine by this name.
      ...(((hasDocker === true && outsider !== "driver") || !isEngineUp) && { docker: driver }),
    },
    NodeResources: {
      Cpu: { CpuShares: 8000, TotalCpuCores: 2, ReservableCpuCores: [0, 1] },
      Memory: { MemoryMB: memoryMB },
      Disk: { DiskMB: 100_000 },
      NodeNetworks: [{ Mode: "host", Addresses: [{ Family: "ipv4", Alias: "default", Address: address }] }],
      MinDynamicPort: 20_000,
      MaxDynamicPort: 32_000,
      Custom: { slot: SLOTS.length },
      CustomIDs: { slot: SLOTS },
    },
    HostVolumes: Object.fromEntries(volumes),
    CSIControllerPlugins: hasController ? { [CSI_PLUGIN]: { ...plugin, ControllerInfo } } : {},
    CSINodePlugins: { [CSI_PLUGIN]: { ...plugin, NodeInfo: { ID: name, MaxVolumes: CSI_NO_VOLUME_LIMIT } } },
  });
  return { ...row, ComputedClass: computedClass(row) };
}

/** The name of the host volume that operators create on the nodes. */
export const HOST_VOLUME = "scratch";

import { splitAddress } from "@steppe/api";
import type { Driver } from "@steppe/drivers";
import { type Node, NODE_FEATURES, NodeEligibility, NodeStatus } from "@steppe/structs";

import type { ClientConfig } from "../config/config.js";
import { CLIENT, type ClientSettings } from "../config/settings.js";
import type { NodeNetworks } from "../network/node-networks.js";
import type { NodeIdentity } from "../servers/node-identity.js";
import { computedClass } from "./computed-class.js";
import { customResources } from "./custom-resources.js";
import { fingerprintHost, type HostFingerprint } from "./host.js";
import { fingerprintNetwork, type NetworkOptions } from "./network.js";
import { type AgentNeeds, reservedResources } from "./reservations.js";
import { secretProviders } from "./secret-providers.js";

export interface NodeDescription {
  config: ClientConfig;
  identity: NodeIdentity;
  name: string;
  region: string;
  datacenter: string;
  /** `host:port` of this agent's HTTP server. */
  httpAddress: string;
  tlsEnabled: boolean;
  /** Versions by product, e.g. `{nomad: "1.10.5", steppe: "0.2.0"}`. */
  versions: Readonly<Record<string, string>>;
  /** The commit that was built; empty if it is unknown. */
  revision: string;
  allocationsDirectory: string;
  /** The directory of the secret provider plugins. */
  providersDirectory: string;
  drivers: ReadonlyMap<string, Driver>;
  /** The available CNI networks. A promise, so that they are detected concurrently with the drivers. */
  networks: Promise<Pick<NodeNetworks, "lists" | "attributes">>;
  needs: AgentNeeds;
  nowMs: number;
}

function versionAttributes({ versions, revision }: NodeDescription): Record<string, string> {
  const attributes: Record<string, string> = revision ? { "nomad.revision": revision } : {};
  for (const [product, version] of Object.entries(versions)) attributes[`${product}.version`] = version;
  return attributes;
}

export const networkOptions = (
  settings: ReturnType<typeof CLIENT.settle>,
  httpAddress: string,
  modes: string[],
): NetworkOptions => ({
  interfaceName: settings.network_interface,
  // Without `network_interface`, the agent may have chosen the advertised address by itself.
  advertised: settings.network_interface ? splitAddress(httpAddress).host : "",
  speedMBits: settings.network_speed,
  modes,
  hostNetworks: settings.host_network,
});

/** Fingerprints the machine and builds the node's row. The servers fill in its indexes. */
export async function fingerprintNode(description: NodeDescription): Promise<Node> {
  const { identity, httpAddress } = description;
  const settings = CLIENT.settle(description.config);
  const host = await fingerprintHost(description.allocationsDirectory);
  const drivers = await fingerprintDrivers(description);
  const networks = await description.networks;
  const network = await fingerprintNetwork(networkOptions(settings, httpAddress, [...networks.lists.keys()]));
  const totalMHz = settings.cpu_total_compute || host.processors.reduce((sum, { baseMHz }) => sum + baseMHz, 0);
  const reserved = reservedResources(settings, { ...host, cpuShares: totalMHz }, description.needs);
  const attributes: Record<string, string> = {
    ...host.attributes,
    ...network.attributes,
    ...networks.attributes,
    ...drivers.attributes,
    ...(await secretProviders(description.providersDirectory)),
    "cpu.totalcompute": String(totalMHz),
    "cpu.usablecompute": String(Math.max(0, totalMHz - reserved.Cpu.CpuShares)),
    "nomad.service_discovery": "true",
    "steppe.features": NODE_FEATURES.join(","),
    // The datacenter and node name in the built-in Consul catalog.
    "consul.datacenter": description.region,
    "unique.consul.name": description.name,
    "unique.advertise.address": httpAddress,
    ...versionAttributes(description),
  };
  const row = {
    Attributes: attributes,
    Datacenter: description.datacenter,
    HostVolumes: hostVolumes(description.config),
    Meta: settings.meta,
    NodeClass: settings.node_class,
    NodePool: settings.node_pool,
  };
  return {
    ...row,
    CSIControllerPlugins: {},
    CSINodePlugins: {},
    CgroupParent: "",
    ComputedClass: computedClass(row),
    CreateIndex: 0,
    Drain: false,
    DrainStrategy: null,
    Drivers: drivers.infos,
    Events: [],
    GCVolumesOnNodeGC: false,
    HTTPAddr: description.httpAddress,
    HostNetworks: hostNetworks(settings),
    ID: identity.nodeId,
    IdentitySigningKeyID: "",
    LastAllocUpdateIndex: 0,
    LastDrain: null,
    LastMissedHeartbeatIndex: 0,
    Links: {},
    ModifyIndex: 0,
    Name: description.name,
    NodeMaxAllocs: 0,
    NodeResources: nodeResources(settings, host, totalMHz, network),
    ReservedResources: reserved,
    SchedulingEligibility: NodeEligibility.eligible,
    SecretID: identity.secretId,
    Status: NodeStatus.initializing,
    StatusDescription: "",
    StatusUpdatedAt: 0,
    TLSEnabled: description.tlsEnabled,
  };
}

/** Fingerprints the drivers. */
export async function fingerprintDrivers(description: Pick<NodeDescription, "drivers" | "nowMs">): Promise<{
  attributes: Record<string, string>;
  infos: Node["Drivers"];
}> {
  const attributes: Record<string, string> = {};
  const infos: Node["Drivers"] = {};
  // Run concurrently, because some drivers spawn programs or contact an engine.
  const pending = [...description.drivers.values()].map(async (driver) => ({
    driver,
    found: await driver.fingerprint(),
  }));
  for (const { driver, found } of await Promise.all(pending)) {
    infos[driver.name] = {
      Attributes: found.attributes,
      Detected: found.detected,
      Healthy: found.healthy,
      HealthDescription: found.description,
      UpdateTime: new Date(description.nowMs).toISOString(),
    };
    if (found.detected && found.healthy) attributes[`driver.${driver.name}`] = "1";
    for (const [key, value] of Object.entries(found.attributes)) {
      if (key !== `driver.${driver.name}`) attributes[key] = value;
    }
  }
  return { attributes, infos };
}

function nodeResources(
  settings: ClientSettings,
  host: HostFingerprint,
  totalMHz: number,
  network: Awaited<ReturnType<typeof fingerprintNetwork>>,
): Node["NodeResources"] {
  const { processors } = host;
  const coreIds = processors.map(({ id }) => id);
  return {
    ...customResources(settings.resource),
    Cpu: { CpuShares: totalMHz, TotalCpuCores: processors.length, ReservableCpuCores: coreIds },
    Processors: {
      Topology: {
        Cores: processors.map(({ id, baseMHz, maxMHz, node, socket }) => ({
          BaseSpeed: baseMHz,
          Disable: false,
          Grade: true,
          GuessSpeed: 0,
          ID: id,
          MaxSpeed: maxMHz,
          NodeID: node,
          SocketID: socket,
        })),
        Distances: null,
        Nodes: [...new Set(processors.map(({ node }) => node))].sort((a, b) => a - b),
        OverrideTotalCompute: settings.cpu_total_compute,
        OverrideWitholdCompute: 0,
      },
    },
    Memory: { MemoryMB: settings.memory_total_mb || host.memoryMB },
    Disk: { DiskMB: settings.disk_total_mb || host.diskMB },
    Devices: null,
    NodeNetworks: network.nodeNetworks,
    Networks: network.networks,
    MinDynamicPort: settings.min_dynamic_port,
    MaxDynamicPort: settings.max_dynamic_port,
  };
}

function hostNetworks(settings: ClientSettings): Node["HostNetworks"] {
  const entries = Object.entries(settings.host_network);
  if (entries.length === 0) return null;
  return Object.fromEntries(
    entries.map(([name, { cidr, interface: device, reserved_ports: reserved }]) => [
      name,
      { Name: name, CIDR: cidr, Interface: device, ReservedPorts: reserved },
    ]),
  );
}

/** The static host volumes of the configuration. */
export function hostVolumes(config: ClientConfig): Node["HostVolumes"] {
  const entries = Object.entries(CLIENT.settle(config).host_volume);
  if (entries.length === 0) return null;
  return Object.fromEntries(
    entries.map(([name, volume]) => [name, { Name: name, Path: volume.path, ReadOnly: volume.read_only, ID: "" }]),
  );
}

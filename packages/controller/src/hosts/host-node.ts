import { createHash } from "node:crypto";

import { type ControllerHost, decode, type Node, NodeSchema, NodeStatus } from "@steppe/structs";

import type { HostStatus } from "../schemas/hosts.js";

const MIB = 1024 * 1024;
/** The API measures CPU in 1024ths of a processor. */
export const VCPU_UNITS = 1024;

/** The node attribute that marks hosts in the Nomad API. */
const HOST_ATTRIBUTE = "steppe.controller_host";

export interface HostLocation {
  readonly datacenter: string;
  readonly nodePool: string;
}

/**
 * The node that the scheduler sees for a host. It runs containers and has 1024 CPU shares per processor. It has no host
 * network for ports, no volumes and no templates, so jobs that need any of these are not placed on it.
 */
export function nodeOfHost(host: ControllerHost, status: HostStatus, { datacenter, nodePool }: HostLocation): Node {
  const { Info: info } = host;
  const attributes: Record<string, string> = {
    [HOST_ATTRIBUTE]: "true",
    "cpu.numcores": String(status.numCPU),
    "driver.docker": "1",
    "kernel.name": "linux",
    ...(info.agentVersionNumber === "" ? {} : { "steppe.agent_version": info.agentVersionNumber }),
    ...(info.ips[0] === undefined ? {} : { "unique.network.ip-address": info.ips[0] }),
  };
  const node = decode(NodeSchema, {
    ID: host.ID,
    SecretID: host.TokenHash,
    Name: info.cloudProviderInstanceId || `host-${host.ID.slice(0, 8)}`,
    Datacenter: datacenter,
    NodePool: nodePool,
    NodeClass: info.serverTypeID,
    Attributes: attributes,
    Drivers: { docker: { Detected: true, Healthy: true, HealthDescription: "Healthy" } },
    NodeResources: resourcesOf(status),
    Status: NodeStatus.ready,
  });
  return { ...node, ComputedClass: classOf(node) };
}

function resourcesOf({ numCPU, numGPU, memoryAvailable, memoryUsed, diskAvailableRoot }: HostStatus): object {
  const gpus = Array.from({ length: numGPU }, (_, index) => ({ ID: `gpu-${index}`, Healthy: true }));
  return {
    Cpu: {
      CpuShares: numCPU * VCPU_UNITS,
      TotalCpuCores: numCPU,
      ReservableCpuCores: [],
    },
    Memory: { MemoryMB: Math.floor((memoryAvailable + memoryUsed) / MIB) },
    Disk: { DiskMB: Math.floor(diskAvailableRoot / MIB) },
    Devices: numGPU === 0 ? null : [{ Vendor: "host", Type: "gpu", Name: "gpu", Instances: gpus, Attributes: {} }],
  };
}

/** Nodes that are equal for the scheduler's constraints have the same class. */
function classOf({ Datacenter, NodePool, NodeClass, Attributes }: Node): string {
  const shared = Object.entries(Attributes).filter(([name]) => !name.startsWith("unique."));
  const text = JSON.stringify([Datacenter, NodePool, NodeClass, shared]);
  return `v1:${createHash("sha256").update(text).digest().readBigUInt64BE(0)}`;
}

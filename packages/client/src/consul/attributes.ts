import type { Node } from "@steppe/structs";

import { computedClass } from "../fingerprint/computed-class.js";

/** The parts of Consul's `/v1/agent/self` that the node reports. */
export interface AgentSelf {
  readonly Config: { Datacenter: string; NodeName: string; Revision?: string; Server?: boolean; Version: string };
  readonly DebugConfig?: { ConnectEnabled?: boolean; DNSPort?: number; GRPCPort?: number; VersionMetadata?: string };
}

/** Every job with a Consul service has the implicit constraint `consul.version >= 1.8.0`. */
const CONSTRAINT_VERSION = "1.8.0";

/** The node attributes for a Consul agent, under Nomad's names. */
export function consulAttributes({ Config: config, DebugConfig: debug = {} }: AgentSelf): Record<string, string> {
  const [major = 0, minor = 0] = config.Version.split(".").map(Number);
  const isEnterprise = debug.VersionMetadata === "ent" || config.Version.includes("+ent");
  return {
    // The node needs nothing that 1.8 added, so an older Consul must not make the constraint fail.
    "consul.version": major > 1 || minor >= 8 ? config.Version.replace(/\+.*/, "") : CONSTRAINT_VERSION,
    "consul.agent_version": config.Version,
    "consul.revision": config.Revision ?? "",
    "consul.datacenter": config.Datacenter,
    "consul.server": String(config.Server === true),
    "consul.connect": String(debug.ConnectEnabled === true),
    "consul.grpc": String(debug.GRPCPort ?? -1),
    "consul.dns.port": String(debug.DNSPort ?? -1),
    "consul.sku": isEnterprise ? "ent" : "oss",
    "unique.consul.name": config.NodeName,
  };
}

/**
 * Replaces a node's Consul attributes. The version is there even before Consul has responded, so that jobs are placed
 * and their task events name the problem.
 */
export function withConsulAttributes(node: Node, attributes: Readonly<Record<string, string>>): Node {
  const others = Object.entries(node.Attributes).filter(([key]) => !/^(unique\.)?consul\./.test(key));
  const Attributes = {
    ...Object.fromEntries(others),
    "consul.source": "external",
    "consul.version": CONSTRAINT_VERSION,
    ...attributes,
  };
  return { ...node, Attributes, ComputedClass: computedClass({ ...node, Attributes }) };
}

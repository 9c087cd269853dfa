import type { Static } from "@sinclair/typebox";
import { bool, extension, int, list, map, omit, ptr, str, struct } from "../schema/builders.js";

/**
 * A port that a group or task requests, or has been assigned if `Value` is set. `To` is the port inside the network
 * namespace.
 */
export const PortSchema = struct("Port", {
  Label: str(),
  Value: omit(int()),
  To: omit(int()),
  HostNetwork: omit(str()),
  IgnoreCollision: omit(bool()),
  /** A range of so many ports, which begins at `Value`. */
  Count: extension(int()),
});
export interface Port extends Static<typeof PortSchema> {}

export const DNSConfigSchema = struct("DNSConfig", {
  Servers: omit(list(str())),
  Searches: omit(list(str())),
  Options: omit(list(str())),
});
export interface DNSConfig extends Static<typeof DNSConfigSchema> {}

/** A network that a group or task requests, or that a node or an allocation has. */
export const NetworkResourceSchema = struct("NetworkResource", {
  Mode: omit(str()),
  Device: omit(str()),
  CIDR: omit(str()),
  IP: omit(str()),
  Hostname: omit(str()),
  MBits: omit(int()),
  DNS: omit(ptr(DNSConfigSchema)),
  ReservedPorts: omit(list(PortSchema)),
  DynamicPorts: omit(list(PortSchema)),
  CNI: omit(ptr(struct("CNIConfig", { Args: map(str()) }))),
  /** In the cluster network: more names of the group. */
  Aliases: extension(list(str())),
  /** In the cluster network: a job of the same namespace whose short names resolve too. */
  SearchJob: extension(str()),
});
export interface NetworkResource extends Static<typeof NetworkResourceSchema> {}

/** A port that an allocation holds. */
export const AllocatedPortSchema = struct("AllocatedPortMapping", {
  Label: str(),
  Value: int(),
  To: omit(int()),
  HostIP: str(),
  HostNetwork: omit(str()),
  IgnoreCollision: omit(bool()),
  /** A range of so many ports, which begins at `Value`. */
  Count: extension(int()),
});
export interface AllocatedPort extends Static<typeof AllocatedPortSchema> {}

/** The rows of the service catalog. Source: the catalog of the Consul-compatible API. */

export interface TaggedAddress {
  Address: string;
  Port: number;
}

export interface CatalogNode {
  ID: string;
  Node: string;
  Address: string;
  Datacenter: string;
  TaggedAddresses: Record<string, string>;
  Meta: Record<string, string>;
  CreateIndex: number;
  ModifyIndex: number;
}

/** A service as an agent or the catalog's own route registered it, on one node. */
export interface CatalogService {
  Node: string;
  ServiceID: string;
  ServiceName: string;
  ServiceKind: string;
  ServiceTags: string[];
  ServiceAddress: string;
  ServiceTaggedAddresses: Record<string, TaggedAddress>;
  ServiceWeights: { Passing: number; Warning: number };
  ServiceMeta: Record<string, string>;
  ServicePort: number;
  ServiceSocketPath: string;
  ServiceEnableTagOverride: boolean;
  CreateIndex: number;
  ModifyIndex: number;
}

export const CheckStatus = { passing: "passing", warning: "warning", critical: "critical" } as const;

/** A check of a node (`ServiceID` empty) or of a service on it. */
export interface CatalogCheck {
  Node: string;
  CheckID: string;
  Name: string;
  Status: string;
  Notes: string;
  Output: string;
  ServiceID: string;
  ServiceName: string;
  ServiceTags: string[];
  Type: string;
  Interval: string;
  Timeout: string;
  ExposedPort: number;
  Definition: Record<string, unknown>;
  CreateIndex: number;
  ModifyIndex: number;
}

/**
 * When something of the catalog was last touched, by what it is: `service NUL name`, `node NUL name`. A row of its own, so that those who
 * watch one service are woken by that service, its checks and its nodes only, and see when it goes.
 */
export interface CatalogIndex {
  Subject: string;
  CreateIndex: number;
  ModifyIndex: number;
}

export interface PreparedQuery {
  ID: string;
  Name: string;
  Session: string;
  Token: string;
  Template: { Type: string; Regexp: string; RemoveEmptyTags: boolean };
  Service: Record<string, unknown>;
  DNS: { TTL: string };
  CreateIndex: number;
  ModifyIndex: number;
}

/** A configuration entry: stored as it was given, by kind and name. */
export interface ConfigEntry {
  Kind: string;
  Name: string;
  Entry: Record<string, unknown>;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Where a node is in the network's space of round-trip times. */
export interface NodeCoordinate {
  Node: string;
  Segment: string;
  Coord: { Vec: number[]; Error: number; Adjustment: number; Height: number };
  CreateIndex: number;
  ModifyIndex: number;
}

/** A user's event, for whoever listens. */
export interface UserEvent {
  ID: string;
  Name: string;
  /** Base64. */
  Payload: string;
  NodeFilter: string;
  ServiceFilter: string;
  TagFilter: string;
  Version: number;
  LTime: number;
  CreateIndex: number;
  ModifyIndex: number;
}

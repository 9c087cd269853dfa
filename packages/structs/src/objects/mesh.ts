/** The objects of the service mesh that servers, node agents and clients share. */

/** The log version from which servers know the mesh. */
export const MESH_LOG_VERSION = 5;

/** A sidecar's name and ID are those of its service with this suffix. */
export const SIDECAR_SUFFIX = "-sidecar-proxy";

export const ServiceKind = { proxy: "connect-proxy", ingress: "ingress-gateway" } as const;

/** The token with which a node agent calls Consul's API. The servers know the node's secret from its registration. */
export const nodeToken = (id: string, secret: string): string => `node/${id}/${secret}`;

/** A root certificate of the mesh. Times are in RFC 3339. */
export interface MeshRoot {
  ID: string;
  Name: string;
  SerialNumber: number;
  SigningKeyID: string;
  ExternalTrustDomain: string;
  NotBefore: string;
  NotAfter: string;
  RootCert: string;
  /** This root's key, signed by the roots before it. Leaves carry these for peers that have an older root. */
  IntermediateCerts: string[] | null;
  Active: boolean;
  PrivateKeyType: string;
  PrivateKeyBits: number;
}

/** The response of `/v1/connect/ca/roots`. */
export interface MeshRoots {
  ActiveRootID: string;
  TrustDomain: string;
  Roots: MeshRoot[];
}

/** The key of the only row of the table `meshAuthority`. It is also the associated data of the row's ciphertext. */
export const MESH_AUTHORITY_KEY = "mesh-authority";

/** The region's certificate authority. */
export interface MeshAuthority {
  TrustDomain: string;
  /** The settings, by their names in Consul's API. Never contains a key. */
  Config: Record<string, string | number>;
  /** The active root comes first. The others are trusted until the leaves that they signed have expired. */
  Roots: { Root: MeshRoot; TrustedUntilMs?: number }[];
  /** The longest lifetime that a leaf of the active root may have been given. */
  LongestLeafTtlMs: number;
  /** The root key of the keyring that encrypts `Data`. */
  KeyID: string;
  /** The active root's private key, encrypted. The keys of earlier roots are not kept. */
  Data: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** The response of `/v1/agent/connect/ca/leaf/SERVICE`. */
export interface MeshLeaf {
  SerialNumber: string;
  CertPEM: string;
  PrivateKeyPEM: string;
  Service: string;
  ServiceURI: string;
  ValidAfter: string;
  ValidBefore: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Whether one service may open connections to another. Either name can be `*`. */
export interface Intention {
  ID: string;
  Description: string;
  SourceNS: string;
  SourceName: string;
  DestinationNS: string;
  DestinationName: string;
  SourceType: string;
  Action: "allow" | "deny";
  Meta: Record<string, string>;
  /** Of the intentions that match a connection, the one with the highest number decides. */
  Precedence: number;
  CreatedAt: string;
  UpdatedAt: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** Which services may connect to one service, with precedence and the default policy applied. */
export interface IntentionDecisions {
  Sources: { Name: string; Allowed: boolean }[];
  /** The decision for every service that `Sources` does not name. */
  Default: boolean;
}

/** The address in 240.0.0.0/4 under which transparent proxies reach a service. */
export interface VirtualAddress {
  Service: string;
  Address: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** The parts of the SPIFFE name in a service's certificate. */
export interface ServiceUri {
  readonly trustDomain: string;
  readonly datacenter: string;
  readonly service: string;
}

export const serviceUri = ({ trustDomain, datacenter, service }: ServiceUri): string =>
  `spiffe://${trustDomain}/ns/default/dc/${encodeURIComponent(datacenter)}/svc/${encodeURIComponent(service)}`;

/** Undefined if the text does not name a service. */
export function parseServiceUri(uri: string): ServiceUri | undefined {
  const [, trustDomain, datacenter = "", service = ""] =
    /^spiffe:\/\/([^/]+)\/ns\/default\/dc\/([^/]+)\/svc\/([^/]+)$/.exec(uri) ?? [];
  if (trustDomain === undefined) return undefined;
  try {
    return { trustDomain, datacenter: decodeURIComponent(datacenter), service: decodeURIComponent(service) };
  } catch {
    return undefined;
  }
}

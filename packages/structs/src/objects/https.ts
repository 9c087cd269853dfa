import { Type, type Static } from "@sinclair/typebox";
import { bool, int, list, needed, omit, ptr, secret, str, struct, word } from "../schema/builders.js";

/** The log version from which servers know `https` in services, the ingress and its certificates. */
export const HTTPS_LOG_VERSION = 7;
export const HTTPS_PATHS_LOG_VERSION = 8;

/** Only this job's nodes get the certificates' keys. Only management tokens can act in its namespace. */
export const INGRESS_JOB = { Namespace: "steppe-ingress", ID: "ingress" } as const;

/** Caddy's configuration, as the ingress job's task sees it. The node agent writes this directory. */
export const INGRESS_DIRECTORY = "/secrets/ingress";
export const INGRESS_CONFIGURATION_FILE = "caddy.json";
export const INGRESS_LOOPBACK_FILE = "loopback.pem";

export const ACME_CHALLENGE_PATH = "/.well-known/acme-challenge/";
/** For a load balancer's check. It fails on a drained node. */
export const INGRESS_HEALTH_PATH = "/.well-known/steppe/health";

/** The key of the only row of the table `ingress`. */
export const INGRESS_KEY = "ingress";

const ProxySettingsSchema = struct("IngressProxySettings", {
  /** The networks of load balancers and CDNs, whose X-Forwarded-* headers are kept. */
  TrustedProxies: list(str()),
  AccessLog: bool(),
});
export type IngressProxySettings = Static<typeof ProxySettingsSchema>;

export const IngressSettingsSchema = struct("IngressSettings", {
  /** The account's contact. It can be empty. */
  Email: str(),
  /** The URL of the certificate authority's ACME directory. */
  Directory: needed(str()),
  /** The root that the directory's own TLS certificate must have, in PEM. Empty for the public roots. */
  DirectoryCA: str(),
  /** A request without it keeps the stored value. */
  Proxy: omit(ptr(ProxySettingsSchema)),
});
export type IngressSettings = Static<typeof IngressSettingsSchema>;

/** A row with private keys. */
interface Encrypted {
  /** The root key of the keyring that encrypts `Data`. Empty while there is no `Data`. */
  KeyID: string;
  Data: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** `Data` holds the `IngressKeys`. */
export interface Ingress extends IngressSettings, Encrypted {
  /** The URL of the terms that the operator has accepted. */
  TermsOfService: string;
}

/** They stay the same when the settings change, so the proxies need not change either. */
export interface IngressKeys {
  /** The private key of the ACME account, in PEM. */
  readonly AccountKey: string;
  /** Of that key. A challenge's response is its token and this, so every proxy can give it without further state. */
  readonly Thumbprint: string;
  /** A self-signed certificate for 127.0.0.1 and its key, with which a proxy fetches certificates from itself. */
  readonly LoopbackCertificate: string;
  readonly LoopbackKey: string;
}

/** `Data` holds its private key. The row outlives the jobs with its domain, so that their return needs no duplicate. */
export interface DomainCertificate extends Encrypted {
  Domain: string;
  /** The directory of the authority that has issued it. */
  Directory: string;
  /** In PEM, the leaf first. */
  Chain: string;
  IssueTimeMs: number;
  ExpiryTimeMs: number;
}

/** The attempts to get one domain's certificate from one authority. `Data` holds the key of the open order. */
export interface CertificateOrder extends Encrypted {
  Domain: string;
  Directory: string;
  /** The authority's URL of the open order. Empty if there is none. */
  URL: string;
  /** The last request that the present order has been counted for, or `verdict` once the authority is validating. */
  Step: "" | "creation" | "validation" | "verdict" | "issuance";
  /** When the leader was about to request each of the recent orders, validations and certificates. */
  OrderTimesMs: number[];
  ValidationTimesMs: number[];
  IssuanceTimesMs: number[];
  /** The orders since the last certificate that the authority has refused. */
  Failures: number;
  /** The attempts in a row that have ended without a verdict, for example because the authority was unreachable. */
  Interruptions: number;
  /** The end of the leader's back-off, which a user can cut short. */
  NextAttemptMs: number;
  /** The end of the authority's `Retry-After`, which nobody can. */
  RetryAfterMs: number;
  Error: string;
  /** A time within the window in which the authority wants the certificate of `IssueTimeMs` to be renewed. */
  Renewal?: { IssueTimeMs: number; TimeMs: number };
}

export const DomainState = { valid: "valid", pending: "pending", failed: "failed", expired: "expired" } as const;

export const DomainStatusSchema = struct("DomainStatus", {
  Domain: str(),
  /** The job's paths of the domain, where `/` is the whole. Absent if it has only the whole domain. */
  Paths: omit(Type.Array(str())),
  State: word(Object.values(DomainState)),
  /** An order is under way, or about to be. `Problem` can still be that of the last one. */
  Ordering: bool(),
  /** These three are 0 if there is no such time. */
  ExpiryTimeMs: int(),
  RenewalTimeMs: int(),
  NextAttemptMs: int(),
  /** How many instances get its requests. */
  Instances: int(),
  /** Why it has no certificate, is not renewed or is not served. Empty if nothing is wrong. */
  Problem: str(),
  /** All of the above in a few sentences. */
  Summary: str(),
});
export type DomainStatus = Static<typeof DomainStatusSchema>;

export const IngressStatusSchema = struct("IngressStatus", {
  Email: str(),
  Directory: str(),
  DirectoryCA: str(),
  TermsOfService: str(),
  Proxy: omit(ptr(ProxySettingsSchema)),
  Proxies: Type.Array(
    struct("IngressProxy", {
      AllocID: str(),
      NodeID: str(),
      NodeName: str(),
      State: word(["serving", "starting", "unreachable"]),
      /** Those of the node's interface with the default route. */
      Addresses: list(str()),
    }),
  ),
});
export type IngressStatus = Static<typeof IngressStatusSchema>;

/** The node attribute for `Addresses` above, separated by commas. */
export const PUBLIC_ADDRESSES_ATTRIBUTE = "unique.network.public-addresses";

const InstancesSchema = Type.Array(struct("IngressInstance", { Address: str(), Port: int() }));
export type IngressInstance = Static<typeof InstancesSchema>[number];

/** Where the requests for each domain go. Release 0.2.0 neither sends nor reads the optional fields. */
export const IngressRoutesSchema = struct("IngressRoutes", {
  Routes: Type.Array(
    struct("IngressRoute", {
      Domain: str(),
      Namespace: omit(str()),
      /** They get the requests that match none of `Paths`. */
      Instances: InstancesSchema,
      Paths: omit(Type.Array(struct("IngressPath", { Path: str(), Instances: InstancesSchema }))),
      /** No service has the domain without a path. */
      HasOnlyPaths: omit(bool()),
    }),
  ),
  /** The instances whose nodes the servers cannot reach. */
  Silent: omit(InstancesSchema),
  /** Of the node that has sent the request. */
  IsDrained: omit(bool()),
  Proxy: omit(ptr(ProxySettingsSchema)),
});
export type IngressRoutes = Static<typeof IngressRoutesSchema>;

export const IngressCertificatesSchema = struct("IngressCertificates", {
  Thumbprint: str(),
  LoopbackCertificate: str(),
  LoopbackKey: secret(str()),
  Certificates: Type.Array(struct("IngressCertificate", { Domain: str(), Chain: str(), PrivateKeyPEM: secret(str()) })),
});
export type IngressCertificates = Static<typeof IngressCertificatesSchema>;

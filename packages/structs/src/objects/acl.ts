import type { Static } from "@sinclair/typebox";
import { always, any, bool, list, map, nanos, omit, ptr, str, struct, time, uint } from "../schema/builders.js";

/** The rules of one policy, as they are written: the answer's `RulesJSON`. Capabilities are those that `Policy` stands for, and its own. */
export interface PolicyRules {
  Agent: { Policy: string } | null;
  /** Keys that no rule has; always null: they are refused. */
  ExtraKeysHCL: null;
  HostVolumes: NamedRule[] | null;
  Namespaces: NamespaceRule[] | null;
  Node: { Policy: string } | null;
  NodePools: NamedRule[] | null;
  Operator: { Policy: string; Capabilities: string[] | null } | null;
  Plugin: { Policy: string } | null;
  Quota: { Policy: string } | null;
  Raw: string;
  Sentinel: null;
}

/** A rule for everything whose name the pattern matches. */
export interface NamedRule {
  Capabilities: string[] | null;
  Name: string;
  Policy: string;
}

export interface NamespaceRule extends NamedRule {
  Variables: { Paths: { PathSpec: string; Capabilities: string[] }[] } | null;
}

/** The workload whose identity a policy is attached to; each narrows the one before. */
export const JobAclSchema = struct("JobACL", { Namespace: str(), JobID: str(), Group: str(), Task: str() });

/** Body of PUT /v1/acl/policy/:name. */
export const AclPolicyRequestSchema = struct("ACLPolicy", {
  Name: str(),
  Description: str(),
  Rules: str(),
  JobACL: ptr(JobAclSchema),
});

const policyNames = { Name: str(), Description: str() };
const indexes = { CreateIndex: uint(), ModifyIndex: uint() };
/** A policy as it is stored and read. */
export const AclPolicySchema = struct("ACLPolicy", {
  ...policyNames,
  Rules: str(),
  RulesJSON: any<PolicyRules>(),
  JobACL: ptr(JobAclSchema),
  Hash: str(),
  ...indexes,
});
export interface AclPolicy extends Static<typeof AclPolicySchema> {}

export const AclPolicyStubSchema = struct("ACLPolicyListStub", {
  ...policyNames,
  JobACL: ptr(JobAclSchema),
  Hash: str(),
  ...indexes,
});

const RoleLinkSchema = struct("ACLTokenRoleLink", { ID: str(), Name: str() });
export interface RoleLink extends Static<typeof RoleLinkSchema> {}

/** Body of PUT /v1/acl/token: `ExpirationTTL` is a duration's text or a number of nanoseconds. */
export const AclTokenRequestSchema = struct("ACLToken", {
  AccessorID: str(),
  SecretID: str(),
  Name: str(),
  Type: str(),
  Policies: list(str()),
  Roles: list(RoleLinkSchema),
  Global: bool(),
  ExpirationTTL: any<string | number | null>(),
  ExpirationTime: any<string | null>(),
});
export interface AclTokenRequest extends Static<typeof AclTokenRequestSchema> {}

const tokenRights = {
  Name: str(),
  Type: str(),
  Policies: list(str()),
  Roles: list(RoleLinkSchema),
  Global: bool(),
  Hash: ptr(str()),
  CreateTime: str(),
  ExpirationTime: ptr(str()),
  ...indexes,
};
/** A token as it is stored, and read one by one; lists leave the secret out. */
export const AclTokenSchema = struct("ACLToken", {
  ExpirationTTL: str(),
  AccessorID: str(),
  SecretID: str(),
  ...tokenRights,
});
export interface AclToken extends Static<typeof AclTokenSchema> {}

export const AclTokenStubSchema = struct("ACLTokenListStub", { AccessorID: str(), ...tokenRights });

export const TokenType = { client: "client", management: "management" } as const;

const PolicyLinkSchema = struct("ACLRolePolicyLink", { Name: str() });

/** Body of PUT /v1/acl/role. */
export const AclRoleRequestSchema = struct("ACLRole", {
  ID: str(),
  Name: str(),
  Description: str(),
  Policies: list(PolicyLinkSchema),
});
export const AclRoleSchema = struct("ACLRole", {
  ID: str(),
  Name: str(),
  Description: str(),
  Policies: always(list(PolicyLinkSchema), []),
  Hash: str(),
  ...indexes,
});
export interface AclRole extends Static<typeof AclRoleSchema> {}

/** A token that is exchanged once for the token that made it. `ExpiresAt` is RFC 3339. */
export const OneTimeTokenSchema = struct("OneTimeToken", {
  OneTimeSecretID: str(),
  AccessorID: str(),
  ExpiresAt: time(),
  ...indexes,
});
export interface OneTimeToken extends Static<typeof OneTimeTokenSchema> {}

const OidcAssertionSchema = struct("OIDCClientAssertion", {
  KeySource: str(),
  Audience: list(str()),
  PrivateKey: ptr(
    struct("OIDCClientAssertionKey", {
      PemKey: str(),
      PemKeyFile: str(),
      PemCert: str(),
      PemCertFile: str(),
      KeyIDHeader: str(),
      KeyID: str(),
    }),
  ),
  ExtraHeaders: map(str()),
  KeyAlgorithm: str(),
});

export const AuthMethodConfigSchema = struct("ACLAuthMethodConfig", {
  ExpirationLeeway: any<string | number>(),
  NotBeforeLeeway: any<string | number>(),
  ClockSkewLeeway: any<string | number>(),
  JWTValidationPubKeys: list(str()),
  JWKSURL: str(),
  OIDCDiscoveryURL: str(),
  OIDCClientID: str(),
  OIDCClientSecret: str(),
  OIDCClientAssertion: ptr(OidcAssertionSchema),
  OIDCEnablePKCE: bool(),
  OIDCDisableUserInfo: bool(),
  OIDCScopes: list(str()),
  BoundAudiences: list(str()),
  BoundIssuer: list(str()),
  AllowedRedirectURIs: list(str()),
  DiscoveryCaPem: list(str()),
  JWKSCACert: str(),
  SigningAlgs: list(str()),
  ClaimMappings: map(str()),
  ListClaimMappings: map(str()),
  VerboseLogging: bool(),
});
export interface AuthMethodConfig extends Static<typeof AuthMethodConfigSchema> {}

/** Body of PUT /v1/acl/auth-method. */
export const AuthMethodRequestSchema = struct("ACLAuthMethod", {
  MaxTokenTTL: any<string | number>(),
  Name: str(),
  Type: str(),
  TokenLocality: str(),
  TokenNameFormat: str(),
  Default: bool(),
  Config: ptr(AuthMethodConfigSchema),
});
export interface AuthMethodRequest extends Static<typeof AuthMethodRequestSchema> {}

/** A way to get a token for a proof of identity that somebody else gave. Durations are texts. */
export const AuthMethodSchema = struct("ACLAuthMethod", {
  MaxTokenTTL: str(),
  Name: str(),
  Type: str(),
  TokenLocality: str(),
  TokenNameFormat: str(),
  Default: bool(),
  // Given through the Consul-compatible API only.
  DisplayName: omit(str()),
  Description: omit(str()),
  Config: AuthMethodConfigSchema,
  Hash: str(),
  CreateTime: time(),
  ModifyTime: time(),
  ...indexes,
});
export interface AuthMethod extends Static<typeof AuthMethodSchema> {}

export const AuthMethodStubSchema = struct("ACLAuthMethodStub", {
  Name: str(),
  Type: str(),
  Default: bool(),
  Hash: str(),
  ...indexes,
});

/** Body of PUT /v1/acl/binding-rule. */
export const BindingRuleRequestSchema = struct("ACLBindingRule", {
  ID: str(),
  Description: str(),
  AuthMethod: str(),
  Selector: str(),
  BindType: str(),
  BindName: str(),
});

export interface BindingRuleRequest extends Static<typeof BindingRuleRequestSchema> {}

/** Which rights somebody gets who logs in by a method and whom the selector matches. */
export const BindingRuleSchema = struct("ACLBindingRule", {
  ID: str(),
  Description: str(),
  AuthMethod: str(),
  Selector: str(),
  BindType: str(),
  BindName: str(),
  Hash: str(),
  CreateTime: time(),
  ModifyTime: time(),
  ...indexes,
});
export interface BindingRule extends Static<typeof BindingRuleSchema> {}

export const BindingRuleStubSchema = struct("ACLBindingRuleListStub", {
  ID: str(),
  Description: str(),
  AuthMethod: str(),
  Hash: str(),
  ...indexes,
});

export const AclBootstrapRequestSchema = struct("ACLTokenBootstrapRequest", { BootstrapSecret: str() });
export const OneTimeExchangeRequestSchema = struct("OneTimeTokenExchangeRequest", { OneTimeSecretID: str() });
export const AclLoginRequestSchema = struct("ACLLoginRequest", { AuthMethodName: str(), LoginToken: str() });
export const OidcAuthUrlRequestSchema = struct("ACLOIDCAuthURLRequest", {
  AuthMethodName: str(),
  RedirectURI: str(),
  ClientNonce: str(),
});
export const OidcCompleteAuthRequestSchema = struct("ACLOIDCCompleteAuthRequest", {
  AuthMethodName: str(),
  ClientNonce: str(),
  State: str(),
  Code: str(),
  RedirectURI: str(),
});

/**
 * What is no secret of a root key. `State` is `active`, `inactive`, `prepublished`, or `rekeying` while variables are encrypted anew;
 * `PublishTime` is when a prepublished key becomes active, 0 for others. Times in nanoseconds.
 */
export const RootKeyMetaSchema = struct("RootKeyMeta", {
  KeyID: str(),
  Algorithm: str(),
  CreateTime: nanos(),
  ...indexes,
  State: str(),
  PublishTime: nanos(),
});

/** A key of the cluster: it encrypts variables and signs identities. What is secret of it is wrapped for each server's own key. */
export interface RootKey extends Static<typeof RootKeyMetaSchema> {
  /** The public half of the signing key, as a JWK. */
  PublicKey: Record<string, unknown>;
  /** The secret half and the encryption key, sealed for servers: by the fingerprint of the server's public key. */
  Wrapped: Record<string, string>;
}

export const VariableLockSchema = struct("VariableLock", {
  TTL: any<string | number>(),
  LockDelay: any<string | number>(),
  ID: str(),
});

/** Body of PUT /v1/var/:path. The path's and the query's names count, not the body's. */
export const VariableRequestSchema = struct("Variable", {
  Namespace: str(),
  Path: str(),
  Items: map(str()),
  Lock: ptr(VariableLockSchema),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});

/** Durations as texts. */
const HeldLockSchema = struct("VariableLock", { TTL: str(), LockDelay: str(), ID: str() });
export interface VariableLock extends Static<typeof HeldLockSchema> {}

const metadata = {
  Namespace: str(),
  Path: str(),
  Lock: ptr(HeldLockSchema),
  CreateIndex: uint(),
  CreateTime: nanos(),
  ModifyIndex: uint(),
  ModifyTime: nanos(),
};
/** What lists show of a variable. Times in nanoseconds. */
export const VariableMetadataSchema = struct("VariableMetadata", metadata);
export interface VariableMetadata extends Static<typeof VariableMetadataSchema> {}

/** A variable as it is read and written; `Items` are there for who may read them. */
export const DecryptedVariableSchema = struct("VariableDecrypted", { ...metadata, Items: omit(map(str())) });

/** What filters see of a variable. */
export const VariableFilterSchema = struct("VariableEncrypted", { VariableMetadata: VariableMetadataSchema });

/** A variable as it is stored: its items are ciphertext. */
export interface EncryptedVariable extends VariableMetadata {
  KeyID: string;
  /** Base64: nonce, ciphertext and tag of AES-256-GCM; namespace and path are authenticated with it. */
  Data: string;
  /** Nobody may take the lock before this time (milliseconds): the holder before may not know yet that it has lost it. */
  FreeAtMs: number;
}

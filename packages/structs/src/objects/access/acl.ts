import type { Static } from "@sinclair/typebox";
import { always, any, bool, list, map, omit, ptr, secret, str, struct, time, uint } from "../../schema/builders.js";

/**
 * A policy's parsed rules, returned as `RulesJSON`. `Capabilities` has both those that `Policy` implies and those that
 * are listed explicitly.
 */
export interface PolicyRules {
  Agent: { Policy: string } | null;
  /** The rules for Consul's API and DNS. Omitted if there are none. */
  Consul?: ConsulRule[];
  /** Always null, because a policy with unknown keys is rejected. */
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

/** The log version from which servers act on `PolicyRules.Consul`. */
export const CONSUL_RULES_LOG_VERSION = 7;

/** A rule in Consul's language: `KIND "NAME" { policy = "POLICY" }`. */
export interface ConsulRule {
  Kind: string;
  Name: string;
  Policy: string;
  /** For services only: the access to the intentions that have the service as their destination. */
  Intentions?: string;
}

/** A rule for every object whose name matches the pattern in `Name`. */
export interface NamedRule {
  Capabilities: string[] | null;
  Name: string;
  Policy: string;
}

export interface NamespaceRule extends NamedRule {
  Variables: { Paths: { PathSpec: string; Capabilities: string[] }[] } | null;
}

/** The workload to whose identity a policy is attached. Each field narrows the previous one. */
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

/** Body of PUT /v1/acl/token. `ExpirationTTL` is a duration string or a number of nanoseconds. */
export const AclTokenRequestSchema = struct("ACLToken", {
  AccessorID: str(),
  SecretID: secret(str()),
  Name: str(),
  Type: str(),
  Policies: list(str()),
  Roles: list(RoleLinkSchema),
  Global: bool(),
  ExpirationTTL: any<string | number | null>(),
  ExpirationTime: any<string | null>(),
});
export interface AclTokenRequest extends Static<typeof AclTokenRequestSchema> {}

const tokenFields = {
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
/** A token as it is stored and read individually. Lists omit the secret. */
export const AclTokenSchema = struct("ACLToken", {
  ExpirationTTL: str(),
  AccessorID: str(),
  SecretID: secret(str()),
  ...tokenFields,
});
export interface AclToken extends Static<typeof AclTokenSchema> {}

export const AclTokenStubSchema = struct("ACLTokenListStub", { AccessorID: str(), ...tokenFields });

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

/** A token that can be exchanged once for the token that created it. `ExpiresAt` is RFC 3339. */
export const OneTimeTokenSchema = struct("OneTimeToken", {
  OneTimeSecretID: secret(str()),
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
      PemKey: secret(str()),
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
  OIDCClientSecret: secret(str()),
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

/** A login method that exchanges a credential from an external identity provider for a token. Durations are strings. */
export const AuthMethodSchema = struct("ACLAuthMethod", {
  MaxTokenTTL: str(),
  Name: str(),
  Type: str(),
  TokenLocality: str(),
  TokenNameFormat: str(),
  Default: bool(),
  // Only the Consul-compatible API sets these.
  DisplayName: omit(str()),
  Description: omit(str()),
  Config: AuthMethodConfigSchema,
  Hash: str(),
  CreateTime: time(),
  ModifyTime: time(),
  ...indexes,
});
export interface AuthMethod extends Static<typeof AuthMethodSchema> {
  /** The locality and the settings without secrets, as a client of Consul's API wrote them, in JSON. Only stored. */
  ConsulForm?: string;
}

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

/** Grants permissions to users who log in through the auth method and match the selector. */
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

export const AclBootstrapRequestSchema = struct("ACLTokenBootstrapRequest", { BootstrapSecret: secret(str()) });
export const OneTimeExchangeRequestSchema = struct("OneTimeTokenExchangeRequest", { OneTimeSecretID: secret(str()) });
export const AclLoginRequestSchema = struct("ACLLoginRequest", { AuthMethodName: str(), LoginToken: secret(str()) });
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

/** From this log version on, the snapshots of a cluster with a recovery key contain no usable secret. */
export const SEALED_SECRETS_LOG_VERSION = 8;

export const HASHED_SECRET_PREFIX = "hashed-";

/** Whether a restore without the recovery key has put this in place of a token's or a node's secret. */
export const isHashedSecret = (secret: string): boolean => secret.startsWith(HASHED_SECRET_PREFIX);

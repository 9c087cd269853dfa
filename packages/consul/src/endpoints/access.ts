import { defineEndpoints, type Endpoint } from "@steppe/api";

const row = <const Method extends Endpoint["method"], const Path extends string, const Kind extends Endpoint["kind"]>(
  method: Method,
  path: Path,
  kind: Kind,
  capability: string,
  summary: string,
) => ({ method, path, kind, capability, summary, ...(method === "PUT" ? { putOnly: true } : {}) }) as const;

/** An endpoint that writes data that all regions share, and therefore runs in the authoritative region. */
const shared = <const Method extends Endpoint["method"], const Path extends string>(
  method: Method,
  path: Path,
  summary: string,
) =>
  ({
    ...row(method, path, "write", "acl:write", summary),
    authoritative: true,
    ...(method === "DELETE" ? {} : { body: "required" as const }),
  }) as const;

/** A login endpoint, which needs no token. It accepts POST, which clients use, and PUT. */
const login = <const Path extends string>(path: Path, summary: string) =>
  ({ method: "PUT", path, kind: "write", capability: "none", public: true, body: "required", summary }) as const;

/** Tokens, policies and roles in Consul's format, on the token store that all APIs share. */
export const aclEndpoints = defineEndpoints({
  bootstrapConsulAcl: {
    ...row("PUT", "/v1/acl/bootstrap", "write", "none", "Creates the first management token for all regions."),
    // Otherwise the first caller in a region that has not replicated any token yet would take that region over.
    authoritative: true,
    body: "optional",
  },
  readAclReplication: row("GET", "/v1/acl/replication", "local", "acl:read", "Reads the status of ACL replication."),
  listConsulTokens: row("GET", "/v1/acl/tokens", "read", "acl:read", "Lists tokens."),
  createConsulToken: {
    ...row("PUT", "/v1/acl/token", "write", "acl:write", "Creates a token."),
    body: "optional",
  },
  readOwnConsulToken: row("GET", "/v1/acl/token/self", "read", "none", "Reads the caller's own token."),
  readConsulToken: row("GET", "/v1/acl/token/:accessor", "read", "acl:read", "Reads a token."),
  updateConsulToken: {
    ...row("PUT", "/v1/acl/token/:accessor", "write", "acl:write", "Changes a token."),
    body: "required",
  },
  deleteConsulToken: row("DELETE", "/v1/acl/token/:accessor", "write", "acl:write", "Deletes a token."),
  cloneConsulToken: {
    ...row("PUT", "/v1/acl/token/:accessor/clone", "write", "acl:write", "Creates a token with the same permissions."),
    body: "optional",
  },
  logoutConsul: {
    method: "PUT",
    path: "/v1/acl/logout",
    kind: "write",
    capability: "none",
    summary: "Deletes the caller's own token, if a login created it.",
  },
  listConsulPolicies: row("GET", "/v1/acl/policies", "read", "acl:read", "Lists policies."),
  createConsulPolicy: shared("PUT", "/v1/acl/policy", "Creates a policy."),
  readConsulPolicyByName: row("GET", "/v1/acl/policy/name/:name+", "read", "acl:read", "Reads a policy by its name."),
  readConsulPolicy: row("GET", "/v1/acl/policy/:id", "read", "acl:read", "Reads a policy."),
  updateConsulPolicy: shared("PUT", "/v1/acl/policy/:id", "Changes a policy."),
  deleteConsulPolicy: shared("DELETE", "/v1/acl/policy/:id", "Deletes a policy."),
  listConsulRoles: row("GET", "/v1/acl/roles", "read", "acl:read", "Lists roles."),
  createConsulRole: shared("PUT", "/v1/acl/role", "Creates a role."),
  readConsulRoleByName: row("GET", "/v1/acl/role/name/:name+", "read", "acl:read", "Reads a role by its name."),
  readConsulRole: row("GET", "/v1/acl/role/:id", "read", "acl:read", "Reads a role."),
  updateConsulRole: shared("PUT", "/v1/acl/role/:id", "Changes a role."),
  deleteConsulRole: shared("DELETE", "/v1/acl/role/:id", "Deletes a role."),
  listConsulAuthMethods: row("GET", "/v1/acl/auth-methods", "read", "acl:read", "Lists auth methods."),
  createConsulAuthMethod: shared("PUT", "/v1/acl/auth-method", "Creates an auth method of type jwt or oidc."),
  readConsulAuthMethod: row("GET", "/v1/acl/auth-method/:name", "read", "acl:read", "Reads an auth method."),
  updateConsulAuthMethod: shared("PUT", "/v1/acl/auth-method/:name", "Changes an auth method."),
  deleteConsulAuthMethod: shared(
    "DELETE",
    "/v1/acl/auth-method/:name",
    "Deletes an auth method, with its binding rules and all tokens that it has issued.",
  ),
  listConsulBindingRules: row("GET", "/v1/acl/binding-rules", "read", "acl:read", "Lists binding rules."),
  createConsulBindingRule: shared(
    "PUT",
    "/v1/acl/binding-rule",
    "Creates a binding rule, which grants permissions to logins.",
  ),
  readConsulBindingRule: row("GET", "/v1/acl/binding-rule/:id", "read", "acl:read", "Reads a binding rule."),
  updateConsulBindingRule: shared("PUT", "/v1/acl/binding-rule/:id", "Changes a binding rule."),
  deleteConsulBindingRule: shared("DELETE", "/v1/acl/binding-rule/:id", "Deletes a binding rule."),
  loginConsul: login("/v1/acl/login", "Exchanges a JWT that an auth method trusts for a token."),
  beginConsulOidc: login("/v1/acl/oidc/auth-url", "Starts an OIDC login, and returns the provider's URL."),
  completeConsulOidc: login("/v1/acl/oidc/callback", "Completes an OIDC login, and returns a token."),
});

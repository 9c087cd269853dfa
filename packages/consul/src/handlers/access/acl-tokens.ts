import { checkedBootstrapSecret, expirationOf, newToken, replicationRecord, replicationStatus } from "@steppe/access";
import { revokeTokens } from "@steppe/leader";
import type { HandlersOf, ServerContext } from "@steppe/server-context";
import { followedRegion, type ParsedRequest, placeholderToken, type WriteResult } from "@steppe/pipeline";
import { isUUID, SteppeError } from "@steppe/shared";
import { blockedAccessors, type ReadView } from "@steppe/state";
import { DESCRIPTION_CHARACTERS_MAX, type AclToken, type ConsulTokenGrants, TokenType } from "@steppe/structs";

import { admitGrants, admitRoles, policyOf } from "../../access/admission.js";
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID } from "../../access/grants.js";
import { type ConsulIdentity, permissionsOf } from "../../access/identity.js";
import type { aclEndpoints } from "../../endpoints/access.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";

/** @throws `aclDisabled` if ACLs are off */
export function requireAcl({ acl }: Pick<ServerContext, "acl">): void {
  if (!acl.enabled) throw errors.aclDisabled();
}

type Names =
  | ("bootstrapConsulAcl" | "readAclReplication" | "listConsulTokens" | "createConsulToken" | "readOwnConsulToken")
  | ("readConsulToken" | "updateConsulToken" | "deleteConsulToken" | "cloneConsulToken" | "logoutConsul");

export const aclTokenHandlers: Pick<HandlersOf<typeof aclEndpoints>, Names> = {
  bootstrapConsulAcl: async (context, request) => {
    requireAcl(context);
    const secret = new Fields(request.body ?? {}).text("BootstrapSecret");
    const fields = { Name: "Bootstrap Token (Global Management)", Type: TokenType.management, Global: true };
    const chosen = secret === "" ? {} : { SecretID: checkedBootstrapSecret(secret) };
    const token = newToken(
      context.random,
      { ...fields, Policies: null, Roles: null, ...chosen },
      context.clock.nowMs(),
    );
    const resetIndex = await context.acl.takeBootstrapReset();
    await context.propose("aclBootstrap", { token, resetIndex }).catch(rethrowAlreadyBootstrapped);
    return { data: tokenView(context.state, storedToken(context.state, token.AccessorID), true) };
  },

  readAclReplication: (context) => {
    const [region, nowMs] = [followedRegion(context), context.clock.nowMs()];
    const { UpToDate, Error: message, FailingSinceMs, LastErrorMs } = replicationStatus(context);
    const { SourceID, Seen } = replicationRecord(context.state);
    const indexOf = (table: string): number => Seen[table]?.[SourceID] ?? 0;
    const timeText = (ms: number): string => (ms === 0 ? "0001-01-01T00:00:00Z" : new Date(ms).toISOString());
    return {
      data: {
        Enabled: region !== undefined,
        // Replication runs on the leader.
        Running: region !== undefined && context.raft.leaderId() !== 0,
        SourceDatacenter: region ?? context.config.region,
        ReplicationType: "tokens",
        ReplicatedIndex: indexOf("consul-policies"),
        ReplicatedRoleIndex: indexOf("consul-roles"),
        ReplicatedTokenIndex: indexOf("tokens"),
        LastSuccess: timeText(region !== undefined && UpToDate ? nowMs : SourceID === "" ? 0 : FailingSinceMs),
        LastError: timeText(message === "" ? LastErrorMs : nowMs),
        LastErrorMessage: message,
      },
    };
  },

  listConsulTokens: (view, { query }, context) => {
    requireAcl(context);
    const [policy, role] = [query.get("policy") ?? "", query.get("role") ?? ""];
    const rows = [ANONYMOUS_TOKEN, ...view.scan("aclTokens")].filter((token) => {
      const grants = grantsOf(view, token);
      return (policy === "" || grants.Policies.includes(policy)) && (role === "" || grants.Roles.includes(role));
    });
    return { data: rows.map((token) => tokenView(view, token, false)), index: view.tableIndex(...TOKEN_TABLES) };
  },

  createConsulToken: async (context, request) => {
    requireAcl(context);
    const fields = new Fields(request.body ?? {});
    const accessor = uuidOf(fields, "AccessorID");
    if (accessor !== undefined && (accessor === ANONYMOUS_ACCESSOR || context.state.get("aclTokens", accessor)))
      throw errors.invalidAcl({ kind: "token", reason: `AccessorID ${accessor} is already in use` });
    if (accessor !== undefined && blockedAccessors(context.state).includes(accessor))
      throw errors.invalidAcl({ kind: "token", reason: `AccessorID ${accessor} is blocked: use another` });
    return makeToken(context, fields, grantsIn(context.state, fields), accessor);
  },

  readOwnConsulToken: (view, { identity, query }, context) => {
    requireAcl(context);
    const { authenticated, token, grantingPolicies: granting } = identity as ConsulIdentity;
    const own = authenticated && token !== undefined ? token : ANONYMOUS_TOKEN;
    const expanded = query.has("expanded") && query.get("expanded") !== "false";
    const rules = expanded ? { ExpandedPolicies: granting, AgentACLDefaultPolicy: "deny" } : {};
    return {
      data: { ...tokenView(view, own, true), ...rules },
      index: view.tableIndex(...TOKEN_TABLES, "aclPolicies", "aclRoles"),
    };
  },

  readConsulToken: (view, request, context) => {
    requireAcl(context);
    const token = storedToken(view, request.params.accessor);
    const secret = permissionsOf(request).allows("acl", "write", "");
    return { data: tokenView(view, token, secret), index: view.tableIndex(...TOKEN_TABLES) };
  },

  updateConsulToken: (context, request) => {
    requireAcl(context);
    return changeToken(context, request);
  },

  deleteConsulToken: async (context, { params }) => {
    requireAcl(context);
    if (params.accessor === ANONYMOUS_ACCESSOR)
      throw errors.aclImmutable({ kind: "token", name: "the anonymous token" });
    const { AccessorID } = storedToken(context.state, params.accessor);
    await revokeTokens(context, [AccessorID]);
    return { data: true };
  },

  cloneConsulToken: async (context, request) => {
    requireAcl(context);
    const original = storedToken(context.state, request.params.accessor);
    const { ExpirationTime, Global } = original;
    if (ExpirationTime !== null && Date.parse(ExpirationTime) <= context.clock.nowMs())
      throw errors.aclMissing({ kind: "token", name: original.AccessorID });
    // Only the description can differ: a clone must not outlive its original or be valid in more regions.
    const Name = descriptionOf(new Fields(request.body ?? {})) || original.Name;
    const clone = { Name, Global: Global || original === ANONYMOUS_TOKEN, ExpirationTime };
    return storeNewToken(context, clone, grantsOf(context.state, original));
  },

  logoutConsul: async (context, { identity }) => {
    requireAcl(context);
    const { authenticated, token } = identity as ConsulIdentity;
    if (!authenticated || token === undefined) throw errors.tokenUnknown();
    // Only a token from a login can log out. Any other token must be deleted.
    if (context.state.get("consulTokenGrants", token.AccessorID)?.AuthMethod === undefined) throw errors.notLoggedIn();
    await revokeTokens(context, [token.AccessorID]);
    return { data: true };
  },
};

const TOKEN_TABLES = ["aclTokens", "consulTokenGrants", "consulPolicies", "consulRoles"] as const;

function rethrowAlreadyBootstrapped(error: unknown): never {
  if (!(error instanceof SteppeError) || error.code !== "aclBootstrapped") throw error;
  const [index = "0"] = /\d+/.exec(error.message) ?? [];
  throw errors.aclBootstrapped({ index }, error);
}

/** Represents callers without a token. Their grants are stored under its accessor ID. */
const ANONYMOUS_TOKEN = placeholderToken({
  AccessorID: ANONYMOUS_ACCESSOR,
  SecretID: "anonymous",
  Name: "Anonymous Token",
  Policies: null,
});

/** @throws `aclMissing` */
function storedToken(view: ReadView, accessor: string): AclToken {
  const token = accessor === ANONYMOUS_ACCESSOR ? ANONYMOUS_TOKEN : view.get("aclTokens", accessor);
  if (token === undefined) throw errors.aclMissing({ kind: "token", name: accessor });
  return token;
}

function grantsOf(view: ReadView, token: AclToken): ConsulTokenGrants {
  const nothing = {
    Policies: [],
    Roles: [],
    ServiceIdentities: [],
    NodeIdentities: [],
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  const grants = view.get("consulTokenGrants", token.AccessorID) ?? { AccessorID: token.AccessorID, ...nothing };
  // A management token of Nomad's API has no stored link to the policy.
  const isImplicit = token.Type === TokenType.management && !grants.Policies.includes(GLOBAL_MANAGEMENT_ID);
  return isImplicit ? { ...grants, Policies: [GLOBAL_MANAGEMENT_ID, ...grants.Policies] } : grants;
}

function grantsIn(view: ReadView, fields: Fields): Omit<ConsulTokenGrants, "AccessorID"> {
  return { ...admitGrants(view, fields), Roles: admitRoles(view, fields), CreateIndex: 0, ModifyIndex: 0 };
}

/** A token with the global-management policy is a management token in every API. */
const typeOf = (grants: Pick<ConsulTokenGrants, "Policies">): string =>
  grants.Policies.includes(GLOBAL_MANAGEMENT_ID) ? TokenType.management : TokenType.client;

function makeToken(
  context: ServerContext,
  fields: Fields,
  grants: Omit<ConsulTokenGrants, "AccessorID">,
  accessor: string | undefined,
): Promise<WriteResult> {
  const secret = uuidOf(fields, "SecretID");
  const given = {
    ExpirationTTL: fields.durationNs("ExpirationTTL"),
    ExpirationTime: fields.text("ExpirationTime") || null,
  };
  const token = {
    Name: descriptionOf(fields),
    Global: !fields.bool("Local"),
    ...expirationOf(given, context.clock.nowMs(), context.acl),
    ...(accessor === undefined ? {} : { AccessorID: accessor }),
    ...(secret === undefined ? {} : { SecretID: secret }),
  };
  return storeNewToken(context, token, grants);
}

async function storeNewToken(
  context: ServerContext,
  fields: Omit<Parameters<typeof newToken>[1], "Type" | "Policies" | "Roles">,
  grants: Omit<ConsulTokenGrants, "AccessorID">,
): Promise<WriteResult> {
  const region = followedRegion(context);
  if (fields.Global && region !== undefined) throw errors.globalToken({ region });
  const permissions = { Type: typeOf(grants), Policies: null, Roles: null };
  const token = newToken(context.random, { ...fields, ...permissions }, context.clock.nowMs());
  const { AccessorID } = token;
  await context.propose("consulTokenSet", { token, grants: { ...grants, AccessorID }, checkIndex: 0 });
  return { data: tokenView(context.state, storedToken(context.state, AccessorID), true) };
}

/** Updates a token's description and grants. Its secret, expiration time and locality cannot change. */
async function changeToken(context: ServerContext, request: ParsedRequest<"accessor">): Promise<WriteResult> {
  const { state } = context;
  const existing = storedToken(state, request.params.accessor);
  const { AccessorID } = existing;
  const fields = new Fields(request.body).matching("AccessorID", AccessorID);
  checkUnchanged(fields, existing);
  const secret = fields.text("SecretID");
  if (secret !== "" && secret !== existing.SecretID)
    throw errors.aclImmutable({ kind: "token", name: `the SecretID of ${AccessorID}` });
  const method = state.get("consulTokenGrants", AccessorID)?.AuthMethod;
  const grants = { ...grantsIn(state, fields), AccessorID, ...(method === undefined ? {} : { AuthMethod: method }) };
  const anonymous = AccessorID === ANONYMOUS_ACCESSOR;
  if (anonymous && typeOf(grants) === TokenType.management)
    throw errors.invalidAcl({ kind: "token", reason: "the anonymous token cannot have global-management" });
  // A token that was created through the Nomad API keeps its permissions there.
  const changed = { ...existing, Name: descriptionOf(fields), Type: typeOf(grants) };
  await context.propose("consulTokenSet", {
    token: anonymous ? null : changed,
    grants: anonymous ? { ...grants, Description: changed.Name } : grants,
    checkIndex: existing.ModifyIndex,
  });
  return { data: tokenView(state, storedToken(state, AccessorID), true) };
}

/**
 * Rejects changes of locality and expiration time. Ignoring them would let the caller believe that they took effect.
 * @throws `invalidAcl`
 */
function checkUnchanged(fields: Fields, { AccessorID, Global, ExpirationTime }: AclToken): void {
  if (AccessorID === ANONYMOUS_ACCESSOR) return;
  if (fields.has("Local") && fields.bool("Local") === Global)
    throw errors.invalidAcl({ kind: "token", reason: `cannot toggle local mode of ${AccessorID}` });
  // Go's zero time is before 1970, and means that the field is not set.
  const endMs = Date.parse(fields.text("ExpirationTime"));
  if (endMs > 0 && endMs !== Date.parse(ExpirationTime ?? ""))
    throw errors.invalidAcl({ kind: "token", reason: `cannot change expiration time of ${AccessorID}` });
}

/** @throws `invalidAcl` */
function uuidOf(fields: Fields, name: string): string | undefined {
  const value = fields.text(name);
  if (value === "") return undefined;
  if (!isUUID(value)) throw errors.invalidAcl({ kind: "token", reason: `${name} must be a UUID in lower case` });
  return value;
}

function descriptionOf(fields: Fields): string {
  const description = fields.text("Description");
  if (description.length > DESCRIPTION_CHARACTERS_MAX)
    throw errors.invalidAcl({ kind: "token", reason: `Description is longer than ${DESCRIPTION_CHARACTERS_MAX}` });
  return description;
}

/** A token as clients see it. `withSecret` is for callers that own the token or could change it anyway. */
export function tokenView(view: ReadView, token: AclToken, withSecret: boolean): Record<string, unknown> {
  const grants = grantsOf(view, token);
  const { AccessorID, SecretID, Name, Global, CreateTime, ExpirationTime, Hash, CreateIndex, ModifyIndex } = token;
  const ifAny = (name: string, list: readonly unknown[]): object => (list.length === 0 ? {} : { [name]: list });
  return {
    AccessorID,
    SecretID: withSecret ? SecretID : "<hidden>",
    Description: token === ANONYMOUS_TOKEN ? (grants.Description ?? Name) : Name,
    ...ifAny(
      "Policies",
      grants.Policies.flatMap((id) => link(policyOf(view, id))),
    ),
    ...ifAny(
      "Roles",
      grants.Roles.flatMap((id) => link(view.get("consulRoles", id))),
    ),
    ...ifAny("ServiceIdentities", grants.ServiceIdentities.map(serviceIdentityView)),
    ...ifAny("NodeIdentities", grants.NodeIdentities),
    ...ifAny("TemplatedPolicies", grants.TemplatedPolicies ?? []),
    ...(grants.AuthMethod === undefined ? {} : { AuthMethod: grants.AuthMethod }),
    Local: !Global,
    ...(ExpirationTime === null ? {} : { ExpirationTime }),
    CreateTime,
    Hash: Hash ?? "",
    CreateIndex,
    ModifyIndex,
  };
}

export const link = (row: { readonly ID: string; readonly Name: string } | undefined): object[] =>
  row === undefined ? [] : [{ ID: row.ID, Name: row.Name }];

/** Consul omits an empty list of datacenters, and Ansible compares identities whole. */
export const serviceIdentityView = ({
  ServiceName,
  Datacenters,
}: ConsulTokenGrants["ServiceIdentities"][number]): object =>
  Datacenters?.length ? { ServiceName, Datacenters } : { ServiceName };

import { revokeTokens } from "@steppe/leader";
import { blockedAccessors, formatTimestamp, type ReadView } from "@steppe/state";
import {
  AclBootstrapRequestSchema,
  type AclToken,
  AclTokenRequestSchema,
  AclTokenSchema,
  decode,
  OneTimeExchangeRequestSchema,
  type OneTimeToken,
  redacted,
  REGIONS_LOG_VERSION,
  TokenType,
} from "@steppe/structs";

import { aclErrors, admitToken, newToken, replicationRecord } from "@steppe/access";
import { requiredLogVersion } from "@steppe/peers";
import { errorMessage, isUUID } from "@steppe/shared";
import type { ServerContext } from "@steppe/server-context";
import { followedRegion, listSource, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";
import { errors as regionErrors } from "../regions/errors.js";
import { blockToken } from "../regions/regions.js";
import { writeResult } from "../response-meta.js";
import { forwardWrite } from "./forward-write.js";

const ONE_TIME_MS = 10 * 60_000;

/** @throws 400 if ACLs are off */
export function requireAcl({ acl }: Pick<ServerContext, "acl">): void {
  if (!acl.enabled) throw aclErrors.disabled();
}

function stub(token: AclToken): Omit<AclToken, "ExpirationTTL" | "SecretID"> {
  const { ExpirationTTL: _ttl, SecretID: _secret, ...rest } = redacted(AclTokenSchema, token);
  return rest;
}

/** A token keeps the names that its roles had when it was written, and its links to deleted roles. */
function withCurrentRoles(view: ReadView, token: AclToken): AclToken {
  if (token.Roles === null) return token;
  const roles = token.Roles.flatMap(({ ID }) => view.get("aclRoles", ID) ?? []);
  return { ...token, Roles: roles.map(({ ID, Name }) => ({ ID, Name })) };
}

const [ALL_TOKENS, GLOBAL_TOKENS] = [false, true].map((onlyGlobal) =>
  listSource({
    table: "aclTokens",
    order: "created",
    namespaced: false,
    stub,
    datum: stub,
    variant: onlyGlobal ? "global" : "",
    ...(onlyGlobal ? { where: (token: AclToken) => token.Global } : {}),
  }),
) as [ReturnType<typeof listSource>, ReturnType<typeof listSource>];

/** ACL tokens: create, read, update and delete. */
export const aclTokenHandlers = {
  bootstrapAcl: async (context, { body }) => {
    requireAcl(context);
    const { BootstrapSecret: secret } = decode(AclBootstrapRequestSchema, body ?? {});
    const fields = { Name: "Bootstrap Token", Type: TokenType.management, Policies: null, Roles: null, Global: true };
    if (secret !== "" && !isUUID(secret)) throw errors.bootstrapSecret();
    const chosen = secret === "" ? {} : { SecretID: secret };
    const token = newToken(context.random, { ...fields, ...chosen }, context.clock.nowMs());
    const resetIndex = await context.acl.takeBootstrapReset();
    const { index, result } = await context.propose("aclBootstrap", { token, resetIndex });
    context.logger.info("acl: the first management token was made", { accessor: token.AccessorID });
    return { data: result.rows[0], index };
  },

  listAclTokens: (_view, { query }, context) => {
    requireAcl(context);
    return query.bool("global") ? GLOBAL_TOKENS : ALL_TOKENS;
  },

  createAclToken: (context, request) => putToken(context, request, undefined),

  getOwnAclToken: (view, { identity }) => {
    if (!identity.token) throw aclErrors.tokenNotFound();
    return { row: withCurrentRoles(view, identity.token), index: identity.token.ModifyIndex };
  },

  createOneTimeToken: async (context, { identity }) => {
    requireAcl(context);
    const accessorID = identity.token?.AccessorID ?? "";
    if (!context.state.get("aclTokens", accessorID)) throw aclErrors.permissionDenied();
    const token: OneTimeToken = {
      OneTimeSecretID: context.random.uuid(),
      AccessorID: accessorID,
      ExpiresAt: formatTimestamp(context.clock.nowMs() + ONE_TIME_MS),
      CreateIndex: 0,
      ModifyIndex: 0,
    };
    const { index } = await context.propose("oneTimeTokenUpsert", { token });
    return writeResult(index, { OneTimeToken: { ...token, CreateIndex: index, ModifyIndex: index } });
  },

  exchangeOneTimeToken: async (context, { body }) => {
    requireAcl(context);
    const { OneTimeSecretID: secretID } = decode(OneTimeExchangeRequestSchema, body ?? {});
    const [oneTime] = context.state.byIndex("oneTimeTokens", "bySecret", secretID);
    if (!oneTime || Date.parse(oneTime.ExpiresAt) <= context.clock.nowMs()) throw aclErrors.permissionDenied();
    const accessorID = oneTime.AccessorID;
    const { index } = await context.propose("oneTimeTokenExchange", { accessorID, secretID });
    const token = context.state.get("aclTokens", accessorID);
    if (!token) throw aclErrors.permissionDenied();
    return writeResult(index, { Token: token });
  },

  getAclToken: (view, { params, identity }, context) => {
    requireAcl(context);
    const own = identity.token?.AccessorID === params.accessor;
    if (!identity.management && !own) throw aclErrors.permissionDenied();
    const row = view.get("aclTokens", params.accessor);
    const index = view.rowIndex("aclTokens", params.accessor);
    return row ? { row: withCurrentRoles(view, row), index } : { missing: "ACL token not found", index };
  },

  updateAclToken: (context, request) => putToken(context, request, request.params.accessor),

  deleteAclToken: async (context, request) => {
    requireAcl(context);
    const { accessor } = request.params;
    const existing = context.state.get("aclTokens", accessor);
    if (!existing) throw aclErrors.tokensMissing({ ids: accessor });
    const region = existing.Global ? followedRegion(context) : undefined;
    if (region !== undefined) return deleteInRegion(context, request, region);
    return { index: await revokeTokens(context, [accessor]) };
  },
} satisfies Partial<Handlers>;

/** A token that has leaked must not stay valid here only because the authoritative region is down, or lacks it. */
async function deleteInRegion(
  context: ServerContext,
  request: ParsedRequest<"accessor">,
  region: string,
): Promise<WriteResult> {
  const { state, config } = context;
  const { accessor } = request.params;
  if (replicationRecord(state).Kept["tokens"]?.includes(accessor) === true) {
    await blockToken(context, accessor);
    return { index: state.index };
  }
  const failed = (error: unknown): WriteResult => ({ status: 502, text: errorMessage(error) });
  const result = await forwardWrite(context, request, region).catch(failed);
  const canBlock = requiredLogVersion(state) >= REGIONS_LOG_VERSION && state.get("aclTokens", accessor) !== undefined;
  if ((result.status ?? 200) < 500 || !canBlock) return result;
  await blockToken(context, accessor);
  throw regionErrors.onlyBlocked({ own: config.region, region, reason: result.text ?? "" });
}

/** Creates a token, or updates the one that the body or the path names. */
async function putToken(
  context: ServerContext,
  request: ParsedRequest,
  accessor: string | undefined,
): Promise<WriteResult> {
  requireAcl(context);
  const input = decode(AclTokenRequestSchema, request.body ?? {});
  if (accessor !== undefined && input.AccessorID !== accessor) throw aclErrors.tokenMismatch();
  const existing = input.AccessorID === "" ? undefined : context.state.get("aclTokens", input.AccessorID);
  // A token that is imported from elsewhere keeps both of its IDs, so that its users need no new secret.
  const imported = accessor !== undefined && !existing && input.SecretID !== "";
  if (input.AccessorID !== "" && !existing && !imported) throw aclErrors.tokenNotFound();
  if (imported && blockedAccessors(context.state).includes(input.AccessorID)) throw regionErrors.tokenBlocked();
  const region = (existing?.Global ?? input.Global) ? followedRegion(context) : undefined;
  if (region !== undefined) return forwardWrite(context, request, region);
  const { state, clock, random, acl } = context;
  const token = admitToken({ view: state, clock, random, acl }, input, existing);
  // The update is based on the current row, so it must fail if that changes meanwhile.
  const checkIndex = existing?.ModifyIndex ?? 0;
  const { index, result } = await context.propose("aclTokenUpsert", { tokens: [token], checkIndex });
  return { data: result.rows[0], index };
}

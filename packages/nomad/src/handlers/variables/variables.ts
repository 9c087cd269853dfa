import { formatDuration, nowNs, parseDuration } from "@steppe/shared";
import { variableKey, type VariableResult } from "@steppe/state";
import {
  decode,
  type EncryptedVariable,
  redacted,
  type VariableLock,
  type VariableMetadata,
  VariableMetadataSchema,
  VariableRequestSchema,
} from "@steppe/structs";

import { awaitActiveKey, decryptItems, encryptItems, type Items } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { listSource, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";
import { variableErrors } from "./errors.js";

const PATH = /^[a-zA-Z0-9_~/-]{1,128}$/;
const BYTES_MAX = 64 * 1024;
const LOCK_DEFAULT = "15s";
const [TTL_MIN_NS, TTL_MAX_NS] = [10e9, 24 * 3600e9];

const LIST = listSource({
  table: "variables",
  order: "namespace",
  stub: (row) => metadata(row, false),
  datum: (row) => ({ VariableMetadata: metadata(row, false) }),
  allowed: (identity, row) => identity.allowsVariable("list", row.Namespace, row.Path),
});

/** Variables. Their items are encrypted before they are proposed, and decrypted for callers that may read them. */
export const variableHandlers = {
  listVariables: () => LIST,

  getUnnamedVariable: () => {
    throw variableErrors.pathMissing();
  },

  getVariable: (view, request, { keyring }) => {
    const { namespace, params, identity } = request;
    if (!identity.allowsVariable("read", namespace, params.path)) throw errors.permissionDenied();
    const key = variableKey(namespace, params.path);
    const row = view.get("variables", key);
    if (!row) return { missing: "variable not found", index: view.rowIndex("variables", key) };
    const writer = identity.allowsVariable("write", namespace, params.path);
    return { data: { ...metadata(row, writer), Items: decryptItems(keyring, row) }, index: row.ModifyIndex };
  },

  putVariable: async (context, request) => {
    const { query, namespace, params } = request;
    checkName(namespace, params.path);
    if (!request.identity.allowsVariable("write", namespace, params.path)) throw errors.permissionDenied();
    const modes = ["lock-acquire", "lock-renew", "lock-release", "cas"].filter((mode) => query.has(mode));
    if (modes.length > 1) throw variableErrors.lockModes();
    const body = decode(VariableRequestSchema, request.body ?? {});
    if (modes[0] === "lock-acquire") return acquire(context, request, body.Items, body.Lock);
    if (modes[0] === "lock-renew") return renew(context, request, lockIDOf(body.Lock));
    if (modes[0] === "lock-release") return release(context, request, lockIDOf(body.Lock));
    if (body.Items === null || Object.keys(body.Items).length === 0) throw variableErrors.itemsMissing();
    const variable = await newVariable(context, namespace, params.path, body.Items);
    const lockID = body.Lock?.ID ?? "";
    const { region } = context.config;
    const payload = { variable, checkIndex: casOf(request), lockID, region };
    const { index, result } = await context.propose("variableSet", payload);
    if (result.conflict) return conflict(context, request, result, index);
    return stored(context, result, index);
  },

  deleteVariable: async (context, request) => {
    const { namespace, params, identity } = request;
    if (!identity.allowsVariable("destroy", namespace, params.path)) throw errors.permissionDenied();
    const payload = { namespace, path: params.path, checkIndex: casOf(request), lockID: "" };
    const { index, result } = await context.propose("variableDelete", payload);
    if (result.conflict) return conflict(context, request, result, index);
    return { status: 204, index };
  },
} satisfies Partial<Handlers>;

type VariableRequest = ParsedRequest<"path">;

/** A variable's metadata. Only writers see the lock's ID, because knowing it is equivalent to holding the lock. */
function metadata(row: VariableMetadata, writer: boolean): VariableMetadata {
  const { Namespace, Path, Lock, CreateIndex, CreateTime, ModifyIndex, ModifyTime } = row;
  const all = { Namespace, Path, Lock, CreateIndex, CreateTime, ModifyIndex, ModifyTime };
  return writer ? all : redacted(VariableMetadataSchema, all);
}

export function checkName(namespace: string, path: string): void {
  if (namespace === "*") throw variableErrors.wildcard();
  if (!PATH.test(path)) throw variableErrors.pathInvalid({ path });
  if (path !== "nomad" && !path.startsWith("nomad/")) return;
  if (!/^nomad\/(jobs|job-templates|registries)(\/|$)/.test(path)) throw variableErrors.pathReserved();
}

function casOf({ query }: VariableRequest): number | null {
  const value = query.get("cas");
  if (value === undefined) return null;
  if (!/^\d{1,15}$/.test(value)) throw variableErrors.cas({ value });
  return Number(value);
}

export async function newVariable(
  context: ServerContext,
  namespace: string,
  path: string,
  items: Items,
): Promise<EncryptedVariable> {
  let bytes = 0;
  for (const [key, value] of Object.entries(items)) bytes += Buffer.byteLength(key) + Buffer.byteLength(value);
  if (bytes > BYTES_MAX) throw variableErrors.tooLarge({ limitKiB: BYTES_MAX / 1024 });
  await awaitActiveKey(context);
  const now = nowNs(context.clock);
  return {
    Namespace: namespace,
    Path: path,
    Lock: null,
    FreeAtMs: 0,
    CreateIndex: 0,
    CreateTime: now,
    ModifyIndex: 0,
    ModifyTime: now,
    ...encryptItems(context.keyring, namespace, path, items),
  };
}

/**
 * Responds with the row that this write produced. With a later writer's index, the client's next check-and-set would
 * overwrite that write.
 */
function stored({ keyring }: ServerContext, { row }: VariableResult, index: number): WriteResult {
  return row ? { data: { ...metadata(row, true), Items: decryptItems(keyring, row) }, index } : { index };
}

/** The 409 response with the conflicting variable. It has the items if the caller may read them. */
function conflict(
  { keyring }: ServerContext,
  { identity }: VariableRequest,
  { conflict: row }: VariableResult,
  index: number,
): WriteResult {
  if (!row) return { status: 409 };
  const reader = identity.allowsVariable("read", row.Namespace, row.Path);
  const Items = reader ? decryptItems(keyring, row) : null;
  return { status: 409, text: JSON.stringify({ ...metadata(row, false), Items }), index: row.ModifyIndex || index };
}

/** The 409 response if another caller holds the lock. It reveals nothing else about the variable. */
function locked({ namespace, params }: VariableRequest): WriteResult {
  const none = { CreateIndex: 0, CreateTime: 0, ModifyIndex: 0, ModifyTime: 0, Items: null };
  return { status: 409, text: JSON.stringify({ Namespace: namespace, Path: params.path, Lock: null, ...none }) };
}

type LockInput = { TTL?: unknown; LockDelay?: unknown; ID: string } | null;

function lockIDOf(lock: LockInput): string {
  if (!lock?.ID) throw variableErrors.lockIDMissing();
  return lock.ID;
}

async function acquire(
  context: ServerContext,
  request: VariableRequest,
  items: Items | null,
  input: LockInput,
): Promise<WriteResult> {
  const lock: VariableLock = {
    TTL: lockDuration(input?.TTL, "TTL", TTL_MIN_NS),
    LockDelay: lockDuration(input?.LockDelay, "LockDelay", 0),
    ID: input?.ID || context.random.uuid(),
  };
  const variable = { ...(await newVariable(context, request.namespace, request.params.path, items ?? {})), Lock: lock };
  const nowMs = context.duties.timeForLockMs(variable.Namespace, variable.Path);
  const payload = { variable, withItems: items !== null, nowMs, region: context.config.region };
  const { index, result } = await context.propose("variableLockAcquire", payload);
  if (result.conflict) return locked(request);
  return stored(context, result, index);
}

async function renew(context: ServerContext, request: VariableRequest, lockID: string): Promise<WriteResult> {
  const { namespace, params } = request;
  const row = context.state.get("variables", variableKey(namespace, params.path));
  if (row?.Lock?.ID !== lockID) return locked(request);
  if (!context.duties.renewLock(namespace, params.path)) return locked(request);
  return Promise.resolve({ data: metadata(row, true) });
}

async function release(context: ServerContext, request: VariableRequest, lockID: string): Promise<WriteResult> {
  const { namespace, params } = request;
  const payload = { namespace, path: params.path, lockID, freeAtMs: 0 };
  const { index, result } = await context.propose("variableLockRelease", payload);
  if (!result.released) return locked(request);
  return result.row ? { data: { ...metadata(result.row, true), Items: {} }, index } : { index };
}

function lockDuration(value: unknown, field: string, minNs: number): string {
  if (value === null || value === undefined || value === "" || value === 0) return LOCK_DEFAULT;
  const ns = typeof value === "number" ? value : typeof value === "string" ? parseDuration(value) : undefined;
  if (ns === undefined || ns < minNs || ns > TTL_MAX_NS)
    throw variableErrors.lockDuration({ field, min: formatDuration(minNs), max: formatDuration(TTL_MAX_NS) });
  return formatDuration(ns);
}

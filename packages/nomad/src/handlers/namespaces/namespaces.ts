import { errorMessage } from "@steppe/shared";
import { findReopenedName, stateErrors } from "@steppe/state";
import { decode, type Namespace, NamespaceSchema, JobStatus, ownedName } from "@steppe/structs";

import { contentHash, regionCredential, secretOf } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { authoritativeRegion, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import { checkLengths, NAMESPACE_FIELDS } from "@steppe/structs/fields";
import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";

const NAMESPACE_NAME = /^[a-zA-Z0-9-]{1,128}$/;
const SERVICE_PATTERN = /^[a-zA-Z0-9_.*-]{1,128}$/;
const NETWORK_CALLERS_MAX = 64;
const SERVICE_PATTERNS_MAX = 256;
const UNFINISHED = `Status != "${JobStatus.dead}" or (Type == "service" and Stop == false)`;
const RUNNING_JOBS = `jobs?filter=${encodeURIComponent(UNFINISHED)}`;

export const namespaceHandlers = {
  listNamespaces: (view, { identity, query }) => {
    const prefix = query.get("prefix") ?? "";
    const rows = [...view.scan("namespaces", { prefix })].filter((row) => identity.knowsNamespace(row.Name));
    return { rows, index: view.tableIndex("namespaces") };
  },

  createNamespace: (context, request) => putNamespace(context, request, undefined),

  getNamespace: (view, { identity, params }) => {
    if (!identity.knowsNamespace(params.name)) throw errors.permissionDenied();
    const row = view.get("namespaces", params.name);
    const index = view.rowIndex("namespaces", params.name);
    return row ? { row, index } : { missing: "Namespace not found", index };
  },

  putNamespace: (context, request) => putNamespace(context, request, request.params.name),

  deleteNamespace: async (context, request) => {
    const { params } = request;
    if (params.name === "default") throw errors.namespaceDefault();
    await checkUnusedInOtherRegions(context, request, params.name);
    const { index } = await context.propose("namespaceDelete", {
      names: [params.name],
      region: context.config.region,
    });
    return { index };
  },
} satisfies Partial<Handlers>;

async function putNamespace(
  context: ServerContext,
  request: ParsedRequest,
  pathName: string | undefined,
): Promise<WriteResult> {
  const row = admitNamespace(request.body ?? {}, pathName);
  const reopened = findReopenedName(context.state, row);
  if (reopened) throw errors.reservationNeeded(reopened);
  const { index } = await context.propose("namespaceUpsert", { namespaces: [row] });
  return { index };
}

/** Validates a request body and returns the namespace to store. @throws 400 */
export function admitNamespace(body: unknown, pathName?: string): Namespace {
  const namespace: Namespace = decode(NamespaceSchema, body);
  if (pathName !== undefined && namespace.Name !== pathName) throw errors.namespaceMismatch();
  const { Name: name } = namespace;
  const refuse = (reason: string): Error => errors.namespaceInvalid({ name, reason });
  if (!NAMESPACE_NAME.test(name)) throw refuse(`invalid name "${name}". Must match regex ^[a-zA-Z0-9-]{1,128}$`);
  checkLengths(NAMESPACE_FIELDS, namespace, refuse);
  const pools = namespace.NodePoolConfiguration as { Allowed?: string[] | null; Denied?: string[] | null } | null;
  if ((pools?.Allowed?.length ?? 0) > 0 && (pools?.Denied?.length ?? 0) > 0)
    throw refuse("node pools may be allowed or denied, not both");
  const patterns = namespace.Capabilities?.ServiceNames ?? [];
  if (patterns.some((pattern) => ownedName(pattern) !== pattern.toLowerCase()))
    throw refuse("a sidecar's name belongs to its service: list the service in service_names");
  if (patterns.length > SERVICE_PATTERNS_MAX || !patterns.every((pattern) => SERVICE_PATTERN.test(pattern)))
    throw refuse(
      `service_names takes at most ${SERVICE_PATTERNS_MAX} patterns, which must match ${SERVICE_PATTERN.source}`,
    );
  const callers = namespace.Capabilities?.AllowNetworkFrom ?? [];
  if (callers.length > NETWORK_CALLERS_MAX || !callers.every((name) => /^(\*|[a-zA-Z0-9-]{1,128})$/.test(name)))
    throw refuse(`allow_network_from takes at most ${NETWORK_CALLERS_MAX} names of namespaces, or "*" for all`);
  const { CreateIndex: _created, ModifyIndex: _modified, Hash: _hash, ...content } = namespace;
  return { ...namespace, Hash: contentHash(content), CreateIndex: 0, ModifyIndex: 0 };
}

/**
 * Checks that no other region uses a namespace that the authoritative region is about to delete. An unreachable region
 * does not block the deletion, because it keeps its replica for as long as it needs it. @throws 409
 */
async function checkUnusedInOtherRegions(
  context: ServerContext,
  { source }: ParsedRequest,
  name: string,
): Promise<void> {
  const { regions, config, logger } = context;
  if (authoritativeRegion(context) !== config.region) return;
  const hasAny = async (region: string, list: string): Promise<boolean> => {
    const url = `/v1/${list}&namespace=${encodeURIComponent(name)}&per_page=1`;
    // The caller's token may be a local one, as that of root on a server is.
    const token = regionCredential(context, region) ?? secretOf(source);
    const { status, text } = await regions.call(region, { url, token });
    if (status === 200) return (JSON.parse(text) as unknown[]).length > 0;
    throw errors.regionRefused({ region, reason: text });
  };
  const conflictIn = async (region: string): Promise<Error | undefined> => {
    if (await hasAny(region, RUNNING_JOBS)) return stateErrors.namespaceInUse({ name, region });
    return (await hasAny(region, "vars?prefix=")) ? stateErrors.namespaceHasVariables({ name, region }) : undefined;
  };
  const warnUnreachable = (region: string, error: unknown): undefined =>
    void logger.warn(
      `namespace ${name} is deleted, although region ${region} did not report whether it is in use: ${errorMessage(error)}`,
    );
  const others = regions.names().filter((region) => region !== config.region);
  const conflicts = await Promise.all(
    others.map((region) => conflictIn(region).catch((error: unknown) => warnUnreachable(region, error))),
  );
  const conflict = conflicts.find((one) => one !== undefined);
  if (conflict !== undefined) throw conflict;
}

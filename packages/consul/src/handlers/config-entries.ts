import type { HandlersOf } from "@steppe/server-context";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ConfigEntry } from "@steppe/structs";

import { requirePermission, filterByAcl } from "../acl/identity.js";
import type { Access, Resource } from "../acl/rules.js";
import type { clusterEndpoints } from "../endpoints/cluster.js";
import { errors } from "../errors.js";
import { Fields } from "../fields.js";

/** The accepted kinds of config entries. Some concern only the service mesh, but clients store them anyway. */
const CONFIG_KINDS: ReadonlySet<string> = new Set([
  "service-defaults",
  "proxy-defaults",
  "service-resolver",
  "service-router",
  "service-splitter",
  "service-intentions",
  "mesh",
  "exported-services",
  "jwt-provider",
  "control-plane-request-limit",
]);

type Names = "setConfigEntry" | "listConfigEntries" | "readConfigEntry" | "deleteConfigEntry";

export const configEntryHandlers: Pick<HandlersOf<typeof clusterEndpoints>, Names> = {
  setConfigEntry: async (context, request) => {
    const cas = request.query.integer("cas");
    const entry = parseConfigEntry(request.body);
    requireEntry(request, "write", entry.Kind, entry.Name);
    const { result } = await context.propose("configEntrySet", {
      entry,
      ...(cas === undefined ? {} : { index: cas }),
    });
    return { data: result };
  },
  listConfigEntries: (view, request) => {
    const all = view.withPrefix("configEntries", `${request.params.kind}\0`);
    const { rows, headers } = filterByAcl(request, all, (permissions, { Kind, Name }) => {
      const permission = permissionFor(Kind, Name);
      return permission === undefined || permissions.allows(permission.resource, "read", permission.name);
    });
    return { data: rows.map(configView), index: view.tableIndex("configEntries"), headers };
  },
  readConfigEntry: (view, request) => {
    const { params } = request;
    requireEntry(request, "read", params.kind, params.name);
    const key = `${params.kind}\0${params.name}`;
    const row = view.get("configEntries", key);
    const index = view.rowIndex("configEntries", key);
    if (row !== undefined) return { data: configView(row), index };
    return { missing: errors.configEntryNotFound(params).message, index };
  },
  deleteConfigEntry: async (context, request) => {
    const cas = request.query.integer("cas");
    const { kind, name } = request.params;
    requireEntry(request, "write", kind, name);
    const { result } = await context.propose("configEntryDelete", {
      kind,
      name,
      ...(cas === undefined ? {} : { index: cas }),
    });
    return { data: cas === undefined ? {} : result };
  },
};

/**
 * Entries of a service need the permission on that service, and others need `operator`. Any caller may read the proxy
 * defaults.
 */
function permissionFor(kind: string, name: string): { resource: Resource; name: string } | undefined {
  if (kind.startsWith("service-")) return { resource: "service", name };
  return kind === "proxy-defaults" ? undefined : { resource: "operator", name: "" };
}

function requireEntry(request: ParsedRequest, access: Access, kind: string, name: string): void {
  const permission = permissionFor(kind, name);
  if (permission !== undefined) requirePermission(request, permission.resource, access, permission.name);
  else if (access === "write") requirePermission(request, "operator", access, "");
}

function parseConfigEntry(body: unknown): ConfigEntry {
  const fields = new Fields(body);
  const [kind, name] = [fields.text("Kind"), fields.text("Name")];
  if (!CONFIG_KINDS.has(kind)) throw errors.invalidConfigEntry({ reason: `unknown kind ${JSON.stringify(kind)}` });
  if (name === "" && kind !== "mesh") throw errors.invalidConfigEntry({ reason: "Name is missing" });
  if (kind === "proxy-defaults" && name !== "global")
    throw errors.invalidConfigEntry({ reason: 'the name of proxy-defaults must be "global"' });
  const entry = body as Record<string, unknown>;
  return { Kind: kind, Name: name || "mesh", Entry: entry, CreateIndex: 0, ModifyIndex: 0 };
}

const configView = ({ Kind, Name, Entry, CreateIndex, ModifyIndex }: ConfigEntry) => ({
  ...Entry,
  Kind,
  Name,
  CreateIndex,
  ModifyIndex,
});

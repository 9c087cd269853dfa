import type { HandlersOf } from "@steppe/server-context";
import type { ParsedRequest } from "@steppe/pipeline";
import { SteppeError } from "@steppe/shared";
import type { ConfigEntry } from "@steppe/structs";

import { requirePermission, filterByAcl } from "../acl/identity.js";
import type { Access, Resource } from "../acl/rules.js";
import { CONFIG_ENTRY_SHAPES, defaultsOfKind } from "../config-entry-kinds.js";
import type { clusterEndpoints } from "../endpoints/cluster.js";
import { errors } from "../errors.js";
import { Fields } from "../fields.js";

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

export function parseConfigEntry(body: unknown): ConfigEntry {
  const fields = new Fields(body);
  const [kind, name] = [fields.text("Kind"), fields.text("Name")];
  const shape = CONFIG_ENTRY_SHAPES.get(kind);
  if (shape === undefined) {
    const kinds = [...CONFIG_ENTRY_SHAPES.keys()].join(", ");
    throw errors.invalidConfigEntry({ reason: `the kind ${JSON.stringify(kind)} is not supported: use ${kinds}` });
  }
  if (name === "" && kind !== "mesh") throw errors.invalidConfigEntry({ reason: "Name is missing" });
  if (kind === "proxy-defaults" && name !== "global")
    throw errors.invalidConfigEntry({ reason: 'the name of proxy-defaults must be "global"' });
  const { CreateIndex: _created, ModifyIndex: _modified, Hash: _hash, ...entry } = shape(body, "");
  return { Kind: kind, Name: name || "mesh", Entry: entry, CreateIndex: 0, ModifyIndex: 0 };
}

function configView({ Kind, Name, Entry, CreateIndex, ModifyIndex }: ConfigEntry): Record<string, unknown> {
  return { ...defaultsOfKind(Kind), ...canonicalEntry(Kind, Entry), Kind, Name, CreateIndex, ModifyIndex };
}

/** Earlier versions stored an entry as it was sent. One that is not valid today is returned unchanged. */
function canonicalEntry(kind: string, entry: ConfigEntry["Entry"]): ConfigEntry["Entry"] {
  try {
    return CONFIG_ENTRY_SHAPES.get(kind)?.(entry, "") ?? entry;
  } catch (error) {
    if (error instanceof SteppeError) return entry;
    throw error;
  }
}

import type { HandlersOf } from "@steppe/server-context";
import type { ParsedRequest } from "@steppe/pipeline";
import { caselessName, type ReadView } from "@steppe/state";
import {
  type ConfigEntry,
  isJobService,
  RESOLVER_KIND,
  ROUTING_KINDS,
  routingWarning,
  ServiceKind,
  SPLITTER_KIND,
} from "@steppe/structs";

import { filterByAcl, permissionsOf, requireIntentions, requirePermission } from "../../access/identity.js";
import type { Access, Resource } from "../../access/rules.js";
import type { clusterEndpoints } from "../../endpoints/cluster/cluster.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { canonicalEntry, CONFIG_ENTRY_SHAPES, defaultsOfKind } from "../../mesh/config-entry-kinds.js";
import { checkIngressEntry } from "../../mesh/ingress.js";
import { checkIntentionsEntry, denyHttpRules, INTENTIONS_KIND } from "../../mesh/intentions.js";
import { checkRoutingEntry, checkRoutingTargets } from "./routing-entries.js";

type Names = "setConfigEntry" | "listConfigEntries" | "readConfigEntry" | "deleteConfigEntry";

export const configEntryHandlers: Pick<HandlersOf<typeof clusterEndpoints>, Names> = {
  setConfigEntry: async (context, request) => {
    const cas = request.query.integer("cas");
    const entry = parseConfigEntry(request.body);
    requireEntry(request, "write", entry.Kind, entry.Name);
    refuseJobGateway(context.state, entry.Kind, entry.Name);
    if (entry.Kind === RESOLVER_KIND || entry.Kind === SPLITTER_KIND) checkRoutingEntry(entry.Entry);
    checkRoutingTargets(context.state, entry);
    const { result } = await context.propose("configEntrySet", {
      entry,
      ...(cas === undefined ? {} : { index: cas }),
    });
    const warning = warningOf(entry);
    if (warning === undefined) return { data: result };
    // Consul's response has no field for a warning.
    context.logger.warn(`consul: ${warning}`, { name: entry.Name });
    return { data: result, headers: { "X-Steppe-Warning": warning } };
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
    refuseJobGateway(context.state, kind, name);
    checkRoutingTargets(context.state, { Kind: kind, Name: name });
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
  if (kind === INTENTIONS_KIND) return { resource: "intention", name };
  if (kind.startsWith("service-")) return { resource: "service", name };
  return kind === "proxy-defaults" ? undefined : { resource: "operator", name: "" };
}

function requireEntry(request: ParsedRequest, access: Access, kind: string, name: string): void {
  const permission = permissionFor(kind, name);
  if (kind === INTENTIONS_KIND) return requireIntentions(request, access, name);
  if (kind === ServiceKind.ingress && permissionsOf(request).allows("mesh", access, "")) return;
  if (permission !== undefined) requirePermission(request, permission.resource, access, permission.name);
  else if (access === "write") requirePermission(request, "operator", access, "");
}

/** A job's gateway takes its listeners from the job, so a change of its entry would have no effect. */
function refuseJobGateway(view: ReadView, kind: string, name: string): void {
  if (kind !== ServiceKind.ingress) return;
  const instances = view.byIndex("catalogServices", "byName", caselessName(name));
  if (instances.some((one) => one.ServiceKind === kind && isJobService(one.ServiceID)))
    throw errors.invalidConfigEntry({ reason: `a job runs the gateway "${name}": change its listeners in the job` });
}

/** Earlier versions accepted these kinds, and ignoring them gives nobody access, so they are not refused. */
export function warningOf(entry: ConfigEntry): string | undefined {
  const { Kind } = entry;
  if (ROUTING_KINDS.includes(Kind)) return routingWarning(entry);
  if (Kind === INTENTIONS_KIND || Kind === ServiceKind.ingress) return undefined;
  const effect = Kind.endsWith("-defaults") ? "has no effect on Steppe's sidecars" : "has no effect";
  return `a ${Kind} entry is stored, but ${effect}: the mesh forwards TCP, and takes its settings from the job`;
}

/** With `onHttpRules`, a source of intentions that has HTTP rules is denied and reported, instead of being refused. */
export function parseConfigEntry(body: unknown, onHttpRules?: (source: string) => void): ConfigEntry {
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
  const Entry = kind === INTENTIONS_KIND && onHttpRules ? denyHttpRules(entry, onHttpRules) : entry;
  const row = { Kind: kind, Name: name || "mesh", Entry, CreateIndex: 0, ModifyIndex: 0 };
  if (kind === INTENTIONS_KIND) checkIntentionsEntry(row);
  if (kind === ServiceKind.ingress) checkIngressEntry(row);
  return row;
}

function configView({ Kind, Name, Entry, CreateIndex, ModifyIndex }: ConfigEntry): Record<string, unknown> {
  return { ...defaultsOfKind(Kind), ...canonicalEntry(Kind, Entry), Kind, Name, CreateIndex, ModifyIndex };
}

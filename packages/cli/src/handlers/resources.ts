import { formatDuration, isUUID } from "@steppe/shared";
import {
  type Fields,
  HOST_VOLUME_FIELDS,
  NAMESPACE_FIELDS,
  NODE_POOL_FIELDS,
  QUOTA_FIELDS,
  selectFields,
} from "@steppe/structs/fields";

import { shortId, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { type Cell, cellText } from "../output.js";
import { listPage } from "./paging.js";

type Row = Readonly<Record<string, unknown>>;

interface Column {
  readonly heading: string;
  readonly value: (row: Row) => Cell;
}

/** What lists, shows and deletes need to know of a kind of object: their code is written once. */
interface Resource {
  readonly noun: string;
  readonly list: string;
  /** The path of one, with `{}` for its name. */
  readonly one: string;
  /** Where it is found by its name, if `one` wants an ID. */
  readonly byName?: string;
  /** Where it is deleted, if elsewhere. */
  readonly remove?: string;
  readonly columns: readonly Column[];
}

const column = (heading: string, field: string): Column => ({ heading, value: (row) => simple(row[field]) });
const name = column("Name", "Name");
const description = column("Description", "Description");
const id = (field: string, heading = "ID"): Column => ({
  heading,
  value: (row) => shortId(cellText(simple(row[field]))),
});
const listColumns = (fields: Fields): Column[] =>
  selectFields(fields, "heading").map(({ name, heading, isId }) => (isId ? id(name, heading) : column(heading, name)));

/** False also for what never ends. */
const isPast = (time: unknown): boolean =>
  typeof time === "string" && !time.startsWith("0001") && Date.parse(time) < Date.now();

export const RESOURCES = {
  namespace: {
    noun: "namespace",
    list: "/v1/namespaces",
    one: "/v1/namespace/{}",
    columns: listColumns(NAMESPACE_FIELDS),
  },
  pool: { noun: "node pool", list: "/v1/node/pools", one: "/v1/node/pool/{}", columns: listColumns(NODE_POOL_FIELDS) },
  policy: { noun: "ACL policy", list: "/v1/acl/policies", one: "/v1/acl/policy/{}", columns: [name, description] },
  token: {
    noun: "ACL token",
    list: "/v1/acl/tokens",
    one: "/v1/acl/token/{}",
    columns: [
      name,
      column("Type", "Type"),
      column("Global", "Global"),
      column("Accessor ID", "AccessorID"),
      { heading: "Expired", value: ({ ExpirationTime }) => isPast(ExpirationTime) },
    ],
  },
  role: {
    noun: "ACL role",
    list: "/v1/acl/roles",
    one: "/v1/acl/role/{}",
    byName: "/v1/acl/role/name/{}",
    columns: [column("ID", "ID"), name, description, { heading: "Policies", value: (row) => names(row["Policies"]) }],
  },
  authMethod: {
    noun: "auth method",
    list: "/v1/acl/auth-methods",
    one: "/v1/acl/auth-method/{}",
    columns: [name, column("Type", "Type"), column("Default", "Default")],
  },
  bindingRule: {
    noun: "binding rule",
    list: "/v1/acl/binding-rules",
    one: "/v1/acl/binding-rule/{}",
    columns: [column("ID", "ID"), column("Auth Method", "AuthMethod"), description],
  },
  quota: { noun: "quota", list: "/v1/quotas", one: "/v1/quota/{}", columns: listColumns(QUOTA_FIELDS) },
  variable: {
    noun: "variable",
    list: "/v1/vars",
    one: "/v1/var/{}",
    columns: [
      column("Namespace", "Namespace"),
      column("Path", "Path"),
      { heading: "Last Updated", value: (row) => timeText(row["ModifyTime"] as number) },
    ],
  },
  csiVolume: {
    noun: "volume",
    list: "/v1/volumes?type=csi",
    one: "/v1/volume/csi/{}",
    remove: "/v1/volume/csi/{}/delete",
    columns: [
      id("ID"),
      name,
      column("Plugin ID", "PluginID"),
      column("Schedulable", "Schedulable"),
      column("Access Mode", "AccessMode"),
    ],
  },
  hostVolume: {
    noun: "volume",
    list: "/v1/volumes?type=host",
    one: "/v1/volume/host/{}",
    columns: [...listColumns(HOST_VOLUME_FIELDS), column("State", "State")],
  },
  volumeClaim: {
    noun: "volume claim",
    list: "/v1/volumes/claims",
    one: "/v1/volumes/claim/{}",
    columns: [
      id("ID"),
      column("Namespace", "Namespace"),
      column("Job ID", "JobID"),
      column("Group", "TaskGroupName"),
      column("Index", "AllocIndex"),
      id("NodeID", "Node ID"),
      id("VolumeID", "Volume ID"),
      column("Volume Name", "VolumeName"),
    ],
  },
} satisfies Readonly<Record<string, Resource>>;

export type ResourceName = keyof typeof RESOURCES;

function names(value: unknown): string {
  return Array.isArray(value) ? value.map((one) => (one as { Name?: string }).Name ?? String(one)).join(",") : "";
}

/** A value in one cell: lists with commas, maps as `a=b`. */
export function simple(value: unknown): Cell {
  if (Array.isArray(value)) return value.map((one) => cellText(simple(one))).join(",");
  if (typeof value !== "object" || value === null) return value as Cell;
  return Object.entries(value)
    .map(([key, inner]) => `${key}=${cellText(simple(inner))}`)
    .join(" ");
}

const pathOf = (pattern: string, key: string): string =>
  // A variable's path keeps its slashes.
  pattern.replace("{}", key.split("/").map(encodeURIComponent).join("/"));

/** The path of the object that the first argument names. */
export async function pathOfFirst(
  invocation: Invocation,
  kind: ResourceName,
  what: "one" | "remove" = "one",
): Promise<string> {
  const resource: Resource = RESOURCES[kind];
  const given = invocation.arg(0);
  const named = resource.byName !== undefined && !isUUID(given);
  const key = named ? (await invocation.api.get<{ ID: string }>(pathOf(resource.byName, given))).ID : given;
  return pathOf(resource[what] ?? resource.one, key);
}

export async function listResource(
  invocation: Invocation,
  kind: ResourceName,
  query: Readonly<Record<string, string | undefined>> = {},
): Promise<number> {
  const { out, flags } = invocation;
  const resource: Resource = RESOURCES[kind];
  const prefix = flags.text("prefix") ?? (kind === "variable" ? invocation.args[0] : undefined);
  const rows = await listPage<Row>(invocation, resource.list, { prefix, filter: flags.text("filter"), ...query });
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) out.line(`No ${resource.noun === "ACL policy" ? "ACL policies" : `${resource.noun}s`} found`);
  else
    out.table(
      resource.columns.map((one) => one.heading),
      rows.map((row) => resource.columns.map((one) => one.value(row))),
    );
  return 0;
}

export async function showResource(invocation: Invocation, kind: ResourceName): Promise<number> {
  const answer = await invocation.api.get<Row>(await pathOfFirst(invocation, kind));
  // As text: so programs for Nomad's command line expect it, and `node pool apply` takes it.
  const ttl = answer["NodeIdentityTTL"];
  const row = typeof ttl === "number" ? { ...answer, NodeIdentityTTL: formatDuration(ttl) } : answer;
  if (!(await invocation.printed(row))) printObject(invocation, row);
  return 0;
}

/** For machines, or told elsewhere in the same object. */
const HIDDEN = new Set(["Hash", "RulesJSON", "ExpirationTTL"]);

/** An object for people: its fields in words, without those that say nothing (-verbose shows them). */
export function printObject(invocation: Invocation, row: Row): void {
  const { Config: settings, ...fields } = row;
  const shown = Object.entries(fields).filter(
    ([key, value]) => invocation.verbose || !(HIDDEN.has(key) || value === null),
  );
  printRow(invocation, Object.fromEntries(shown.map(([key, value]) => [wordsOf(key), shownValue(key, value)])));
  if (typeof settings === "object" && settings !== null) printSettings(invocation, settings as Row);
}

/** What an auth method is configured with, under the names that `-config` takes, without what nobody has set. */
function printSettings(invocation: Invocation, settings: Row): void {
  const set = Object.entries(settings).filter(
    ([, value]) => invocation.verbose || !(value === null || value === false || value === "" || value === 0),
  );
  invocation.out.line();
  invocation.out.heading("Config");
  printRow(invocation, Object.fromEntries(set));
}

/** `CreateIndex`: Create Index; `AccessorID`: Accessor ID. */
export const wordsOf = (key: string): string => key.replace(/([a-z])([A-Z])/g, "$1 $2");

function shownValue(key: string, value: unknown): unknown {
  if (typeof value === "number" && key.endsWith("TTL")) return formatDuration(value);
  if (typeof value === "string" && value.startsWith("0001-01-01T")) return null;
  if (typeof value === "string" && /^\d{4}-\d\d-\d\dT[\d:]+\.\d+Z$/.test(value)) return value.replace(/\.\d+Z$/, "Z");
  // Links to policies and roles: their names are what people know.
  if (Array.isArray(value) && value.some((one) => typeof one === "object")) return names(value);
  return value;
}

/** Every field of an object: simple ones aligned, long texts below. */
export function printRow({ out }: Invocation, row: Row): void {
  const entries = Object.entries(row);
  const long = entries.filter(([, value]) => typeof value === "string" && value.includes("\n"));
  out.pairs(entries.filter((entry) => !long.includes(entry)).map(([key, value]) => [key, simple(value)]));
  for (const [key, value] of long) {
    out.line();
    out.heading(key);
    out.line(String(value).trimEnd());
  }
}

export async function deleteResource(invocation: Invocation, kind: ResourceName): Promise<number> {
  await invocation.api.delete(await pathOfFirst(invocation, kind, "remove"));
  invocation.out.line(`Successfully deleted ${RESOURCES[kind].noun} "${invocation.arg(0)}"!`);
  return 0;
}

/** Writes an object, made of a file (HCL or JSON) or of flags, and says so. */
export async function applyResource(
  invocation: Invocation,
  kind: ResourceName,
  body: Row,
  key: string,
): Promise<number> {
  const { noun, one } = RESOURCES[kind];
  await invocation.api.put(pathOf(one, key).replace(/\/$/, ""), body);
  invocation.out.line(`Successfully applied ${noun} "${key}"!`);
  return 0;
}

import type { ListEndpointName, ParamsOf, RowOf } from "@steppe/api";
import { formatDuration, isUUID } from "@steppe/shared";
import {
  type Fields,
  HOST_VOLUME_FIELDS,
  NAMESPACE_FIELDS,
  NODE_POOL_FIELDS,
  QUOTA_FIELDS,
  selectFields,
} from "@steppe/structs/fields";

import type { Connection } from "../connection.js";
import { idText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { type Cell, cellText } from "../output.js";
import type { ApiRequest, Query } from "../request.js";
import { linkNames, printObject, toCell } from "./object-output.js";
import { noteJobElsewhere } from "./other-namespaces.js";
import { listPage, selectRows } from "./paging.js";
import { resolveId } from "./resolve.js";
import type { Row } from "./row.js";

// The `list`, `info` and `delete` commands, which work alike for many kinds of object.

type Column<R> = readonly [heading: string, value: (row: R, verbose: boolean) => Cell];

const NOUNS = {
  namespace: "namespace",
  pool: "node pool",
  policy: "ACL policy",
  token: "ACL token",
  role: "ACL role",
  authMethod: "auth method",
  bindingRule: "binding rule",
  quota: "quota",
  variable: "variable",
  csiVolume: "volume",
  hostVolume: "volume",
  volumeClaim: "volume claim",
};

/** Returns a function that fetches one page of the list, and lays it out as a table. */
function table<N extends ListEndpointName>(name: N, request: ParamsOf<N> & ApiRequest<N>, columns: Column<RowOf<N>>[]) {
  return async (invocation: Invocation, query: Query) => {
    const rows = await listPage(invocation, name, { ...request, query: { ...request.query, ...query } });
    return layOut(invocation, rows, columns);
  };
}

/** Like `table`, for a list that the API neither filters nor pages. */
function shortTable<N extends ListEndpointName>(
  name: N,
  request: ParamsOf<N> & ApiRequest<N>,
  key: keyof RowOf<N>,
  columns: Column<RowOf<N>>[],
) {
  return async (invocation: Invocation) => {
    const { data } = await invocation.api.list(name, request);
    return layOut(
      invocation,
      await selectRows(invocation, data as (RowOf<N> & object)[], (row) => String(row[key])),
      columns,
    );
  };
}

function layOut<R>({ verbose }: Invocation, rows: readonly R[], columns: Column<R>[]) {
  const cells = rows.map((row) => columns.map(([, value]) => value(row, verbose)));
  return { rows, headings: columns.map(([heading]) => heading), cells };
}

/** The columns of a kind whose fields are described in `@steppe/structs/fields`. */
const fieldColumns = (fields: Fields): Column<Row>[] =>
  selectFields(fields, "heading").map(({ name, heading, isId }) => [
    heading,
    (row, verbose) => (isId ? idText(cellText(toCell(row[name])), verbose) : toCell(row[name])),
  ]);

const ID: Column<{ ID: string }> = ["ID", (row) => row.ID];
const SHORT_ID: Column<{ ID: string }> = ["ID", (row, verbose) => idText(row.ID, verbose)];
const NAME: Column<{ Name: string }> = ["Name", (row) => row.Name];
const TYPE: Column<{ Type: string }> = ["Type", (row) => row.Type];
const NAMESPACE: Column<{ Namespace: string }> = ["Namespace", (row) => row.Namespace];
const DESCRIPTION: Column<{ Description: string }> = ["Description", (row) => row.Description];

/** A token that never expires has no time, or Go's zero time. */
const isPast = (time: string | null | undefined): boolean =>
  typeof time === "string" && !time.startsWith("0001") && Date.parse(time) < Date.now();

const LISTS = {
  namespace: shortTable("listNamespaces", {}, "Name", fieldColumns(NAMESPACE_FIELDS)),
  pool: table("listNodePools", {}, fieldColumns(NODE_POOL_FIELDS)),
  policy: shortTable("listAclPolicies", {}, "Name", [NAME, DESCRIPTION]),
  token: table("listAclTokens", {}, [
    NAME,
    TYPE,
    ["Global", (token) => token.Global],
    ["Accessor ID", (token) => token.AccessorID],
    ["Expired", (token) => isPast(token.ExpirationTime)],
  ]),
  role: shortTable("listAclRoles", {}, "ID", [ID, NAME, DESCRIPTION, ["Policies", (role) => linkNames(role.Policies)]]),
  authMethod: shortTable("listAuthMethods", {}, "Name", [NAME, TYPE, ["Default", (method) => method.Default]]),
  bindingRule: shortTable("listBindingRules", {}, "ID", [ID, ["Auth Method", (rule) => rule.AuthMethod], DESCRIPTION]),
  quota: shortTable("listQuotas", {}, "Name", fieldColumns(QUOTA_FIELDS)),
  variable: table("listVariables", {}, [
    NAMESPACE,
    ["Path", (variable) => variable.Path],
    ["Last Updated", (variable) => timeText(variable.ModifyTime)],
  ]),
  csiVolume: table("listVolumes", { query: { type: "csi" } }, [
    ID,
    NAME,
    NAMESPACE,
    ["Plugin ID", (volume) => volume.PluginID],
    ["Schedulable", (volume) => volume.Schedulable],
    ["Access Mode", (volume) => volume.AccessMode],
  ]),
  hostVolume: table("listVolumes", { query: { type: "host" } }, [
    ...fieldColumns(HOST_VOLUME_FIELDS),
    ["State", (volume) => volume.State],
  ]),
  volumeClaim: table("listVolumeClaims", {}, [
    SHORT_ID,
    NAMESPACE,
    ["Job ID", (claim) => claim.JobID],
    ["Group", (claim) => claim.TaskGroupName],
    ["Index", (claim) => claim.AllocIndex],
    ["Node ID", (claim, verbose) => idText(claim.NodeID, verbose)],
    ["Volume ID", (claim, verbose) => idText(claim.VolumeID, verbose)],
    ["Volume Name", (claim) => claim.VolumeName],
  ]),
} satisfies Record<keyof typeof NOUNS, unknown>;

/** Commands take a role's name or its ID. */
export async function resolveRoleId(api: Connection, name: string): Promise<string> {
  return isUUID(name) ? name : (await api.request("getAclRoleByName", { name })).ID;
}

const READS = {
  namespace: (api, name) => api.request("getNamespace", { name }),
  pool: async (api, name) => {
    const pool = await api.request("getNodePool", { name });
    // Scripts written for Nomad's command line expect a duration string, and `node pool apply` accepts one.
    const ttl = pool.NodeIdentityTTL;
    return typeof ttl === "number" ? { ...pool, NodeIdentityTTL: formatDuration(ttl) } : pool;
  },
  policy: (api, name) => api.request("getAclPolicy", { name }),
  token: (api, accessor) => api.request("getAclToken", { accessor }),
  role: async (api, name) => api.request("getAclRole", { id: await resolveRoleId(api, name) }),
  authMethod: (api, name) => api.request("getAuthMethod", { name }),
  bindingRule: (api, id) => api.request("getBindingRule", { id }),
  quota: (api, name) => api.request("getQuota", { name }),
  hostVolume: async (api, id) => api.request("getHostVolume", { id: await resolveId(api, "volume", id) }),
} satisfies Record<string, (api: Connection, key: string) => Promise<Row>>;

const DELETES = {
  namespace: (api, name) => api.request("deleteNamespace", { name }),
  pool: (api, name) => api.request("deleteNodePool", { name }),
  policy: (api, name) => api.request("deleteAclPolicy", { name }),
  token: (api, accessor) => api.request("deleteAclToken", { accessor }),
  role: async (api, name) => api.request("deleteAclRole", { id: await resolveRoleId(api, name) }),
  authMethod: (api, name) => api.request("deleteAuthMethod", { name }),
  bindingRule: (api, id) => api.request("deleteBindingRule", { id }),
  quota: (api, name) => api.request("deleteQuota", { name }),
} satisfies Record<string, (api: Connection, key: string) => Promise<unknown>>;

/** The kinds that have all three commands. */
export type ResourceName = keyof typeof READS & keyof typeof DELETES;

export async function listResource(
  invocation: Invocation,
  kind: keyof typeof LISTS,
  query: Query = {},
): Promise<number> {
  const { out, flags } = invocation;
  const prefix = flags.text("prefix") ?? (kind === "variable" ? invocation.args[0] : undefined);
  const { rows, headings, cells } = await LISTS[kind](invocation, { prefix, filter: flags.text("filter"), ...query });
  if (rows.length === 0) await noteJobElsewhere(invocation);
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) out.line(`No ${kind === "policy" ? "ACL policies" : `${NOUNS[kind]}s`} found`);
  else out.table(headings, cells);
  return 0;
}

export async function showResource(invocation: Invocation, kind: keyof typeof READS): Promise<number> {
  const row = await READS[kind](invocation.api, invocation.arg(0));
  if (!(await invocation.printed(row))) printObject(invocation, row);
  return 0;
}

export async function deleteResource(invocation: Invocation, kind: keyof typeof DELETES): Promise<number> {
  await DELETES[kind](invocation.api, invocation.arg(0));
  invocation.out.line(`Successfully deleted ${NOUNS[kind]} "${invocation.arg(0)}"!`);
  return 0;
}

/** Prints the success message of an `apply` command, and returns its exit code. */
export function reportApplied({ out }: Invocation, kind: ResourceName, name: string): number {
  out.line(`Successfully applied ${NOUNS[kind]} "${name}"!`);
  return 0;
}

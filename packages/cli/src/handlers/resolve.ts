import type { Connection } from "../connection.js";
import { errors } from "../errors.js";
import type { NamespacedId, Query } from "../request.js";

/** An object that matches a prefix, with a few words that distinguish it from the others. */
type Candidate = readonly [id: string, description: string];

/** The kinds of object whose UUID users abbreviate, and how to list the candidates. */
const KINDS = {
  allocation: async (api, query) =>
    (await api.request("listAllocations", { query })).map((row) => [row.ID, `${row.Name} ${row.ClientStatus}`]),
  node: async (api, query) =>
    (await api.request("listNodes", { query })).map((row) => [row.ID, `${row.Name} ${row.Status}`]),
  evaluation: async (api, query) =>
    (await api.request("listEvaluations", { query })).map((row) => [row.ID, `${row.JobID ?? ""} ${row.Status}`]),
  deployment: async (api, query) =>
    (await api.request("listDeployments", { query })).map((row) => [row.ID, `${row.JobID} ${row.Status}`]),
  scalingPolicy: async (api, query) =>
    (await api.request("listScalingPolicies", { query })).map((row) => [row.ID, row.Type]),
  volume: async (api, query) =>
    (await api.request("listVolumes", { query: { type: "host", ...query } })).map((row) => [row.ID, row.Name]),
  claim: async (api, query) =>
    (await api.request("listVolumeClaims", { query })).map((row) => [row.ID, `${row.JobID} ${row.VolumeName}`]),
} satisfies Record<string, (api: Connection, query: Query) => Promise<Candidate[]>>;

/** Expands a prefix to the full ID. Throws unless exactly one object matches. */
export async function resolveId(api: Connection, kind: keyof typeof KINDS, prefix: string): Promise<string> {
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(prefix)) return prefix.toLowerCase();
  const wanted = prefix.toLowerCase();
  // The server accepts only prefixes with an even number of digits.
  const even = wanted.replaceAll("-", "").length % 2 === 0 ? wanted : wanted.slice(0, -1);
  if (!/^[0-9a-f-]+$/.test(wanted)) throw errors.notFound({ kind, id: prefix });
  const query = { prefix: even, ...(kind !== "node" && { namespace: api.namespace ?? "*" }) };
  const matches = (await KINDS[kind](api, query)).filter(([id]) => id.startsWith(wanted));
  const [first] = matches;
  if (first === undefined) throw errors.notFound({ kind, id: prefix });
  if (matches.length === 1) return first[0];
  throw errors.ambiguous({ kind, id: prefix, list: matches.map((match) => match.join("  ")).join("\n") });
}

/** Finds the job with this ID, or else the only one with this prefix. `-namespace='*'` searches all namespaces. */
export async function resolveJob(api: Connection, prefix: string): Promise<NamespacedId> {
  const rows = await api.request("listJobs", { query: { prefix } });
  const exact = rows.filter((row) => row.ID === prefix);
  const found = exact.length > 0 ? exact : rows;
  const [first] = found;
  if (first === undefined) throw errors.notFound({ kind: "job", id: prefix });
  if (found.length === 1) return { ID: first.ID, Namespace: first.Namespace };
  const list = found.map((row) => `${row.ID}  ${row.Namespace}`).join("\n");
  throw errors.ambiguous({ kind: "job", id: prefix, list });
}

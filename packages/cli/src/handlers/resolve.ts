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

/** Expands a prefix, or a node's name, to the full ID. Throws unless exactly one object matches. */
export async function resolveId(api: Connection, kind: keyof typeof KINDS, prefix: string): Promise<string> {
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(prefix)) return prefix.toLowerCase();
  // A name such as `db1` or `cafe` can also be the prefix of another node's ID. Then neither is chosen.
  const named = kind === "node" ? await findNodesByName(api, prefix) : [];
  const matches = [...new Map([...(await findByPrefix(api, kind, prefix)), ...named])];
  const [first] = matches;
  if (first === undefined) throw errors.notFound({ kind, id: prefix });
  if (matches.length === 1) return first[0];
  throw errors.ambiguous({ kind, id: prefix, list: matches.map((match) => match.join("  ")).join("\n") });
}

async function findByPrefix(api: Connection, kind: keyof typeof KINDS, prefix: string): Promise<Candidate[]> {
  const wanted = prefix.toLowerCase();
  // The server accepts only prefixes with an even number of digits.
  const even = wanted.replaceAll("-", "").length % 2 === 0 ? wanted : wanted.slice(0, -1);
  if (!/^[0-9a-f]{1,8}$|^[0-9a-f]{8}-[0-9a-f-]*$/.test(wanted)) return [];
  const query = { prefix: even, ...(kind !== "node" && { namespace: api.namespace ?? "*" }) };
  return (await KINDS[kind](api, query)).filter(([id]) => id.startsWith(wanted));
}

/** A machine that was installed again leaves a node of the same name that is down. The live one is preferred. */
async function findNodesByName(api: Connection, name: string): Promise<Candidate[]> {
  const nodes = await api.request("listNodes", { query: { filter: `Name == ${JSON.stringify(name)}` } });
  const live = nodes.filter(({ Status }) => Status !== "down");
  return (live.length > 0 ? live : nodes).map((node) => [node.ID, `${node.Name} ${node.Status}`]);
}

/** The namespaces that have a job with this ID. It serves hints, so a failed request gives none. */
export async function namespacesOfJob(api: Connection, id: string): Promise<string[]> {
  const rows = await api.request("listJobs", { query: { prefix: id, namespace: "*" } }).catch(() => []);
  return rows.filter((row) => row.ID === id).map((row) => row.Namespace);
}

/** The error for an ID that the current namespace lacks. It names the namespaces that have such a job. */
export async function notFoundHere(api: Connection, kind: string, id: string): Promise<Error> {
  const others = await namespacesOfJob(api, id);
  if (others.length === 0) return errors.notFound({ kind, id });
  const hint = `another namespace has this job: add ${others.map((name) => `-namespace=${name}`).join(" or ")}`;
  return errors.notFoundWithHint({ kind, id, hint });
}

/** Finds the job with this ID, or else the only one with this prefix. `-namespace='*'` searches all namespaces. */
export async function resolveJob(api: Connection, prefix: string): Promise<NamespacedId> {
  const rows = await api.request("listJobs", { query: { prefix } });
  const exact = rows.filter((row) => row.ID === prefix);
  const found = exact.length > 0 ? exact : rows;
  const [first] = found;
  if (first === undefined) throw await notFoundHere(api, "job", prefix);
  if (found.length === 1) return { ID: first.ID, Namespace: first.Namespace };
  const list = found.map((row) => `${row.ID}  ${row.Namespace}`).join("\n");
  throw errors.ambiguous({ kind: "job", id: prefix, list });
}

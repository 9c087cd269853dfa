// Finds the object that an argument names: by its whole ID, else by its name, else by a prefix of its ID.
// A command that deletes, stops or overwrites the object calls target.ts instead, which has a prefix confirmed.
import { isUUID, StatusError } from "@steppe/shared";
import { isUnreachableNode } from "@steppe/structs/status";

import type { Connection } from "../connection.js";
import { errors } from "../errors.js";
import { SHORT_ID_LENGTH, shortId } from "../formatting.js";
import type { NamespacedId, Query } from "../request.js";

/** An object that an argument may stand for, with a few words that distinguish it from the others. */
export interface Candidate {
  readonly ID: string;
  readonly description: string;
  /** Absent for an object of the whole cluster. */
  readonly Namespace?: string;
}

/** The one object that an argument stands for. */
export interface Match extends Candidate {
  readonly noun: string;
  readonly given: string;
  /** The argument is the object's ID, its name or the short ID that tables print, and not merely a prefix. */
  readonly isExact: boolean;
}

/** How to find one kind of object. `byPrefix` may return more rows than match. */
interface Kind {
  readonly noun: string;
  readonly byPrefix: (api: Connection, query: Query) => Promise<Candidate[]>;
  readonly byName?: (api: Connection, name: string) => Promise<Candidate[]>;
}

const candidate = (ID: string, description: string): Candidate => ({ ID, description });
const namespaced = ({ ID, Namespace }: NamespacedId, description: string): Candidate => ({
  ID,
  Namespace,
  description,
});
const everywhere = (api: Connection, query: Query) => ({ query: { namespace: api.namespace ?? "*", ...query } });

/** A string in a filter ends at the first quote, even after a backslash. */
export const nameFilter = (name: string): string =>
  `Name == "${JSON.stringify(name).slice(1, -1).replaceAll('\\"', "\\u0022")}"`;

/** The kinds of object whose UUID users abbreviate. */
const KINDS = {
  allocation: {
    noun: "allocation",
    byPrefix: async (api, query) =>
      (await api.request("listAllocations", everywhere(api, query))).map((row) =>
        namespaced(row, `${row.Name} ${row.ClientStatus}`),
      ),
  },
  node: {
    noun: "node",
    byPrefix: async (api, query) => (await api.request("listNodes", { query })).map(nodeCandidate),
    byName: findNodesByName,
  },
  evaluation: {
    noun: "evaluation",
    byPrefix: async (api, query) =>
      (await api.request("listEvaluations", everywhere(api, query))).map((row) =>
        namespaced(row, `${row.JobID ?? ""} ${row.Status}`),
      ),
  },
  deployment: {
    noun: "deployment",
    byPrefix: async (api, query) =>
      (await api.request("listDeployments", everywhere(api, query))).map((row) =>
        namespaced(row, `${row.JobID} ${row.Status}`),
      ),
  },
  scalingPolicy: {
    noun: "scaling policy",
    byPrefix: async (api, query) =>
      (await api.request("listScalingPolicies", everywhere(api, query))).map((row) => candidate(row.ID, row.Type)),
  },
  volume: {
    noun: "volume",
    byPrefix: async (api, query) =>
      (await api.request("listVolumes", everywhere(api, { ...query, type: "host" }))).map(volumeCandidate),
    byName: findVolumesByName,
  },
  claim: {
    noun: "claim",
    byPrefix: async (api, query) =>
      (await api.request("listVolumeClaims", everywhere(api, query))).map((row) =>
        namespaced(row, `${row.JobID} ${row.VolumeName}`),
      ),
  },
  server: {
    noun: "server",
    byPrefix: listServers,
    // A server's name ends with its region, which users leave out.
    byName: async (api, name) =>
      (await listServers(api)).filter(({ description }) => [description, withoutRegion(description)].includes(name)),
  },
  rootKey: {
    noun: "root key",
    byPrefix: async (api) => (await api.request("listRootKeys")).map((key) => candidate(key.KeyID, key.State)),
  },
} satisfies Record<string, Kind>;

export type KindName = keyof typeof KINDS;

/** The whole ID of the object. Throws unless exactly one object matches. */
export async function resolveId(api: Connection, kind: KindName, given: string): Promise<string> {
  return (await findMatch(api, kind, given)).ID;
}

/**
 * A whole ID costs no request, so it also works for a token that cannot list the objects. If no namespace was chosen, a
 * prefix counts in all of them, unless `staysInNamespace` is set.
 */
export async function findMatch(
  api: Connection,
  kind: KindName,
  given: string,
  { staysInNamespace = false } = {},
): Promise<Match> {
  const { noun, byPrefix, byName }: Kind = KINDS[kind];
  const prefix = given.toLowerCase();
  if (isUUID(prefix)) return { ID: prefix, description: "", noun, given, isExact: true };
  const named = (await byName?.(api, given)) ?? [];
  if (named.length > 0) return matchByName(noun, given, named);
  // The server accepts only prefixes with an even number of digits.
  const even = prefix.replaceAll("-", "").length % 2 === 0 ? prefix : prefix.slice(0, -1);
  const isPrefix = /^[0-9a-f]{1,8}$|^[0-9a-f]{8}-[0-9a-f-]*$/.test(prefix);
  if (!isPrefix) throw errors.notFound({ kind: noun, id: given });
  const search = async (query: Query): Promise<Candidate[]> =>
    (await byPrefix(api, { prefix: even, ...query })).filter(({ ID }) => ID.startsWith(prefix));
  const found = await search({});
  if (!staysInNamespace) return matchByPrefix(noun, given, found);
  const here = found.filter(({ Namespace }) => Namespace === undefined || isCurrentNamespace(api, Namespace));
  if (here.length > 0) return matchByPrefix(noun, given, here);
  const all = api.namespace === undefined ? found : await search({ namespace: "*" }).catch(emptyIfDenied);
  const others = all.flatMap(({ Namespace }) => Namespace ?? []);
  throw others.length > 0 ? inOtherNamespaces(noun, given, others) : errors.notFound({ kind: noun, id: given });
}

function matchByName(noun: string, given: string, named: readonly Candidate[]): Match {
  const [first] = named;
  if (first !== undefined && named.length === 1) return { ...first, noun, given, isExact: true };
  throw errors.ambiguousName({ kind: noun, name: given, list: listOf(named) });
}

/** The only candidate whose UUID starts with `given`. */
export function matchByPrefix(noun: string, given: string, candidates: readonly Candidate[]): Match {
  const matches = candidates.filter(({ ID }) => ID.startsWith(given.toLowerCase()));
  const [first] = matches;
  if (first === undefined) throw errors.notFound({ kind: noun, id: given });
  if (matches.length > 1) throw errors.ambiguous({ kind: noun, id: given, list: listOf(matches) });
  return { ...first, noun, given, isExact: given.length >= SHORT_ID_LENGTH };
}

const listOf = (candidates: readonly Candidate[]): string =>
  candidates.map(({ ID, description }) => `${ID}  ${description}`).join("\n");

/** A list that the token may not read counts as empty. Any other failure must not pass for "there is no such name". */
export function emptyIfDenied(error: unknown): never[] {
  if (error instanceof StatusError && error.statusCode === 403) return [];
  throw error;
}

/** For a read that only improves a command, which must also work for a token that may not read. */
export const undefinedIfDenied = (error: unknown): undefined => emptyIfDenied(error)[0];

const nodeCandidate = (node: { ID: string; Name: string; Status: string }): Candidate =>
  candidate(node.ID, `${node.Name} ${node.Status}`);

/** A machine that was installed again leaves a node of the same name that is down. The live one is preferred. */
async function findNodesByName(api: Connection, name: string): Promise<Candidate[]> {
  const nodes = await api.request("listNodes", { query: { filter: nameFilter(name) } });
  const live = nodes.filter((node) => !isUnreachableNode(node));
  return (live.length > 0 ? live : nodes).map(nodeCandidate);
}

const volumeCandidate = (volume: { ID: string; Name: string; Namespace: string; NodeID: string }): Candidate =>
  namespaced(volume, `${volume.Name} in ${volume.Namespace} on node ${shortId(volume.NodeID)}`);

/** A name counts only in the current namespace. If only others have it, it is still not taken for a prefix. */
async function findVolumesByName(api: Connection, name: string): Promise<Candidate[]> {
  const all = await api.request("listVolumes", { query: { type: "host", namespace: "*", filter: nameFilter(name) } });
  const here = all.filter(({ Namespace }) => isCurrentNamespace(api, Namespace));
  if (here.length > 0 || all.length === 0) return here.map(volumeCandidate);
  const namespaces = all.map(({ Namespace }) => Namespace);
  throw inOtherNamespaces("volume", name, namespaces);
}

export const isCurrentNamespace = ({ namespace }: Connection, name: string): boolean =>
  namespace === "*" || name === (namespace || "default");

async function listServers(api: Connection): Promise<Candidate[]> {
  const { Servers } = await api.request("getRaftConfiguration");
  return (Servers ?? []).map((server) => candidate(server.ID, server.Node));
}

const withoutRegion = (serverName: string): string => serverName.replace(/\.[^.]*$/, "");

/** The namespaces that have a job with this ID. It serves hints, so a failed request gives none. */
export async function namespacesOfJob(api: Connection, id: string): Promise<string[]> {
  const rows = await api.request("listJobs", { query: { prefix: id, namespace: "*" } }).catch(() => []);
  return rows.filter((row) => row.ID === id).map((row) => row.Namespace);
}

/** The error for a name that only other namespaces have. */
export function inOtherNamespaces(noun: string, id: string, namespaces: readonly string[], kind = noun): Error {
  return errors.notFoundWithHint({ kind, id, hint: namespaceHint(noun, namespaces) });
}

export function namespaceHint(noun: string, namespaces: readonly string[]): string {
  const flags = [...new Set(namespaces)].map((name) => `-namespace=${name}`);
  return `another namespace has this ${noun}: add ${flags.join(" or ")}`;
}

/** The error for an ID that the current namespace lacks. It names the namespaces that have a job with the ID. */
export async function notFoundHere(api: Connection, kind: string, id: string): Promise<Error> {
  const others = await namespacesOfJob(api, id);
  return others.length === 0 ? errors.notFound({ kind, id }) : inOtherNamespaces("job", id, others, kind);
}

/**
 * Finds the job with this ID, or else the only one with this prefix. `-namespace='*'` searches all namespaces. For a
 * token that cannot list jobs, the argument is the whole ID.
 */
export async function resolveJob(api: Connection, prefix: string): Promise<NamespacedId> {
  const rows = await api.request("listJobs", { query: { prefix } }).catch((error: unknown) => {
    if (api.namespace === "*" || prefix === "") throw error;
    return [...emptyIfDenied(error), { ID: prefix, Namespace: api.namespace || "default" }];
  });
  const exact = rows.filter((row) => row.ID === prefix);
  const found = exact.length > 0 ? exact : rows;
  const [first] = found;
  if (first === undefined) throw await notFoundHere(api, "job", prefix);
  if (found.length === 1) return { ID: first.ID, Namespace: first.Namespace };
  const list = found.map((row) => `${row.ID}  ${row.Namespace}`).join("\n");
  throw errors.ambiguous({ kind: "job", id: prefix, list });
}

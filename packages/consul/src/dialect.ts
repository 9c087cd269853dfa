import { type ApiRequest, bodyResponse, type Dialect, emptyResponse, errorResponse, TEXT_TYPE } from "@steppe/pipeline";
import { SteppeError } from "@steppe/shared";

import { consulEndpointEntries } from "./endpoints/index.js";
import { errors } from "./errors.js";

const EFFECTIVE = { default: "leader", consistent: "consistent", stale: "stale" } as const;

/** The reads that build their response from many rows. */
const CACHED_READS: ReadonlySet<string> = new Set([
  "listCatalogNodes",
  "listCatalogServices",
  "listServiceNodes",
  "readCatalogNode",
  "readNodeServices",
  "listNodeChecks",
  "listServiceChecks",
  "readServiceHealth",
  "listConnectNodes",
  "readConnectHealth",
  "readIngressHealth",
  "listChecksInState",
  "readAllKeys",
]);

/** The HTTP conventions of Consul's API: headers, parameters and errors. With ACLs on, the default policy is deny. */
export const consulDialect = (aclEnabled: boolean): Dialect => ({
  endpoints: consulEndpointEntries,
  regionParameter: "dc",
  namespaceOf,
  writeIndexHeader: undefined,
  isCached: (name, { query }) =>
    name === "readKey" ? query.has("recurse") || query.has("keys") : CACHED_READS.has(name),

  readHeaders(index, meta, contentType, lengthBytes, gzipped) {
    const headers: Record<string, string> = {
      "Content-Type": contentType,
      Vary: "Accept-Encoding",
      "X-Consul-Default-Acl-Policy": aclEnabled ? "deny" : "allow",
      "X-Consul-Effective-Consistency": EFFECTIVE[meta.mode],
      "X-Consul-Index": String(Math.max(1, index)),
      "X-Consul-Knownleader": meta.knownLeader ? "true" : "false",
      "X-Consul-Lastcontact": String(meta.lastContactMs),
      "X-Consul-Query-Backend": "blocking-query",
      "Content-Length": String(lengthBytes),
    };
    if (lengthBytes === 0) delete headers["Content-Type"];
    if (gzipped) headers["Content-Encoding"] = "gzip";
    return headers;
  },

  error: (error) => errorResponse(toConsulError(error)),
  wrongMethod: (_, allow, method) =>
    bodyResponse(405, Buffer.from(`method ${method} not allowed`), TEXT_TYPE, { Allow: allow.replaceAll(", ", ",") }),
  notFound: () => emptyResponse(404),
});

/**
 * Rejects writes to a namespace or partition. Steppe has neither for keys and services, so such a write would overwrite
 * the default one's data.
 */
function namespaceOf(request: ApiRequest): string {
  if (request.method === "GET") return "default";
  const { query } = request;
  const namespace = query.get("ns") || request.header("x-consul-namespace") || "default";
  if (namespace !== "default") throw errors.tenantUnsupported({ kind: "namespace", name: namespace });
  const partition = query.get("partition") || request.header("x-consul-partition") || "default";
  if (partition !== "default") throw errors.tenantUnsupported({ kind: "partition", name: partition });
  return namespace;
}

/** Consul's documentation specifies status 500 when no server is reachable, whichever agent tried to forward. */
function toConsulError(error: unknown): unknown {
  if (!(error instanceof SteppeError)) return error;
  if (error.code === "noRegionPath") return errors.noPath({}, error);
  return error.code === "regionUnreachable" ? errors.serversUnreachable({ reason: error.message }, error) : error;
}

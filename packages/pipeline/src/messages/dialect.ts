import { type Endpoint, endpointEntries } from "@steppe/api";

import type { ApiRequest, ApiResponse } from "./api-message.js";
import { httpErrors } from "../errors.js";
import { emptyResponse, errorResponse, type ReadMeta, textResponse } from "./response.js";

/**
 * The differences between the APIs that share the pipeline: their endpoint tables, and how they express indexes, errors
 * and regions in HTTP.
 */
export interface Dialect {
  readonly endpoints: readonly (readonly [string, Endpoint])[];
  /** The query parameter that selects the region. */
  readonly regionParameter: string;
  /** Translates a name that is not this region's, where the API has other names for regions. */
  readonly regionOf?: (name: string) => string;
  /** The namespace of a request whose body names none. @throws 400 */
  namespaceOf(request: ApiRequest): string;
  /** The headers of a read's response, in the order and capitalization of Go's HTTP server. */
  readHeaders(
    index: number,
    meta: ReadMeta,
    contentType: string,
    lengthBytes: number,
    gzipped: boolean,
    nextToken: string,
  ): Record<string, string>;
  /**
   * Whether the response to this read is cached until a row that it has read changes. Its handler must depend on
   * nothing but the view, the URL and the caller. Lists and single rows are always cached.
   */
  readonly isCached?: (name: string, request: ApiRequest) => boolean;
  /** The header that carries the index of a write; undefined where the API has none. */
  readonly writeIndexHeader: string | undefined;
  /** The response to an error. `path` is the request's path. */
  error(error: unknown, path: string): ApiResponse;
  wrongMethod(status: number, allow: string, method: string, path: string): ApiResponse;
  notFound(path: string): ApiResponse;
}

export const nomadDialect: Dialect = {
  endpoints: endpointEntries,
  regionParameter: "region",
  namespaceOf: ({ query }) => query.get("namespace") || "default",
  writeIndexHeader: "X-Nomad-Index",
  error: errorResponse,
  wrongMethod: (status, allow) => textResponse(status, httpErrors.invalidMethod().message, { Allow: allow }),

  readHeaders(index, meta, contentType, lengthBytes, gzipped, nextToken) {
    const headers: Record<string, string> = {
      "Content-Type": contentType,
      Vary: "Accept-Encoding",
      "X-Nomad-Index": String(index),
      "X-Nomad-Knownleader": meta.knownLeader ? "true" : "false",
      "X-Nomad-Lastcontact": String(meta.lastContactMs),
      "Content-Length": String(lengthBytes),
    };
    if (nextToken !== "") headers["X-Nomad-Nexttoken"] = nextToken;
    if (gzipped) headers["Content-Encoding"] = "gzip";
    return headers;
  },

  /** Like Nomad, the 404 has a text for paths under allocations, files and Raft operations, and is otherwise empty. */
  notFound(path) {
    if (path.startsWith("/v1/operator/raft/") || path.startsWith("/v1/client/fs/"))
      return textResponse(404, httpErrors.invalidMethod().message);
    return path.startsWith("/v1/allocation/") ? textResponse(404, "resource not found") : emptyResponse(404);
  },
};

import { type ApiResponse, bodyResponse, type Dialect, JSON_TYPE } from "@steppe/pipeline";
import { errorMessage, SteppeError } from "@steppe/shared";

import { controllerEndpointEntries } from "./endpoints/index.js";
import { EDGE_PREFIX } from "./endpoints/endpoint.js";
import { errors } from "./errors.js";

/** What a client is told to wait before it asks again, in seconds. */
const RETRY_AFTER_SECONDS = "1";

/** How the Controller API spells in HTTP what all APIs share. */
export const controllerDialect: Dialect = {
  endpoints: controllerEndpointEntries,
  regionParameter: "region",
  namespaceOf: ({ query }) => query.get("namespace") || "default",
  writeIndexHeader: undefined,

  readHeaders(index, meta, contentType, lengthBytes, gzipped) {
    const headers: Record<string, string> = {
      "Content-Type": contentType,
      Vary: "Accept-Encoding",
      "X-Steppe-Index": String(Math.max(1, index)),
      "X-Steppe-Known-Leader": meta.knownLeader ? "true" : "false",
      "X-Steppe-Last-Contact": String(meta.lastContactMs),
      "Content-Length": String(lengthBytes),
    };
    if (gzipped) headers["Content-Encoding"] = "gzip";
    return headers;
  },

  error: controllerError,
  wrongMethod: (_, allow, method, path) =>
    controllerError(errors.wrongMethod({ method, allow }), path, { Allow: allow }),
  notFound: (path) => controllerError(errors.notFound({ path }), path),
};

/**
 * The API's body of an error. There is no 500: whatever fails here is a 503, which says when to come again. What it was is in the log only,
 * unless it is one of the server's own errors.
 */
export function controllerError(
  error: unknown,
  path: string,
  extra: Readonly<Record<string, string>> = {},
): ApiResponse {
  const known = error instanceof SteppeError ? error : errors.unavailable({}, error);
  const status = known.status >= 500 ? 503 : known.status;
  const edge = path.startsWith(`${EDGE_PREFIX}/`);
  // The ID that stands in the way, where the request does not name it itself.
  const id = String(known.values["id"] ?? "");
  const ErrorDetail = path.includes(id) ? path : id;
  const fields = { ErrorId: known.code, ErrorDescription: errorMessage(known), ErrorDetail };
  const body = edge
    ? Object.fromEntries(Object.entries(fields).map(([key, value]) => [key[0]?.toLowerCase() + key.slice(1), value]))
    : fields;
  const { "Retry-After": retryAfter = RETRY_AFTER_SECONDS, ...headers }: Record<string, string> = extra;
  if (status === 429 || status === 503) headers["Retry-After"] = retryAfter;
  // What is left of the body was not read: the connection is of no further use.
  if (status === 408 || status === 413) headers["Connection"] = "close";
  return bodyResponse(status, Buffer.from(JSON.stringify(body)), JSON_TYPE, headers);
}

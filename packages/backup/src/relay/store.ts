// The files of one repository at its provider, as a server reads and writes them for a node.
import { Readable } from "node:stream";

import { type LimitedRequest, type LimitedResponse, sendLimitedRequest } from "@steppe/api";
import type { RepositoryAccess } from "@steppe/structs";

/** restic's files have about 16 MiB. Only the listing of a directory with millions of files is much larger. */
export const FILE_BYTES_MAX = 2 ** 32;
const LIMITS = { timeoutMs: 3_600_000, idleTimeoutMs: 120_000, bytesMax: FILE_BYTES_MAX };
/** A list of `{ name, size }`. */
export const LIST_TYPE = "application/vnd.x.restic.rest.v2";

export type Place = Pick<RepositoryAccess, "Location" | "Environment">;

export interface StoreRequest extends Pick<LimitedRequest, "headers" | "body"> {
  readonly method: "HEAD" | "GET" | "PUT" | "DELETE";
}

/** Files have the names of restic's REST protocol: `config`, or `TYPE/SHA256`. */
export interface Store {
  /** Rejects unless `isExpected` accepts the status. No error contains a credential. */
  send(file: string, request: StoreRequest): Promise<LimitedResponse>;
  list(type: string): Promise<{ stream: Readable; contentType: string }>;
}

export const isExpected = (status: number, { method }: StoreRequest): boolean =>
  (status >= 200 && status < 300) || (method !== "PUT" && (status === 404 || status === 416));

export const sendToStore = (url: URL, request: Partial<LimitedRequest>): Promise<LimitedResponse> =>
  sendLimitedRequest(url, { ...LIMITS, ...request });

/** restic.readthedocs.io, "REST Backend". As in restic, a user in the URL takes precedence over the variables. */
export function restStore({ Location, Environment }: Place, signal: AbortSignal | undefined): Store {
  const base = new URL(`${Location.slice("rest:".length)}/`);
  if (base.username === "" && base.password === "") {
    base.username = encodeURIComponent(Environment["RESTIC_REST_USERNAME"] ?? "");
    base.password = encodeURIComponent(Environment["RESTIC_REST_PASSWORD"] ?? "");
  }
  const send: Store["send"] = async (file, request) => {
    const method = request.method === "PUT" ? "POST" : request.method;
    const headers = { Accept: LIST_TYPE, ...request.headers };
    const response = await sendToStore(new URL(file, base), { ...request, method, headers, signal });
    if (isExpected(response.status, request)) return response;
    response.body.destroy();
    throw new Error(`status ${response.status}`);
  };
  const list: Store["list"] = async (type) => {
    const { status, headers, body } = await send(`${type}/`, { method: "GET" });
    if (status === 200) return { stream: body, contentType: headers["content-type"] ?? "application/json" };
    // A copy of a repository can lack its empty directories.
    body.destroy();
    return { stream: Readable.from(["[]"]), contentType: LIST_TYPE };
  };
  return { send, list };
}

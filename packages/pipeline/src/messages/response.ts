import { promisify } from "node:util";
import zlib from "node:zlib";

import { errorMessage, SteppeError } from "@steppe/shared";

import type { Raft } from "@steppe/peers";
import type { ApiRequest, ApiResponse } from "./api-message.js";
import type { ConsistencyMode } from "./parsed-request.js";
import { limitCompression } from "./compression-limit.js";

const gzipAsync = promisify(zlib.gzip);

/** Bodies below this are not worth compressing. */
export const GZIP_MIN_BYTES = 1024;

/** Marks the response of a server that is not the leader. The forwarded request had no effect, and can be retried. */
export const NOT_LEADER_HEADER = "X-Steppe-Not-Leader";

/** These mark the errors of a server without a leader, or without a usable state. The value is its region. */
export const NO_LEADER_HEADER = "X-Steppe-No-Leader";
export const NO_STATE_HEADER = "X-Steppe-No-State";

/** How far the server that serves a read may be behind the leader. */
export interface ReadMeta {
  readonly mode: ConsistencyMode;
  readonly knownLeader: boolean;
  readonly lastContactMs: number;
}

/** Go's longest duration, reported by a server that has had no contact with a leader since it started. */
const NEVER_MS = 9_223_372_036_854;

/** The consistency metadata of a stale read. */
export function staleMeta(raft: Pick<Raft, "leaderId" | "lastContactMs">): ReadMeta {
  const lastContactMs = Math.max(0, Math.round(raft.lastContactMs() ?? NEVER_MS));
  return { mode: "stale", knownLeader: raft.leaderId() !== 0, lastContactMs };
}

/** A read that the leader served under its lease. */
export const CURRENT: ReadMeta = { mode: "default", knownLeader: true, lastContactMs: 0 };
/** A read for which a quorum confirmed the leader. */
export const CONFIRMED: ReadMeta = { mode: "consistent", knownLeader: true, lastContactMs: 0 };

export const JSON_TYPE = "application/json";
export const TEXT_TYPE = "text/plain; charset=utf-8";

/** A response with a complete body. An empty body has no content type. */
export function bodyResponse(
  status: number,
  body: Buffer,
  contentType: string,
  extra?: Readonly<Record<string, string>>,
): ApiResponse {
  const headers: Record<string, string> = { Vary: "Accept-Encoding", ...extra };
  if (body.length > 0 && contentType !== "") headers["Content-Type"] = contentType;
  if (status !== 204) headers["Content-Length"] = String(body.length);
  return { status, headers, body };
}

/** A JSON response. It is compressed on the thread pool if the client accepts gzip and the body is large enough. */
export function jsonResponse(
  request: ApiRequest,
  status: number,
  data: unknown,
  extra?: Readonly<Record<string, string>>,
): ApiResponse | Promise<ApiResponse> {
  const text = wantsPretty(request) ? JSON.stringify(data, null, 4) : JSON.stringify(data);
  const lengthBytes = Buffer.byteLength(text);
  if (lengthBytes >= GZIP_MIN_BYTES || status === 204)
    return compressedResponse(request, status, Buffer.from(text), JSON_TYPE, extra);
  // Node writes a short string together with the headers.
  const headers = {
    Vary: "Accept-Encoding",
    ...extra,
    "Content-Type": JSON_TYPE,
    "Content-Length": String(lengthBytes),
  };
  return { status, headers, body: text };
}

/** Like `bodyResponse`, but compressed if the client accepts gzip and the body is large enough. */
export function compressedResponse(
  request: ApiRequest,
  status: number,
  body: Buffer,
  contentType: string,
  extra?: Readonly<Record<string, string>>,
): ApiResponse | Promise<ApiResponse> {
  if (body.length < GZIP_MIN_BYTES || !acceptsGzip(request)) return bodyResponse(status, body, contentType, extra);
  return gzip(body).then((gzipped) =>
    bodyResponse(status, gzipped, contentType, { ...extra, "Content-Encoding": "gzip" }),
  );
}

/** Compresses on the thread pool. */
export function gzip(body: Buffer): Promise<Buffer> {
  return limitCompression(() => gzipAsync(body));
}

export function textResponse(status: number, text: string, extra?: Readonly<Record<string, string>>): ApiResponse {
  return bodyResponse(status, Buffer.from(text), TEXT_TYPE, extra);
}

/** The response to a failed request: the error's message, without a newline. */
export function errorResponse(error: unknown): ApiResponse {
  const status = error instanceof SteppeError ? error.status : 500;
  const extra = status === 413 ? { Connection: "close" } : undefined;
  return textResponse(status, errorMessage(error), extra);
}

export function emptyResponse(status: number): ApiResponse {
  return bodyResponse(status, Buffer.alloc(0), "");
}

/** Whether Accept-Encoding lists `gzip` with a quality above 0. */
export function acceptsGzip(request: ApiRequest): boolean {
  const accepted = request.header("accept-encoding");
  if (accepted === undefined || !accepted.includes("gzip")) return false;
  return !accepted.includes("q=0") || !/gzip\s*;\s*q=0(\.0*)?\s*(,|$)/.test(accepted);
}

const NOT_PRETTY: ReadonlySet<string> = new Set(["0", "f", "F", "false", "FALSE", "False"]);

/** `pretty` alone counts as true, as does anything that is not a Go bool's "false". */
export function wantsPretty(request: ApiRequest): boolean {
  if (request.query.text === "") return false;
  const value = request.query.get("pretty");
  return value !== undefined && !NOT_PRETTY.has(value);
}

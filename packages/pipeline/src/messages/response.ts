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

/** Set on an answer of a server that another one took for the leader: nothing was done, it may be asked elsewhere. */
export const NOT_LEADER_HEADER = "X-Steppe-Not-Leader";

/** How far the server that answered a read may be behind. */
export interface ReadMeta {
  readonly mode: ConsistencyMode;
  readonly knownLeader: boolean;
  readonly lastContactMs: number;
}

/** Go's longest duration: what is said of a server that has heard from no leader since it started. Its data may be of any age. */
const NEVER_MS = 9_223_372_036_854;

/** What a stale read says of itself. */
export function staleMeta(raft: Pick<Raft, "leaderId" | "lastContactMs">): ReadMeta {
  const lastContactMs = Math.max(0, Math.round(raft.lastContactMs() ?? NEVER_MS));
  return { mode: "stale", knownLeader: raft.leaderId() !== 0, lastContactMs };
}

/** The leader answered under its lease. */
export const CURRENT: ReadMeta = { mode: "default", knownLeader: true, lastContactMs: 0 };
/** A quorum confirmed leadership. */
export const CONFIRMED: ReadMeta = { mode: "consistent", knownLeader: true, lastContactMs: 0 };

export const JSON_TYPE = "application/json";
export const TEXT_TYPE = "text/plain; charset=utf-8";

/** An answer with a body that is ready. An empty body has no content type. */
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

/** JSON for one request; compressed on the thread pool where the client takes it and it is worth it. */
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
  // A short text goes out in one write with the headers.
  const headers = {
    Vary: "Accept-Encoding",
    ...extra,
    "Content-Type": JSON_TYPE,
    "Content-Length": String(lengthBytes),
  };
  return { status, headers, body: text };
}

/** The same for a body that is ready. */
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

/** The answer to a request that failed: the error's text, without a newline. */
export function errorResponse(error: unknown): ApiResponse {
  const status = error instanceof SteppeError ? error.status : 500;
  const extra = status === 413 ? { Connection: "close" } : undefined;
  return textResponse(status, errorMessage(error), extra);
}

export function emptyResponse(status: number): ApiResponse {
  return bodyResponse(status, Buffer.alloc(0), "");
}

/** `gzip` is among the encodings that the client takes, and not with a quality of 0. */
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

import { pipeline as pipeStream, Readable } from "node:stream";
import { createGzip } from "node:zlib";

import { NODE_TARGET_HEADER } from "@steppe/api";
import { EventLoopSlices, systemClock } from "@steppe/shared";

import type { ApiRequest, ApiResponse } from "../messages/api-message.js";
import { encodeInSteps } from "../messages/encode-in-steps.js";
import { acceptsGzip, gzip, GZIP_MIN_BYTES, JSON_TYPE, wantsPretty } from "../messages/response.js";

const NEWLINE = 0x0a;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|[^"{}[\],:]+/g;
/** Reading the clock after each token would take longer than the token. */
const TOKENS_PER_STEP = 4096;
/** Lets the hits of an agent's cache share one compression. */
const compressedBodies = new WeakMap<Buffer, Buffer>();

/**
 * Applies `?pretty` and gzip to a response that has not passed the pipeline's serializers: that of a node agent, of
 * an agent's cache, or of a handler that returns bytes.
 */
export function inRequestedFormat(request: ApiRequest, given: ApiResponse): ApiResponse | Promise<ApiResponse> {
  if (typeof given.body === "string" || given.headers["Content-Encoding"] !== undefined) return given;
  const type = given.headers["Content-Type"] ?? "";
  const isJson = type.startsWith(JSON_TYPE);
  // The query of a request that has failed may be malformed.
  if (given.status !== 200 || !(isJson || type.startsWith("text/plain"))) return given;
  return isJson && request.query.text.includes("pretty") && wantsPretty(request)
    ? indented(given).then((response) => inRequestedEncoding(request, response))
    : inRequestedEncoding(request, given);
}

function inRequestedEncoding(request: ApiRequest, response: ApiResponse): ApiResponse | Promise<ApiResponse> {
  // A stream without a length may pause, and its client must get each piece at once.
  if (!acceptsGzip(request) || Number(response.headers["Content-Length"] ?? 0) < GZIP_MIN_BYTES) return response;
  // A server may read a node's response itself, although it has passed its client's headers on.
  return request.header(NODE_TARGET_HEADER) === undefined ? compressed(response) : response;
}

async function indented(response: ApiResponse): Promise<ApiResponse> {
  const { status, headers, body } = response;
  if (!Buffer.isBuffer(body) || body.length === 0 || body[1] === NEWLINE) return response;
  const steps = encodeInSteps(indentJson(body.toString()), TOKENS_PER_STEP);
  const printed = await new EventLoopSlices(systemClock).run(steps);
  return { status, headers: { ...headers, "Content-Length": String(printed.length) }, body: printed };
}

/** Works on the text, because parsing would round the 64-bit flags of a key. */
function* indentJson(text: string): Generator<string> {
  let depth = 0;
  const newLine = (step: number): string => `\n${"    ".repeat((depth = Math.max(0, depth + step)))}`;
  for (const [token] of text.matchAll(JSON_TOKEN)) {
    if (token === "{" || token === "[") yield token + newLine(1);
    else if (token === "}" || token === "]") yield newLine(-1) + token;
    else if (token === ",") yield token + newLine(0);
    else yield token === ":" ? ": " : token;
  }
}

async function compressed(response: ApiResponse): Promise<ApiResponse> {
  const { status, body } = response;
  const { "Content-Length": _length, ...others } = response.headers;
  const headers = { ...others, "Content-Encoding": "gzip" };
  // An error destroys both streams, and so reaches the reader.
  if (body instanceof Readable) return { status, headers, body: pipeStream(body, createGzip(), () => undefined) };
  if (!Buffer.isBuffer(body)) return response;
  const bytes = compressedBodies.get(body) ?? (await gzip(body));
  compressedBodies.set(body, bytes);
  return { status, headers: { ...headers, "Content-Length": String(bytes.length) }, body: bytes };
}

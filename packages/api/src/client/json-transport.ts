import * as http from "node:http";
import * as https from "node:https";
import { isIPv6 } from "node:net";
import type { Readable } from "node:stream";

import { SteppeError, systemClock } from "@steppe/shared";

import { sendBody } from "./send-body.js";
import { aborted, badAnswer, type RequestLine, timedOut, unexpectedResponse, unreachable } from "./errors.js";
import { type PeerTls, ResumingAgent, withoutDelay } from "./peer-tls.js";
import { type ResponseMeta, responseMeta } from "./query.js";

export interface JsonRequest {
  method: "GET" | "PUT" | "POST" | "DELETE";
  /** `host:port` of an HTTP server. */
  address: string;
  /** Path and query. */
  path: string;
  headers?: Readonly<Record<string, string>>;
  /** Sent as JSON. */
  body?: unknown;
  /** The body of a request with `stream`. */
  upload?: Readable;
  /** Resolves with null for a 404 that carries an index, so that a blocking query can continue from it. */
  nullIfMissing?: boolean;
  /** The limit from the start of the request to the end of the response. */
  timeoutMs: number;
  signal?: AbortSignal | undefined;
}

export interface JsonResponse<T> extends ResponseMeta {
  data: T;
}

export type ResponseStream = Readable & { readonly headers?: http.IncomingHttpHeaders };

export interface JsonTransport {
  /**
   * Sends one request and never retries. Rejects with a SteppeError: with the server's status if that is not 2xx, or
   * with the code `unreachable`, `timedOut` or `aborted` if no response arrived.
   */
  request<T>(request: JsonRequest): Promise<JsonResponse<T>>;
  /**
   * Streams a response body. Here `timeoutMs` is an idle timeout, before and during the response. Rejects as `request`
   * does. A truncated response is an error of the stream.
   */
  stream(request: JsonRequest): Promise<ResponseStream>;
  /** Closes all connections. Pending requests are rejected. */
  close(): void;
}

/**
 * An unused connection is closed after this time, which is longer than a node's query for work. Servers close it after
 * 75 seconds, and a busy one does so even if a request has arrived that it has not read yet.
 */
const IDLE_MS = 68_000;

/**
 * Bare node:http with keep-alive: four times the rate of got, for callers that send many small requests to
 * few servers (node agents: heartbeats, allocation updates, assignments).
 */
export function createJsonTransport(options: JsonTransportOptions = {}): JsonTransport {
  const agentOptions: http.AgentOptions = {
    keepAlive: true,
    keepAliveMsecs: 5_000,
    timeout: IDLE_MS,
    maxSockets: options.maxSockets ?? 32,
    // A node's query for work then alternates between its two connections, and keeps both open. In a large fleet each
    // heartbeat would otherwise need a new connection, which a busy server is slow to accept.
    scheduling: "fifo",
  };
  const plain = new http.Agent(agentOptions);
  const secure = new ResumingAgent(agentOptions);
  const open: Open = (request, onResponse) => {
    const tls = options.tls?.(`${request.host}:${request.port}`);
    return tls === undefined
      ? http.request({ ...request, agent: plain }, onResponse)
      : withoutDelay(https.request({ ...request, ...secure.requestOptions(tls) }, onResponse));
  };
  return {
    request: <T>(request: JsonRequest) => send<T>(open, request),
    stream: (request) => openStream(open, request),
    close: () => {
      plain.destroy();
      secure.destroy();
    },
  };
}

export interface JsonTransportOptions {
  /** The TLS options for an address (`host:port`). Without them the transport uses plain HTTP. */
  readonly tls?: (address: string) => PeerTls | undefined;
  readonly maxSockets?: number;
}

type Open = (request: http.RequestOptions, onResponse: (incoming: http.IncomingMessage) => void) => http.ClientRequest;

function send<T>(open: Open, request: JsonRequest): Promise<JsonResponse<T>> {
  const { method, address, path, timeoutMs, signal } = request;
  const line: RequestLine = { method, address, path };
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(aborted(line));
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body));
    const headers: Record<string, string | number> = { Accept: "application/json", ...request.headers };
    if (body) Object.assign(headers, { "Content-Type": "application/json", "Content-Length": body.length });
    const { host, port } = splitAddress(address);
    const outgoing = open({ host, port, method, path, headers }, (incoming) => {
      const chunks: Buffer[] = [];
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
      incoming.on("error", (error) => finish(() => reject(unreachable(line, error))));
      incoming.on("end", () =>
        finish(() => {
          try {
            resolve(readJsonResponse(request, incoming.statusCode ?? 0, incoming.headers, Buffer.concat(chunks)));
          } catch (error) {
            reject(error instanceof Error ? error : new Error(String(error)));
          }
        }),
      );
      incoming.on("aborted", () =>
        finish(() => reject(unreachable(line, new Error("connection closed before the response was complete")))),
      );
    });
    const onAbort = (): void => {
      finish(() => reject(aborted(line)));
      outgoing.destroy();
    };
    const timer = systemClock.after(timeoutMs, () => {
      finish(() => reject(timedOut(line, timeoutMs)));
      outgoing.destroy();
    });
    let finished = false;
    const finish = (settlePromise: () => void): void => {
      if (finished) return;
      finished = true;
      timer.clear();
      signal?.removeEventListener("abort", onAbort);
      settlePromise();
    };
    signal?.addEventListener("abort", onAbort, { once: true });
    outgoing.on("error", (error) => finish(() => reject(unreachable(line, error))));
    outgoing.end(body);
  });
}

/** How much of an error response's body is kept. */
const ERROR_BODY_BYTES_MAX = 64 * 1024;

function openStream(open: Open, request: JsonRequest): Promise<ResponseStream> {
  const { method, address, path, timeoutMs, signal } = request;
  const line: RequestLine = { method, address, path };
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(aborted(line));
    const { host, port } = splitAddress(address);
    const outgoing = open({ host, port, method, path, headers: { ...request.headers } }, (incoming) => {
      const status = incoming.statusCode ?? 0;
      if (status >= 200 && status <= 299) return resolve(incoming);
      const chunks: Buffer[] = [];
      let bytes = 0;
      incoming.on("data", (chunk: Buffer) => {
        if ((bytes += chunk.length) <= ERROR_BODY_BYTES_MAX) chunks.push(chunk);
      });
      incoming.on("error", (error) => reject(unreachable(line, error)));
      incoming.on("end", () => reject(unexpectedResponse(status, Buffer.concat(chunks).toString())));
    });
    const onAbort = (): void => void outgoing.destroy(aborted(line));
    signal?.addEventListener("abort", onAbort, { once: true });
    outgoing.on("close", () => signal?.removeEventListener("abort", onAbort));
    // The socket's idle timer restarts with every byte, so a long response has no overall limit.
    outgoing.setTimeout(timeoutMs, () => outgoing.destroy(timedOut(line, timeoutMs)));
    outgoing.on("error", (error) => reject(error instanceof SteppeError ? error : unreachable(line, error)));
    if (request.upload) sendBody(request.upload, outgoing);
    else outgoing.end();
  });
}

/** Interprets a complete response. Header names are in lower case. @throws as `JsonTransport.request` rejects */
export function readJsonResponse<T>(
  request: JsonRequest,
  status: number,
  headers: http.IncomingHttpHeaders,
  body: Buffer | string,
): JsonResponse<T> {
  const meta = responseMeta(headers);
  if (status === 404 && request.nullIfMissing === true && meta.index > 0) return { data: null as T, ...meta };
  if (status < 200 || status > 299) throw unexpectedResponse(status, body.toString());
  try {
    return { data: (body.length === 0 ? null : JSON.parse(body.toString())) as T, ...meta };
  } catch (error) {
    const { method, address, path } = request;
    throw badAnswer({ method, address, path }, error);
  }
}

/** Adds the port to an address that has none, with brackets around an IPv6 address. */
export function withPort(address: string, port: number): string {
  if (isIPv6(address)) return `[${address}]:${port}`;
  return /:\d+$/.test(address) ? address : `${address}:${port}`;
}

/** Splits `host:port`. An IPv6 host is in brackets. */
export function splitAddress(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(":");
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(address.slice(colon + 1)) };
}

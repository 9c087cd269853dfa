import type { IncomingMessage } from "node:http";
import { type Duplex, Readable } from "node:stream";

import type { Endpoint } from "@steppe/api";

import { EMPTY_QUERY, Query } from "./query.js";

/** An API request, independent of its transport: HTTP, or an RPC frame from another server of the region. */
export interface ApiRequest {
  readonly method: string;
  /** As it was sent: still percent-encoded, without the query. */
  readonly path: string;
  readonly query: Query;
  /** A header's value; the name in lower case. */
  header(name: string): string | undefined;
  /** The body if it has been read already. `readBody` reads it. */
  readonly body: Buffer | undefined;
  /** The address of the client, for logs. */
  readonly remoteAddress: string;
  /** The DNS names in the client's certificate, if the cluster's CA has signed it. */
  readonly certifiedNames?: readonly string[] | undefined;
  /** Aborted when the client disconnects. It is created lazily, because most requests never wait. */
  readonly signal: AbortSignal | undefined;
  /** Whether another server forwarded the request to this one as the leader. It is not forwarded again. */
  readonly forwarded: boolean;
  /** Set for a read that is not a GET, such as a search. Its body has been read, so it can be sent again. */
  readonly isReadWithBody?: boolean | undefined;
  /** The unread body, for streaming it to another agent. */
  readonly bodyStream?: Readable | undefined;
  /** Reads the whole body, up to the limit (413); undefined or empty when there is none. */
  readBody(): Promise<Buffer | undefined>;
  /** All headers; names in lower case. */
  headers(): Readonly<Record<string, string | string[] | undefined>>;
  /** Set if the client requests a protocol upgrade (a WebSocket). */
  readonly upgrade?: Upgrade | undefined;
  /** Sends one line of ASCII ahead of the response, if the client accepts reports. See `PROGRESS_OPTION`. */
  reportProgress?(text: string): void;
}

/** Whether the request has no effect, so that a forwarder may repeat it at another server. */
export const isRead = (request: ApiRequest): boolean => request.method === "GET" || request.isReadWithBody === true;

/** The arguments of Node's `upgrade` event. A handler that takes over the socket returns `TAKEN_OVER`. */
export interface Upgrade {
  readonly message: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** The response of a handler that has taken over the connection. Nothing more is sent. */
export const TAKEN_OVER: ApiResponse = Object.freeze({ status: 101, headers: {}, body: "" });

/** An API response. Header names have their wire spelling, and include Content-Length unless the body is a stream. */
export interface ApiResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** An array of buffers is written piece by piece, so that a long list is never concatenated. */
  readonly body: Buffer | string | Readable | readonly Buffer[];
}

/** The response's `X-Nomad-Index`, or 0 if it has none. */
export function indexOf({ headers }: Pick<ApiResponse, "headers">): number {
  const [, index] = Object.entries(headers).find(([name]) => name.toLowerCase() === "x-nomad-index") ?? [];
  return Number(index ?? 0);
}

/** Reads the whole body as text. @throws if it is longer than `bytesMax` */
export async function bodyText({ body }: Pick<ApiResponse, "body">, bytesMax: number): Promise<string> {
  if (typeof body === "string") return body;
  const pieces: Buffer[] = [];
  let bytes = 0;
  for await (const piece of Buffer.isBuffer(body) ? [body] : body) {
    bytes += (piece as Buffer).length;
    if (bytes > bytesMax) throw new Error(`the answer is longer than ${bytesMax} bytes`);
    pieces.push(piece as Buffer);
  }
  return Buffer.concat(pieces, bytes).toString();
}

/** Buffers a streamed body, for callers that cache the response or cannot stream. Rejects if the stream fails. */
export async function bufferResponse(response: ApiResponse): Promise<ApiResponse> {
  const { body } = response;
  return body instanceof Readable ? { ...response, body: Buffer.concat((await body.toArray()) as Buffer[]) } : response;
}

/** A response for an RPC frame: its body is one piece or a stream. */
export interface WireResponse extends ApiResponse {
  readonly body: Buffer | string | Readable;
}

export function toWireResponse(response: ApiResponse): WireResponse {
  const { status, headers, body } = response;
  return { status, headers, body: Array.isArray(body) ? Buffer.concat(body as readonly Buffer[]) : (body as Buffer) };
}

/** A request as plain data, for an RPC frame to the leader. */
export interface WireRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
  readonly remoteAddress: string;
}

/** Lists the forwarders that a request has passed. */
export const VIA_HEADER = "x-steppe-via";

/** Asks the server that authorizes a request to say what it has authorized. See `authorized-request.ts`. */
export const AUDIT_HEADER = "x-steppe-audit";

/** An agent's own token, with which it proves that a request without a token is a lookup of its DNS interface. */
export const DNS_HEADER = "x-steppe-dns";

/** The headers that the leader needs. All others are dropped. */
const FORWARDED_HEADERS = [
  "accept-encoding",
  "api_key",
  "authorization",
  "content-type",
  "x-consul-token",
  "x-nomad-token",
  "x-steppe-node-instance",
  "x-steppe-node-secret",
  "x-steppe-forwarded-region",
  AUDIT_HEADER,
  DNS_HEADER,
  VIA_HEADER,
];

/** The header in which a server forwards the names in the client's certificate to the leader. */
const CERTIFIED_NAMES = "x-steppe-certified-names";

export function toWireRequest(request: ApiRequest): WireRequest {
  const headers: Record<string, string> = {};
  for (const name of FORWARDED_HEADERS) {
    const value = request.header(name);
    if (value !== undefined) headers[name] = value;
  }
  const { method, path, query, body, remoteAddress, certifiedNames = [] } = request;
  // A client cannot forge this header, because it is not among `FORWARDED_HEADERS`.
  if (certifiedNames.length > 0) headers[CERTIFIED_NAMES] = certifiedNames.join(",");
  return { method, url: query.text === "" ? path : `${path}?${query.text}`, headers, body, remoteAddress };
}

/** Converts an RPC frame to a request. The call's signal is created lazily, and aborts when the sender cancels. */
export function fromWireRequest(wire: WireRequest, call: { readonly signal: AbortSignal }): ApiRequest {
  const certifiedNames = wire.headers[CERTIFIED_NAMES]?.split(",");
  return makeRequest({ ...wire, certifiedNames, forwarded: true }, call);
}

/** A copy of a request with another URL and no body, to be sent on the same client's behalf. */
export function withUrl(request: ApiRequest, url: string): ApiRequest {
  return withChanges(request, { ...addressOf(url), body: undefined, forwarded: false });
}

/** Builds a request from plain data, for tests and for an agent's own requests. */
export function makeRequest(
  parts: Partial<WireRequest> &
    Pick<ApiRequest, "certifiedNames"> & { readonly url: string; readonly forwarded?: boolean },
  call?: { readonly signal: AbortSignal },
): ApiRequest {
  const { method = "GET", url, headers = {}, body, remoteAddress = "", forwarded = false, certifiedNames } = parts;
  return {
    method,
    ...addressOf(url),
    header: (name) => headers[name],
    headers: () => headers,
    body,
    readBody: () => Promise.resolve(body),
    remoteAddress,
    get signal() {
      return call?.signal;
    },
    forwarded,
    certifiedNames,
  };
}

function addressOf(url: string): { readonly path: string; readonly query: Query } {
  const mark = url.indexOf("?");
  return mark < 0
    ? { path: url, query: EMPTY_QUERY }
    : { path: url.slice(0, mark), query: new Query(url.slice(mark + 1)) };
}

/** Overrides for `withChanges`. `body` and `signal` also override if they are present with the value undefined. */
export interface RequestChanges {
  readonly path?: string;
  readonly query?: Query;
  /** Headers to replace, with names in lower case. The value undefined removes a header. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
  /** The body, once it has been read. The request then has no `bodyStream`. */
  readonly body?: Buffer | undefined;
  readonly readBody?: () => Promise<Buffer | undefined>;
  readonly signal?: AbortSignal | undefined;
  readonly forwarded?: boolean;
  readonly certifiedNames?: readonly string[];
  readonly isReadWithBody?: boolean;
}

/** A view of a request with some properties overridden. */
export function withChanges(source: ApiRequest, changes: RequestChanges): ApiRequest {
  return new ChangedRequest(source, changes);
}

/** Prepares a request to an endpoint for a forwarder, which cannot tell from a PUT or a POST that it is a read. */
export async function forForwarding(request: ApiRequest, { kind }: Pick<Endpoint, "kind">): Promise<ApiRequest> {
  if (kind !== "read" || request.method === "GET") return request;
  return withChanges(request, { body: await request.readBody(), isReadWithBody: true });
}

/** Delegates to the source request lazily, so that a signal is created or a body read only if it is needed. */
class ChangedRequest implements ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query: Query;
  readonly remoteAddress: string;
  readonly forwarded: boolean;
  readonly isReadWithBody: boolean | undefined;
  readonly upgrade: Upgrade | undefined;
  readonly #source: ApiRequest;
  readonly #changes: RequestChanges;

  constructor(source: ApiRequest, changes: RequestChanges) {
    this.method = source.method;
    this.path = changes.path ?? source.path;
    this.query = changes.query ?? source.query;
    this.remoteAddress = source.remoteAddress;
    this.forwarded = changes.forwarded ?? source.forwarded;
    this.isReadWithBody = changes.isReadWithBody ?? source.isReadWithBody;
    this.upgrade = source.upgrade;
    this.#source = source;
    this.#changes = changes;
  }

  get body(): Buffer | undefined {
    return "body" in this.#changes ? this.#changes.body : this.#source.body;
  }

  get bodyStream(): Readable | undefined {
    return "body" in this.#changes ? undefined : this.#source.bodyStream;
  }

  get signal(): AbortSignal | undefined {
    return "signal" in this.#changes ? this.#changes.signal : this.#source.signal;
  }

  get certifiedNames(): readonly string[] | undefined {
    return this.#changes.certifiedNames ?? this.#source.certifiedNames;
  }

  reportProgress(text: string): void {
    this.#source.reportProgress?.(text);
  }

  readBody(): Promise<Buffer | undefined> {
    const { readBody } = this.#changes;
    if (readBody !== undefined) return readBody();
    return "body" in this.#changes ? Promise.resolve(this.#changes.body) : this.#source.readBody();
  }

  header(name: string): string | undefined {
    const { headers } = this.#changes;
    return headers !== undefined && name in headers ? headers[name] : this.#source.header(name);
  }

  headers(): Readonly<Record<string, string | string[] | undefined>> {
    const all = { ...this.#source.headers(), ...this.#changes.headers };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
  }
}

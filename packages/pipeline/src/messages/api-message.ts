import type { IncomingMessage } from "node:http";
import { type Duplex, Readable } from "node:stream";

import { EMPTY_QUERY, Query } from "./query.js";

/** What is asked of the API, whatever it came over: HTTP, or a frame from another server of the region. */
export interface ApiRequest {
  readonly method: string;
  /** As it was sent: still percent-encoded, without the query. */
  readonly path: string;
  readonly query: Query;
  /** A header's value; the name in lower case. */
  header(name: string): string | undefined;
  /** The whole body where it has been read; `readBody` reads it. */
  readonly body: Buffer | undefined;
  /** The address of the client, for logs. */
  readonly remoteAddress: string;
  /** The DNS names of the certificate that the client has shown, where the agents' own authority has signed it. */
  readonly certifiedNames?: readonly string[] | undefined;
  /** Aborted when the client goes away. Made when first asked for: most requests never wait. */
  readonly signal: AbortSignal | undefined;
  /** Another server of the region sent it here as to the leader: it is not passed on again. */
  readonly forwarded: boolean;
  /** The body as it comes, for those who pass it on. */
  readonly bodyStream?: Readable | undefined;
  /** Reads the whole body, up to the limit (413); undefined or empty when there is none. */
  readBody(): Promise<Buffer | undefined>;
  /** All headers; names in lower case. */
  headers(): Readonly<Record<string, string | string[] | undefined>>;
  /** Set where the client asks to go on with another protocol (a WebSocket). */
  readonly upgrade?: Upgrade | undefined;
}

/** What Node hands over with a request to change the protocol. Who takes it over answers `TAKEN_OVER`. */
export interface Upgrade {
  readonly message: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** The answer to a request whose connection somebody has taken over: there is nothing left to send. */
export const TAKEN_OVER: ApiResponse = Object.freeze({ status: 101, headers: {}, body: "" });

/** An answer. Header names are spelt as they go on the wire; bodies that are no stream have their Content-Length there. */
export interface ApiResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Pieces are written one after the other: a long list is never put together. */
  readonly body: Buffer | string | Readable | readonly Buffer[];
}

/** The `X-Nomad-Index` of a server's answer; 0 where it does not say. */
export function indexOf({ headers }: Pick<ApiResponse, "headers">): number {
  const [, index] = Object.entries(headers).find(([name]) => name.toLowerCase() === "x-nomad-index") ?? [];
  return Number(index ?? 0);
}

/** The whole body as text. @throws where it is longer than `bytesMax` */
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

/** The same answer with its body in memory, for callers that keep it or cannot stream. Rejects if the stream fails. */
export async function collected(response: ApiResponse): Promise<ApiResponse> {
  const { body } = response;
  return body instanceof Readable ? { ...response, body: Buffer.concat((await body.toArray()) as Buffer[]) } : response;
}

/** An answer as a frame takes it: in one piece or as a stream. */
export interface WireResponse extends ApiResponse {
  readonly body: Buffer | string | Readable;
}

export function toWireResponse(response: ApiResponse): WireResponse {
  const { status, headers, body } = response;
  return { status, headers, body: Array.isArray(body) ? Buffer.concat(body as readonly Buffer[]) : (body as Buffer) };
}

/** A request as plain data, for a frame to the leader. */
export interface WireRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
  readonly remoteAddress: string;
}

/** The headers that mean something to the leader; what concerns the connection stays behind. */
const FORWARDED_HEADERS = [
  "accept-encoding",
  "api_key",
  "authorization",
  "content-type",
  "x-consul-token",
  "x-nomad-token",
  "x-steppe-node-secret",
  "x-steppe-forwarded-region",
];

/** Where a server tells the leader whose certificate it has seen. */
const CERTIFIED_NAMES = "x-steppe-certified-names";

export function toWireRequest(request: ApiRequest): WireRequest {
  const headers: Record<string, string> = {};
  for (const name of FORWARDED_HEADERS) {
    const value = request.header(name);
    if (value !== undefined) headers[name] = value;
  }
  const { method, path, query, body, remoteAddress, certifiedNames = [] } = request;
  // Nobody but a server of the region says so: a client's own header of that name is left behind.
  if (certifiedNames.length > 0) headers[CERTIFIED_NAMES] = certifiedNames.join(",");
  return { method, url: query.text === "" ? path : `${path}?${query.text}`, headers, body, remoteAddress };
}

/** The request of a frame; the call's signal, made when first asked for, is aborted when the frame's sender gives it up. */
export function fromWireRequest(wire: WireRequest, call: { readonly signal: AbortSignal }): ApiRequest {
  const certifiedNames = wire.headers[CERTIFIED_NAMES]?.split(",");
  return makeRequest({ ...wire, certifiedNames, forwarded: true }, call);
}

/** The same request of the same client, without a body, for another path: who passes it on asks on the client's behalf. */
export function readdressed(request: ApiRequest, url: string): ApiRequest {
  return withChanges(request, { ...addressOf(url), body: undefined, forwarded: false });
}

/** A request out of plain data, for tests and for servers that ask themselves. */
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

/** What a request is passed on with that it did not come with. A key that is there counts, though it be undefined. */
export interface RequestChanges {
  readonly path?: string;
  readonly query?: Query;
  /** Headers that it has instead, and undefined for those that it loses; names in lower case. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
  /** The body that has been read: its stream is used up then. */
  readonly body?: Buffer | undefined;
  readonly readBody?: () => Promise<Buffer | undefined>;
  readonly signal?: AbortSignal | undefined;
  readonly forwarded?: boolean;
  readonly certifiedNames?: readonly string[];
}

/** The same request with some things changed. */
export function withChanges(source: ApiRequest, changes: RequestChanges): ApiRequest {
  return new ChangedRequest(source, changes);
}

/** Asks the request that it stands for only when it is asked: a signal is made, and a body is read, for those who want it. */
class ChangedRequest implements ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query: Query;
  readonly remoteAddress: string;
  readonly forwarded: boolean;
  readonly upgrade: Upgrade | undefined;
  readonly #source: ApiRequest;
  readonly #changes: RequestChanges;

  constructor(source: ApiRequest, changes: RequestChanges) {
    this.method = source.method;
    this.path = changes.path ?? source.path;
    this.query = changes.query ?? source.query;
    this.remoteAddress = source.remoteAddress;
    this.forwarded = changes.forwarded ?? source.forwarded;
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

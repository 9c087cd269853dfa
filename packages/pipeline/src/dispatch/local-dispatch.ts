import type { Endpoint } from "@steppe/api";

import { type AccessControl, type Identity } from "../messages/access.js";
import { type ApiRequest, type ApiResponse, withChanges } from "../messages/api-message.js";
import type { Dialect } from "../messages/dialect.js";
import { httpErrors } from "../errors.js";
import type { AnyHandlers, LocalHandler, LocalResult } from "./handler.js";
import { parseJsonBody } from "../messages/json-body.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { parseMode } from "./reads.js";
import { bodyResponse, compressedResponse, jsonResponse, TEXT_TYPE } from "../messages/response.js";

export type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const NO_TOKEN = { "x-nomad-token": undefined, authorization: undefined, "sec-websocket-protocol": undefined };

/** Stands for the caller until it is known; may do nothing. */
const NOBODY_YET: Identity = {
  key: "",
  caller: "",
  management: false,
  token: undefined,
  policies: [],
  allows: () => false,
  allowsEverywhere: () => false,
  allowsVariable: () => false,
  allowsPool: () => false,
  allowsHostVolume: () => false,
  knowsNamespace: () => false,
};

/** The endpoint that a request's method and path lead to. */
export interface Route {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly params: Readonly<Record<string, string>>;
}

/** What is asked of an endpoint, before anybody knows who asks. */
export function parseRequest(
  source: ApiRequest,
  target: Route,
  dialect: Dialect,
  region: string,
): Mutable<ParsedRequest> {
  const { query } = source;
  return {
    name: target.name,
    endpoint: target.endpoint,
    params: target.params,
    query,
    namespace: dialect.namespaceOf(source),
    region,
    mode: parseMode(query),
    body: undefined,
    rawBody: undefined,
    identity: NOBODY_YET,
    header: (header) => source.header(header),
    remoteAddress: source.remoteAddress,
    source,
  };
}

/**
 * Finds out who asks, and whether that one may. Done by the agent that answers: another one, which only passes the request on, may not
 * have heard of the token yet, or be of another region with other tokens.
 */
export function admit(access: AccessControl, request: Mutable<ParsedRequest>): void | Promise<void> {
  const { source, endpoint } = request;
  const asked = endpoint.anonymous === true ? withChanges(source, { headers: NO_TOKEN }) : source;
  const identity = access.authenticate(asked);
  if (identity instanceof Promise) return identity.then((who) => authorize(access, request, who));
  authorize(access, request, identity);
}

/** @throws 403 unless the identity may; the request is its from here on */
function authorize(access: AccessControl, request: Mutable<ParsedRequest>, identity: Identity): void {
  request.identity = identity;
  access.authorize(identity, request.endpoint, request.namespace, request.params);
}

/** Reads the body into the request as the endpoint wants it. @throws 400 */
export function setBody(request: Mutable<ParsedRequest>, body: Buffer | undefined): void {
  const { endpoint } = request;
  const empty = body === undefined || body.length === 0;
  if (endpoint.body === undefined) return;
  request.rawBody = empty ? undefined : body;
  if (endpoint.body === "raw") return;
  // The pipeline has parsed it already if it can name the target.
  if (!empty) request.body ??= parseJsonBody(body);
  else if (endpoint.body === "required") throw httpErrors.emptyBody();
}

export interface LocalDispatch {
  readonly access: AccessControl;
  readonly handlers: AnyHandlers;
  /** What the handlers are given. */
  readonly context: unknown;
}

/** The road of what the agent that is asked answers by itself. */
export function answerLocally(
  road: LocalDispatch,
  request: Mutable<ParsedRequest>,
): ApiResponse | Promise<ApiResponse> {
  const admitted = admit(road.access, request);
  return admitted instanceof Promise ? admitted.then(() => withBody(road, request)) : withBody(road, request);
}

function withBody(road: LocalDispatch, request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
  if (request.endpoint.body === undefined) return run(road, request);
  return request.source.readBody().then((body) => {
    setBody(request, body);
    return run(road, request);
  });
}

function run({ handlers, context }: LocalDispatch, request: ParsedRequest): ApiResponse | Promise<ApiResponse> {
  const handler = handlers[request.name] as LocalHandler<string, unknown>;
  const result = handler(context, request);
  return result instanceof Promise
    ? result.then((ready) => localResponse(request.source, ready))
    : localResponse(request.source, result);
}

function localResponse(source: ApiRequest, result: LocalResult): ApiResponse | Promise<ApiResponse> {
  const { data, text, bytes, contentType = TEXT_TYPE, status = 200, headers } = result;
  if (data !== undefined) return jsonResponse(source, status, data, headers);
  const body = bytes ?? (text === undefined ? undefined : Buffer.from(text));
  if (body === undefined) return bodyResponse(status, Buffer.alloc(0), "", headers);
  return compressedResponse(source, status, body, contentType, headers);
}

import type { Endpoint } from "@steppe/api";

import { type AccessControl, ANONYMOUS_ACCESSOR_ID, type Identity } from "../messages/access.js";
import { type ApiRequest, type ApiResponse, VIA_HEADER, withChanges } from "../messages/api-message.js";
import type { Dialect } from "../messages/dialect.js";
import { httpErrors } from "../errors.js";
import type { AnyHandlers, LocalHandler, LocalResult } from "./handler.js";
import { parseJsonBody } from "../messages/json-body.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { parseMode } from "./reads.js";
import { bodyResponse, compressedResponse, jsonResponse, TEXT_TYPE, wantsPretty } from "../messages/response.js";

export type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const NO_TOKEN = { "x-nomad-token": undefined, authorization: undefined, "sec-websocket-protocol": undefined };

/** The identity of a request before authentication. It has no permissions. */
export const UNAUTHENTICATED: Identity = {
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

/** The endpoint that a request's method and path match. */
export interface Route {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly params: Readonly<Record<string, string>>;
}

/** Builds the parsed request, without identity and body. */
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
    identity: UNAUTHENTICATED,
    header: (header) => source.header(header),
    remoteAddress: source.remoteAddress,
    source,
  };
}

/**
 * Authenticates and authorizes a request. This runs on the agent that serves it, because an agent that only forwards it
 * may not have replicated the token yet, or may be in a region with other tokens.
 */
export function checkAccess(dispatch: LocalDispatch, request: Mutable<ParsedRequest>): void | Promise<void> {
  const { source, endpoint } = request;
  const toAuthenticate = endpoint.anonymous === true ? withChanges(source, { headers: NO_TOKEN }) : source;
  const identity = dispatch.access.authenticate(toAuthenticate);
  if (identity instanceof Promise) return identity.then((resolved) => authorize(dispatch, request, resolved));
  authorize(dispatch, request, identity);
}

/** Sets the request's identity. @throws 403 if it lacks the endpoint's capability */
function authorize(
  { access, deniesAnonymous, isRemovedMachine }: LocalDispatch,
  request: Mutable<ParsedRequest>,
  identity: Identity,
): void {
  request.identity = identity;
  if (deniesAnonymous === true && lacksCredentials(request, isRemovedMachine)) throw httpErrors.anonymousDenied();
  access.authorize(identity, request.endpoint, request.namespace, request.params);
}

function lacksCredentials(
  { identity, endpoint, source }: ParsedRequest,
  isRemovedMachine: LocalDispatch["isRemovedMachine"],
): boolean {
  if (identity.token?.AccessorID !== ANONYMOUS_ACCESSOR_ID || endpoint.public === true) return false;
  // The certificate of an agent that forwards a request is not the caller's.
  const names = source.header(VIA_HEADER) === undefined ? (source.certifiedNames ?? []) : [];
  return names.length === 0 || isRemovedMachine?.(names) === true;
}

/** Stores the body in the request, parsed as the endpoint declares. @throws 400 */
export function setBody(request: Mutable<ParsedRequest>, body: Buffer | undefined): void {
  const { endpoint } = request;
  const empty = body === undefined || body.length === 0;
  if (endpoint.body === undefined) return;
  request.rawBody = empty ? undefined : body;
  if (endpoint.body === "raw") return;
  // The pipeline has already parsed a body that can name the request's target.
  if (!empty) request.body ??= parseJsonBody(body);
  else if (endpoint.body === "required") throw httpErrors.emptyBody();
}

export interface LocalDispatch {
  readonly access: AccessControl;
  /** `acl.deny_anonymous`. */
  readonly deniesAnonymous?: boolean | undefined;
  /** Whether a certificate with these names was issued to a machine that has been removed since. */
  readonly isRemovedMachine?: (certifiedNames: readonly string[]) => boolean;
  readonly handlers: AnyHandlers;
  /** The context that is passed to the handlers. */
  readonly context: unknown;
}

/** Authorizes and serves a request that the receiving agent handles itself. */
export function serveLocally(
  dispatch: LocalDispatch,
  request: Mutable<ParsedRequest>,
): ApiResponse | Promise<ApiResponse> {
  const checked = checkAccess(dispatch, request);
  return checked instanceof Promise ? checked.then(() => withBody(dispatch, request)) : withBody(dispatch, request);
}

function withBody(dispatch: LocalDispatch, request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
  if (request.endpoint.body === undefined) return run(dispatch, request);
  return request.source.readBody().then((body) => {
    setBody(request, body);
    return run(dispatch, request);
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
  // The listener indents these bytes, and then compresses them.
  if (wantsPretty(source)) return bodyResponse(status, body, contentType, headers);
  return compressedResponse(source, status, body, contentType, headers);
}

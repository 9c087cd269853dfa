import { type Duplex, Readable } from "node:stream";

import { type Endpoint, type Match, Router, type TargetSources } from "@steppe/api";
import { BACKGROUND, errorMessage, inBackground, InvariantError, SteppeError } from "@steppe/shared";
import { certifiedMachine } from "@steppe/state";

import { withAuthorizedRequest } from "../audit/authorized-request.js";
import { parseWait, type WaitSpec } from "../blocking/wait-spec.js";
import { httpErrors } from "../errors.js";
import { type AccessControl, openAccess } from "../messages/access.js";
import {
  type ApiRequest,
  type ApiResponse,
  AUDIT_HEADER,
  TAKEN_OVER,
  forForwarding,
  toWireResponse,
  type WireResponse,
  withChanges,
} from "../messages/api-message.js";
import { type Dialect, nomadDialect } from "../messages/dialect.js";
import { parseJsonBody } from "../messages/json-body.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { Query, withoutParameters } from "../messages/query.js";
import type { RequestServer, Responder } from "../messages/request-server.js";
import { type RequestTarget, resolveTarget } from "../messages/request-target.js";
import {
  bodyResponse,
  compressedResponse,
  CONFIRMED,
  CURRENT,
  JSON_TYPE,
  jsonResponse,
  type ReadMeta,
  staleMeta,
  TEXT_TYPE,
} from "../messages/response.js";
import { BackPressure } from "./back-pressure.js";
import { Consistency, isTransient } from "./consistency.js";
import { withErrorHeaders } from "./error-headers.js";
import type { AnyHandlers, StreamHandler, WriteHandler, WriteResult } from "./handler.js";
import { type CallLeader, LeaderCalls } from "./leader-calls.js";
import { LeaderLoss } from "./leader-loss.js";
import {
  checkAccess,
  serveLocally,
  type LocalDispatch,
  type Mutable,
  parseRequest,
  type Route,
  setBody,
  UNAUTHENTICATED,
} from "./local-dispatch.js";
import { followedRegion, type PipelineContext } from "./pipeline-context.js";
import { Reads } from "./reads.js";
import { RevalidatedIdentity } from "./revalidated-identity.js";

export interface PipelineOptions {
  readonly context: PipelineContext;
  /** One for each endpoint of the dialect's table (`HandlersWith`). */
  readonly handlers: AnyHandlers;
  /** Default: Nomad's API. */
  readonly dialect?: Dialect;
  readonly callLeader: CallLeader;
  /** Sends a request to another region. */
  readonly forwardToRegion: (request: ApiRequest, region: string) => Promise<ApiResponse>;
  /** Default: everything is allowed. */
  readonly access?: AccessControl;
  /** How long a request waits for a leader to be elected; default 5 s. */
  readonly leaderWaitMs?: number;
}

/**
 * The path of every request, on any transport: parse, forward to the region and the leader, authenticate, authorize,
 * validate, and call the handler. A response that is available at once is returned without a promise.
 */
export class Pipeline implements RequestServer {
  readonly #context: PipelineContext;
  readonly #options: PipelineOptions;
  readonly #access: AccessControl;
  readonly #dialect: Dialect;
  readonly #router: Router;
  readonly #reads: Reads;
  readonly #consistency: Consistency;
  readonly #localDispatch: LocalDispatch;
  readonly #backPressure = new BackPressure();
  readonly #leaderLoss: LeaderLoss;

  constructor(options: PipelineOptions) {
    const { context, dialect = nomadDialect, leaderWaitMs = 5000 } = options;
    this.#options = options;
    this.#dialect = dialect;
    this.#router = new Router(dialect.endpoints);
    this.#context = context;
    this.#access = options.access ?? openAccess;
    const { deniesAnonymous } = context.acl;
    this.#localDispatch = {
      access: this.#access,
      deniesAnonymous,
      isRemovedMachine: (names) => certifiedMachine(context.state, names)?.Removed === true,
      handlers: options.handlers,
      context,
    };
    this.#reads = new Reads(context, options.handlers, dialect);
    const calls = new LeaderCalls(options.callLeader, context.raft, context.clock);
    const { raft, clock, hasDiverged } = context;
    this.#consistency = new Consistency({ raft, calls, clock, leaderWaitMs, hasDiverged });
    this.#leaderLoss = new LeaderLoss(raft, clock, leaderWaitMs);
  }

  /** How many blocking queries are waiting. */
  get waiting(): number {
    return this.#reads.waiting;
  }

  find(path: string): Responder | undefined {
    const match = this.#router.match(path);
    return match && ((request) => this.serve(request, match));
  }

  /** Matches a path against the endpoint table. */
  match(path: string): Match | undefined {
    return this.#router.match(path);
  }

  /** The response to an unknown path. */
  notFound(path: string): ApiResponse {
    return this.#dialect.notFound(path);
  }

  /** Serves a request from another server. Never throws or rejects. */
  handle(request: ApiRequest): WireResponse | Promise<WireResponse> {
    const match = this.#router.match(request.path);
    const response = match === undefined ? this.notFound(request.path) : this.serve(request, match);
    return response instanceof Promise ? response.then(toWireResponse) : toWireResponse(response);
  }

  /** Serves a request whose path has been matched. Never throws or rejects. */
  serve(request: ApiRequest, match: Match): ApiResponse | Promise<ApiResponse> {
    try {
      const target = match.route.methods.get(request.method);
      if (target === undefined) {
        const { wrongMethodStatus, allow } = match.route;
        return this.#dialect.wrongMethod(wrongMethodStatus, allow, request.method, request.path);
      }
      const { name, endpoint } = target;
      const route = { name, endpoint, params: match.params };
      const response =
        endpoint.target === undefined
          ? this.#dispatch(request, route)
          : this.#dispatchByBody(request, route, endpoint.target);
      return response instanceof Promise ? response.catch((error: unknown) => this.#failed(request, error)) : response;
    } catch (error) {
      return this.#failed(request, error);
    }
  }

  /** The body can name the target, so it is read and parsed before the request is forwarded or authorized. */
  async #dispatchByBody(unread: ApiRequest, route: Route, sources: TargetSources): Promise<ApiResponse> {
    const bytes = await unread.readBody();
    const source = withChanges(unread, { body: bytes });
    const body = bytes === undefined || bytes.length === 0 ? undefined : parseJsonBody(bytes);
    const target = resolveTarget(sources, { query: source.query, params: route.params, body });
    return await this.#dispatch(source, route, { ...target, body });
  }

  #dispatch(
    source: ApiRequest,
    route: Route,
    resolved?: RequestTarget & { readonly body: unknown },
  ): ApiResponse | Promise<ApiResponse> {
    const { query } = source;
    const { endpoint } = route;
    const { region } = this.#context.config;
    const inQuery = query.get(this.#dialect.regionParameter);
    const named = (resolved?.region ?? inQuery) || region;
    const requested = named === region ? region : (this.#dialect.regionOf?.(named) ?? named);
    if (requested !== region && isRegional(endpoint, query))
      return this.#forward(requested === inQuery ? source : this.#withoutRegion(source), endpoint, requested);
    const followed = endpoint.authoritative === true ? followedRegion(this.#context) : undefined;
    if (followed !== undefined) return this.#forward(this.#withoutRegion(source), endpoint, followed);
    const request = parseRequest(source, route, this.#dialect, region);
    if (resolved !== undefined) {
      request.body = resolved.body;
      request.namespace = resolved.namespace ?? request.namespace;
      if (resolved.id !== undefined) request.params = { ...route.params, id: resolved.id };
    }
    return source.header(AUDIT_HEADER) === undefined ? this.#serveParsed(request) : this.#serveAudited(request);
  }

  async #forward(source: ApiRequest, endpoint: Endpoint, region: string): Promise<ApiResponse> {
    return await this.#options.forwardToRegion(await forForwarding(source, endpoint), region);
  }

  async #serveAudited(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    let response;
    try {
      response = await this.#serveParsed(request);
    } catch (error) {
      response = this.#failed(request.source, error);
    }
    // A request that was forwarded has no identity here, and the leader's response has the header already.
    return request.identity === UNAUTHENTICATED ? response : withAuthorizedRequest(response, request);
  }

  #serveParsed(request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
    const { endpoint, source } = request;
    if (endpoint.readsState !== undefined) return this.#serveFromState(request);
    switch (endpoint.kind) {
      case "read":
        return this.#read(request);
      case "write":
        return this.#write(request);
      case "local":
        return serveLocally(this.#localDispatch, request);
      case "stream":
        return this.#stream(request);
      case "unsupported":
        return this.#dialect.error(httpErrors.unsupported({ reason: endpoint.reason ?? "" }), source.path);
    }
  }

  /**
   * Removes the region parameter. Otherwise the region that receives the request would forward it again to the one that
   * the parameter names.
   */
  #withoutRegion(source: ApiRequest): ApiRequest {
    const text = withoutParameters(source.query.text, [this.#dialect.regionParameter]);
    return text === source.query.text ? source : withChanges(source, { query: new Query(text) });
  }

  /** Whether this server may respond from its own state. @throws if not, and no leader can be asked instead */
  #hasState(): boolean {
    const { isExcluded, hasCaughtUp, hasDiverged, raft } = this.#context;
    if (isExcluded?.() === true) throw httpErrors.excluded();
    // Without a leader, a state with a wrong row still serves callers better than no response.
    if (hasCaughtUp?.() !== false) return hasDiverged?.() !== true || raft.leaderId() === 0;
    if (raft.leaderId() === 0) throw httpErrors.noState();
    return false;
  }

  /** Serves a local endpoint or a stream that has `readsState`. */
  async #serveFromState(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    const { endpoint, mode } = request;
    const { raft, state, hasCaughtUp } = this.#context;
    const isStale = mode === "stale" || endpoint.readsState === "own";
    const isNew = hasCaughtUp?.() === false;
    if (isNew && mode === "stale" && raft.leaderId() === 0) throw httpErrors.noState();
    if (isNew || !isStale) await this.#consistency.catchUp();
    const { index } = state;
    const response = await (endpoint.kind === "stream"
      ? this.#stream(request)
      : serveLocally(this.#localDispatch, request));
    if (endpoint.readsState === "own") return response;
    const all = this.#dialect.readHeaders(index, isStale ? staleMeta(raft) : CONFIRMED, "", 0, false, "");
    const consistency = Object.entries(all).filter(([name]) => !name.startsWith("Content-"));
    return { ...response, headers: { ...Object.fromEntries(consistency), ...response.headers } };
  }

  #read(request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
    if (request.endpoint.body === undefined) return this.#routeRead(request);
    const { source } = request;
    return source.readBody().then((body) => {
      if (body !== source.body) request.source = withChanges(source, { body });
      setBody(request, body);
      return this.#routeRead(request);
    });
  }

  #routeRead(request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
    const wait = request.endpoint.blocking === true ? parseWait(request.query) : undefined;
    if (request.mode === "stale") {
      if (this.#hasState()) return this.#readLocally(request, wait, staleMeta(this.#context.raft));
      request.mode = "default";
    }
    const queued = request.source.forwarded ? this.#backPressure.wait(request.endpoint) : undefined;
    return queued === undefined
      ? this.#readCurrent(request, wait)
      : queued.then(() => this.#readCurrent(request, wait));
  }

  #readCurrent(request: Mutable<ParsedRequest>, wait: WaitSpec | undefined): ApiResponse | Promise<ApiResponse> {
    if (request.mode === "default" && this.#consistency.hasLeaderLease)
      return this.#readLocally(request, wait, CURRENT);
    return this.#readViaLeader(request, wait);
  }

  #readLocally(
    request: Mutable<ParsedRequest>,
    wait: WaitSpec | undefined,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    const checked = checkAccess(this.#localDispatch, request);
    return checked instanceof Promise
      ? checked.then(() => this.#readAuthorized(request, wait, meta))
      : this.#readAuthorized(request, wait, meta);
  }

  #readAuthorized(
    request: Mutable<ParsedRequest>,
    wait: WaitSpec | undefined,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    if (wait === undefined) return this.#reads.respond(request, this.#reads.find(request), meta);
    const found = this.#reads.wait(request, wait);
    if (!(found instanceof Promise)) return this.#reads.respond(request, found, meta);
    const { key } = request.identity;
    return (request.mode === "stale" ? found : this.#leaderLoss.guard(found)).then(async (waitedFor) => {
      const queued = this.#backPressure.wait(request.endpoint);
      if (queued !== undefined) await queued;
      // Authorize again: the caller's permissions may have changed during a wait of minutes.
      await checkAccess(this.#localDispatch, request);
      const later = request.identity.key === key ? waitedFor : this.#reads.find(request);
      if (request.mode === "stale") return this.#reads.respond(request, later, staleMeta(this.#context.raft));
      // A server that has lost leadership during the wait must not respond as the leader.
      if (request.mode === "default" && !this.#consistency.hasLeaderLease)
        return this.#readViaLeader(withoutWait(request), undefined);
      return this.#reads.respond(request, later, meta);
    });
  }

  async #readViaLeader(request: Mutable<ParsedRequest>, wait: WaitSpec | undefined): Promise<ApiResponse> {
    const { source, mode } = request;
    // Create the client's signal only for blocking queries. Other reads finish soon anyway.
    const signal = wait === undefined ? undefined : source.signal;
    const decision = await this.#consistency.forRead(mode, source, signal);
    if (decision !== "local") return decision;
    const queued = this.#backPressure.wait(request.endpoint);
    if (queued !== undefined) await queued;
    return this.#readLocally(request, wait, mode === "consistent" ? CONFIRMED : CURRENT);
  }

  async #write(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    const { source } = request;
    const body = await source.readBody();
    const forwardable = body === source.body ? source : withChanges(source, { body, signal: undefined });
    for (;;) {
      const decision = this.#consistency.hasLeaderLease ? "local" : await this.#consistency.forWrite(forwardable);
      if (decision !== "local") return decision;
      const queued = this.#backPressure.wait(request.endpoint);
      if (queued !== undefined) {
        await queued;
        if (!this.#context.raft.isLeader()) continue;
      }
      const checked = checkAccess(this.#localDispatch, request);
      if (checked !== undefined) await checked;
      setBody(request, body);
      const scope = { proposed: false };
      try {
        return await this.#runWrite(request, scope);
      } catch (error) {
        // Retry only if leadership was lost between the check and the proposal, and nothing reached the log.
        if (scope.proposed || !isTransient(error)) throw error;
      }
    }
  }

  async #runWrite(request: ParsedRequest, scope: { proposed: boolean }): Promise<ApiResponse> {
    const context = { ...this.#context, propose: trackProposal(this.#context.propose, scope) };
    const handler = this.#options.handlers[request.name] as WriteHandler<string>;
    const {
      data,
      text,
      json,
      contentType = TEXT_TYPE,
      index,
      status = 200,
      headers,
    }: WriteResult = await handler(context, request);
    const { writeIndexHeader } = this.#dialect;
    const extra =
      index === undefined || writeIndexHeader === undefined
        ? headers
        : { ...headers, [writeIndexHeader]: String(index) };
    if (text !== undefined) return compressedResponse(request.source, status, Buffer.from(text), contentType, extra);
    // `inRequestedFormat` indents and compresses it.
    if (json !== undefined) return bodyResponse(status, json, JSON_TYPE, extra);
    if (data === undefined) return bodyResponse(status, Buffer.alloc(0), "", extra);
    return jsonResponse(request.source, status, data, extra);
  }

  async #stream(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    await checkAccess(this.#localDispatch, request);
    const identity = new RevalidatedIdentity(request.identity, () => this.#access.authenticate(request.source));
    request.identity = identity;
    if (request.endpoint.body === "required" || request.endpoint.body === "optional")
      setBody(request, await request.source.readBody());
    const handler = this.#options.handlers[request.name] as StreamHandler<string>;
    const result = await handler(this.#context, request);
    identity.start();
    const longLived = "stream" in result ? result.stream : longLivedPart(request.source, result);
    if (longLived !== undefined && this.#access !== openAccess) this.#closeOnRevocation(longLived, identity, request);
    if (!("stream" in result)) return result;
    const headers = { Vary: "Accept-Encoding", "Content-Type": result.contentType, ...result.headers };
    return { status: result.status ?? 200, headers, body: result.stream };
  }

  /** Closes a stream or an exec session when its caller loses the permission for it. */
  #closeOnRevocation(longLived: Readable | Duplex, identity: RevalidatedIdentity, request: ParsedRequest): void {
    const check = async (): Promise<void> => {
      const valid = await identity.isStillAuthorized((current) =>
        this.#access.authorize(current, request.endpoint, request.namespace, request.params),
      );
      if (!valid) longLived.destroy();
    };
    const timer = this.#context.clock.every(PERMISSION_CHECK_MS, () => inBackground(check()), BACKGROUND);
    longLived.once("close", () => timer.clear());
  }

  #failed(request: ApiRequest, thrown: unknown): ApiResponse {
    // The token may be among the rows that have not arrived yet.
    const isUnfounded = refusesReadersToken(request, thrown) && this.#context.hasCaughtUp?.() === false;
    const error = isUnfounded ? httpErrors.noState({}, thrown) : thrown;
    // A broken invariant stops the process, rather than letting it continue with a corrupt state.
    if (error instanceof InvariantError)
      process.nextTick(() => {
        throw error;
      });
    if (!(error instanceof SteppeError)) {
      const stack = error instanceof Error ? error.stack : undefined;
      this.#context.logger.error(`${request.method} ${request.path}: ${errorMessage(error)}`, { stack });
    }
    return withErrorHeaders(this.#dialect.error(error, request.path), error, this.#context.config.region);
  }
}

const refusesReadersToken = (request: ApiRequest, error: unknown): boolean =>
  request.method === "GET" &&
  error instanceof SteppeError &&
  (error.status === 401 || error.status === 403) &&
  ["x-nomad-token", "x-consul-token", "authorization"].some((name) => Boolean(request.header(name)));

const isRegional = ({ regional = true }: Endpoint, query: Query): boolean =>
  typeof regional === "boolean" ? regional : regional.some((name) => Boolean(query.get(name)));

/** How often the permissions of an open stream or exec session are checked. */
const PERMISSION_CHECK_MS = 1000;

/** The long-lived part of a response: a streamed body, or a socket that the handler has taken over. */
function longLivedPart({ upgrade }: ApiRequest, response: ApiResponse): Readable | Duplex | undefined {
  if (response === TAKEN_OVER) return upgrade?.socket;
  return response.body instanceof Readable ? response.body : undefined;
}

/** Wraps one request's `propose` to record whether an entry may have reached the log. After that, no retry is safe. */
function trackProposal(propose: PipelineContext["propose"], scope: { proposed: boolean }): PipelineContext["propose"] {
  return async (name, payload, options) => {
    try {
      const result = await propose(name, payload, options);
      scope.proposed = true;
      return result;
    } catch (error) {
      if (!isTransient(error)) scope.proposed = true;
      throw error;
    }
  };
}

/**
 * The request for forwarding after it has already waited. It keeps `index`, from which handlers know what the client
 * has: without it, a leader that is too busy to renew its lease would send every node all its allocations again.
 */
function withoutWait(request: ParsedRequest): Mutable<ParsedRequest> {
  const { source } = request;
  const query = new Query(`${withoutParameters(source.query.text, ["wait"])}&wait=1ms`);
  return { ...request, query, source: withChanges(source, { query, body: request.rawBody, signal: undefined }) };
}

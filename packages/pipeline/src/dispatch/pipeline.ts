import type { Duplex } from "node:stream";
import { Readable } from "node:stream";

import { type Match, Router, type TargetSources } from "@steppe/api";
import { errorMessage, InvariantError, SteppeError } from "@steppe/shared";

import { type AccessControl, openAccess } from "../messages/access.js";
import {
  type ApiRequest,
  type ApiResponse,
  TAKEN_OVER,
  toWireResponse,
  type WireResponse,
  withChanges,
} from "../messages/api-message.js";
import { Consistency, isTransient } from "./consistency.js";
import { type Dialect, nomadDialect } from "../messages/dialect.js";
import { httpErrors } from "../errors.js";
import type { AnyHandlers, StreamHandler, WriteHandler, WriteResult } from "./handler.js";
import { parseJsonBody } from "../messages/json-body.js";
import { type CallLeader, LeaderCalls } from "./leader-calls.js";
import {
  admit,
  answerLocally,
  type LocalDispatch,
  type Mutable,
  parseRequest,
  type Route,
  setBody,
} from "./local-dispatch.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { followedRegion, type PipelineContext } from "./pipeline-context.js";
import { Query, withoutParameters } from "../messages/query.js";
import { Reads } from "./reads.js";
import type { RequestServer, Responder } from "../messages/request-server.js";
import { type RequestTarget, resolveTarget } from "../messages/request-target.js";
import {
  bodyResponse,
  compressedResponse,
  CONFIRMED,
  CURRENT,
  jsonResponse,
  type ReadMeta,
  staleMeta,
  TEXT_TYPE,
} from "../messages/response.js";
import { RevalidatedIdentity } from "./revalidated-identity.js";
import { parseWait, WAIT_PARAMETERS, type WaitSpec } from "../blocking/wait-spec.js";

export interface PipelineOptions {
  readonly context: PipelineContext;
  /** One for each endpoint of the dialect's table (`HandlersWith`). */
  readonly handlers: AnyHandlers;
  /** Default: Nomad's API. */
  readonly dialect?: Dialect;
  readonly callLeader: CallLeader;
  /** Sends a request to another region. */
  readonly forwardToRegion: (request: ApiRequest, region: string) => Promise<ApiResponse>;
  /** Default: everybody may do everything. */
  readonly access?: AccessControl;
  /** How long a request waits for a leader to be elected; default 5 s. */
  readonly leaderWaitMs?: number;
}

/**
 * The one road of every request, whatever it came over: parse, authenticate, region, leader, authorize, validate, handler. What this
 * server can answer at once is answered without a promise.
 */
export class Pipeline implements RequestServer {
  readonly #context: PipelineContext;
  readonly #options: PipelineOptions;
  readonly #access: AccessControl;
  readonly #dialect: Dialect;
  readonly #router: Router;
  readonly #reads: Reads;
  readonly #consistency: Consistency;
  readonly #road: LocalDispatch;

  constructor(options: PipelineOptions) {
    const { context, dialect = nomadDialect, leaderWaitMs = 5000 } = options;
    this.#options = options;
    this.#dialect = dialect;
    this.#router = new Router(dialect.endpoints);
    this.#context = context;
    this.#access = options.access ?? openAccess;
    this.#road = { access: this.#access, handlers: options.handlers, context };
    this.#reads = new Reads(context, options.handlers, dialect);
    const calls = new LeaderCalls(options.callLeader, context.raft, context.clock);
    this.#consistency = new Consistency({ raft: context.raft, calls, clock: context.clock, leaderWaitMs });
  }

  /** How many blocking queries are waiting. */
  get waiting(): number {
    return this.#reads.waiting;
  }

  find(path: string): Responder | undefined {
    const match = this.#router.match(path);
    return match && ((request) => this.serve(request, match));
  }

  /** What a path leads to; undefined where there is nothing. */
  match(path: string): Match | undefined {
    return this.#router.match(path);
  }

  /** The answer to a path that leads nowhere. */
  notFound(path: string): ApiResponse {
    return this.#dialect.notFound(path);
  }

  /** Answers a request of another server; never throws and never rejects. */
  handle(request: ApiRequest): WireResponse | Promise<WireResponse> {
    const match = this.#router.match(request.path);
    const response = match === undefined ? this.notFound(request.path) : this.serve(request, match);
    return response instanceof Promise ? response.then(toWireResponse) : toWireResponse(response);
  }

  /** Answers a request whose path has been matched; never throws and never rejects. */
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
    const asked = resolved?.region ?? inQuery;
    if (asked !== undefined && asked !== "" && asked !== region && endpoint.regional !== false)
      return this.#options.forwardToRegion(asked === inQuery ? source : this.#withoutRegion(source), asked);
    const followed = endpoint.authoritative === true ? followedRegion(this.#context) : undefined;
    if (followed !== undefined) return this.#options.forwardToRegion(this.#withoutRegion(source), followed);
    const request = parseRequest(source, route, this.#dialect, region);
    if (resolved !== undefined) {
      request.body = resolved.body;
      request.namespace = resolved.namespace ?? request.namespace;
      if (resolved.id !== undefined) request.params = { ...route.params, id: resolved.id };
    }
    switch (endpoint.kind) {
      case "read":
        return this.#read(request);
      case "write":
        return this.#write(request);
      case "local":
        return answerLocally(this.#road, request);
      case "stream":
        return this.#stream(request);
      case "unsupported":
        return this.#dialect.error(httpErrors.unsupported({ reason: endpoint.reason ?? "" }), source.path);
    }
  }

  /** The request for whichever region gets it: the one that was asked for would get it back from the one that has the say. */
  #withoutRegion(source: ApiRequest): ApiRequest {
    const text = withoutParameters(source.query.text, [this.#dialect.regionParameter]);
    return text === source.query.text ? source : withChanges(source, { query: new Query(text) });
  }

  #read(request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
    if (request.endpoint.body === undefined) return this.#readAnywhere(request);
    const { source } = request;
    return source.readBody().then((body) => {
      if (body !== source.body) request.source = withChanges(source, { body });
      setBody(request, body);
      return this.#readAnywhere(request);
    });
  }

  #readAnywhere(request: Mutable<ParsedRequest>): ApiResponse | Promise<ApiResponse> {
    const wait = request.endpoint.blocking === true ? parseWait(request.query) : undefined;
    if (request.mode === "stale") return this.#readHere(request, wait, staleMeta(this.#context.raft));
    if (request.mode === "default" && this.#consistency.leads) return this.#readHere(request, wait, CURRENT);
    return this.#readElsewhere(request, wait);
  }

  #readHere(
    request: Mutable<ParsedRequest>,
    wait: WaitSpec | undefined,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    const admitted = admit(this.#access, request);
    return admitted instanceof Promise
      ? admitted.then(() => this.#readAdmitted(request, wait, meta))
      : this.#readAdmitted(request, wait, meta);
  }

  #readAdmitted(
    request: Mutable<ParsedRequest>,
    wait: WaitSpec | undefined,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    if (wait === undefined) return this.#reads.respond(request, this.#reads.find(request), meta);
    const found = this.#reads.wait(request, wait);
    if (!(found instanceof Promise)) return this.#reads.respond(request, found, meta);
    const { key } = request.identity;
    return found.then(async (waitedFor) => {
      // Who waited for minutes may have lost the right to know meanwhile, or a part of it.
      await admit(this.#access, request);
      const later = request.identity.key === key ? waitedFor : this.#reads.find(request);
      if (request.mode === "stale") return this.#reads.respond(request, later, staleMeta(this.#context.raft));
      // Much may have happened meanwhile: whoever leads no more must not answer as if it did.
      if (request.mode === "default" && !this.#consistency.leads)
        return this.#readElsewhere(answeredNow(request), undefined);
      return this.#reads.respond(request, later, meta);
    });
  }

  async #readElsewhere(request: Mutable<ParsedRequest>, wait: WaitSpec | undefined): Promise<ApiResponse> {
    const { source, mode } = request;
    // The client's signal is made only where it matters: those who do not wait are answered soon.
    const signal = wait === undefined ? undefined : source.signal;
    const verdict = await this.#consistency.forRead(mode, source, signal);
    return verdict === "local" ? this.#readHere(request, wait, mode === "consistent" ? CONFIRMED : CURRENT) : verdict;
  }

  async #write(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    const { source } = request;
    const body = await source.readBody();
    const passedOn = body === source.body ? source : withChanges(source, { body, signal: undefined });
    for (;;) {
      const verdict = this.#consistency.leads ? "local" : await this.#consistency.forWrite(passedOn);
      if (verdict !== "local") return verdict;
      const admitted = admit(this.#access, request);
      if (admitted !== undefined) await admitted;
      setBody(request, body);
      const scope = { proposed: false };
      try {
        return await this.#runWrite(request, scope);
      } catch (error) {
        // Leadership went between the check and the proposal, and nothing was put into the log.
        if (scope.proposed || !isTransient(error)) throw error;
      }
    }
  }

  async #runWrite(request: ParsedRequest, scope: { proposed: boolean }): Promise<ApiResponse> {
    const context = { ...this.#context, propose: noting(this.#context.propose, scope) };
    const handler = this.#options.handlers[request.name] as WriteHandler<string>;
    const {
      data,
      text,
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
    if (data === undefined) return bodyResponse(status, Buffer.alloc(0), "", extra);
    return jsonResponse(request.source, status, data, extra);
  }

  async #stream(request: Mutable<ParsedRequest>): Promise<ApiResponse> {
    await admit(this.#access, request);
    const standing = new RevalidatedIdentity(request.identity, () => this.#access.authenticate(request.source));
    request.identity = standing;
    if (request.endpoint.body === "required" || request.endpoint.body === "optional")
      setBody(request, await request.source.readBody());
    const handler = this.#options.handlers[request.name] as StreamHandler<string>;
    const result = await handler(this.#context, request);
    standing.begin();
    const lasting = "stream" in result ? result.stream : lastingPart(request.source, result);
    if (lasting !== undefined && this.#access !== openAccess) this.#endWithRights(lasting, standing, request);
    if (!("stream" in result)) return result;
    const headers = { Vary: "Accept-Encoding", "Content-Type": result.contentType, ...result.headers };
    return { status: result.status ?? 200, headers, body: result.stream };
  }

  /** Who has lost the right to a stream or a terminal loses that as well. */
  #endWithRights(lasting: Readable | Duplex, standing: RevalidatedIdentity, request: ParsedRequest): void {
    const look = async (): Promise<void> => {
      const holds = await standing.holds((present) =>
        this.#access.authorize(present, request.endpoint, request.namespace, request.params),
      );
      if (!holds) lasting.destroy();
    };
    const timer = this.#context.clock.every(RIGHTS_CHECK_MS, () => void look(), true);
    lasting.once("close", () => timer.clear());
  }

  #failed(request: ApiRequest, error: unknown): ApiResponse {
    // A broken invariant ends the process, rather than letting it go on with a state that is wrong.
    if (error instanceof InvariantError)
      process.nextTick(() => {
        throw error;
      });
    if (!(error instanceof SteppeError)) {
      const stack = error instanceof Error ? error.stack : undefined;
      this.#context.logger.error(`${request.method} ${request.path}: ${errorMessage(error)}`, { stack });
    }
    return withRetryAfter(this.#dialect.error(error, request.path));
  }
}

/** Whoever is told that there is too much to do should ask again, and not at once. */
function withRetryAfter(response: ApiResponse): ApiResponse {
  const { status, headers } = response;
  if ((status !== 429 && status !== 503) || headers["Retry-After"] !== undefined) return response;
  return { ...response, headers: { ...headers, "Retry-After": "1" } };
}

/** How soon a stream or a terminal ends whose reader has lost the right to it. */
const RIGHTS_CHECK_MS = 1000;

/** What of an answer goes on after it has begun: a body that comes in pieces, or a connection that somebody has taken over. */
function lastingPart({ upgrade }: ApiRequest, answer: ApiResponse): Readable | Duplex | undefined {
  if (answer === TAKEN_OVER) return upgrade?.socket;
  return answer.body instanceof Readable ? answer.body : undefined;
}

/** The `propose` of one request: it notes whether something may be in the log, after which the request is not tried again. */
function noting(propose: PipelineContext["propose"], scope: { proposed: boolean }): PipelineContext["propose"] {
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

/** The request without its waiting, for those who have waited. */
function answeredNow(request: ParsedRequest): Mutable<ParsedRequest> {
  const { source } = request;
  const query = new Query(withoutParameters(source.query.text, WAIT_PARAMETERS));
  return { ...request, query, source: withChanges(source, { query, body: request.rawBody, signal: undefined }) };
}

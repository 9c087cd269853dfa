import { CHANGES_TYPE } from "@steppe/api";
import type { ReadView } from "@steppe/state";

import { NODE_SECRET_HEADER } from "../messages/access.js";
import type { ApiResponse } from "../messages/api-message.js";
import { changesAfter, changingList, readChanges } from "../lists/changes.js";
import { httpErrors } from "../errors.js";
import type { Dialect } from "../messages/dialect.js";
import type { AnyHandlers, ListHandler, MadeList, ReadHandler, ReadResult } from "./handler.js";
import type { ListBytes } from "../lists/list-cache.js";
import { type ListBody, Lists } from "../lists/lists.js";
import type { ListSource } from "../lists/list-source.js";
import type { ConsistencyMode, ParsedRequest } from "../messages/parsed-request.js";
import type { PipelineContext } from "./pipeline-context.js";
import { type Query, withoutParameters } from "../messages/query.js";
import {
  acceptsGzip,
  compressedResponse,
  gzip,
  GZIP_MIN_BYTES,
  JSON_TYPE,
  type ReadMeta,
  TEXT_TYPE,
  wantsPretty,
} from "../messages/response.js";
import { RowBodies, type RowBody } from "../lists/row-bodies.js";
import { Turns } from "../event-loop-budget.js";
import { WaitGroups } from "../blocking/wait-groups.js";
import { WAIT_PARAMETERS, type WaitSpec } from "../blocking/wait-spec.js";

/** What a look at the state gave: enough to tell whether to wait, and to answer many. */
export interface Found {
  readonly index: number;
  /** Set where the index does not say whether there is anything new for who asks. */
  readonly isNews?: boolean;
  readonly result: ReadResult | undefined;
  readonly source: ListSource | undefined;
  /** The JSON of a result that has no row of its own, once it was made. */
  json: Buffer | undefined;
}

/** Longer bodies are bytes, which need no conversion. */
const TEXT_MAX_BYTES = 8 * 1024;

/** Serves reads from this server's state; whether it may is decided elsewhere. */
export class Reads {
  readonly #context: PipelineContext;
  readonly #handlers: AnyHandlers;
  readonly #dialect: Dialect;
  readonly #rows = new RowBodies();
  readonly #turns: Turns;
  readonly #lists: Lists;
  readonly #waits: WaitGroups<Found>;

  constructor(context: PipelineContext, handlers: AnyHandlers, dialect: Dialect) {
    this.#context = context;
    this.#handlers = handlers;
    this.#dialect = dialect;
    this.#turns = new Turns(context.clock);
    this.#lists = new Lists(context.state, context.clock, this.#turns);
    this.#waits = new WaitGroups(context.state, context.clock);
  }

  /** How many blocking queries are waiting. */
  get waiting(): number {
    return this.#waits.size;
  }

  /** Looks at the state. */
  find(request: ParsedRequest, view: ReadView = this.#context.state): Found {
    const handler = this.#handlers[request.name] as ReadHandler<string> | ListHandler<string>;
    const answer = handler(view, request, this.#context);
    const after = changesAfter(request);
    if (after === undefined) return this.#findAll(request, answer, view);
    // Where everything is told as of this state, so is the index: from here on the client wants to know what is new.
    const { index } = view;
    const list =
      "whole" in answer
        ? answer
        : "table" in answer
          ? changingList(this.#lists.shape(answer, request), view)
          : undefined;
    const isKnown = after > 0 && after <= index && list !== undefined;
    const changes = isKnown ? readChanges(list, after, request, view, this.#context.state) : undefined;
    // A server that is behind what the client knows has nothing new for it; if the time is over all the same, it tells what it has.
    if (changes === undefined) return { ...this.#findAll(request, answer, view), index, isNews: after <= index };
    const isNews = changes.Written.length + changes.Removed.length > 0;
    return { index, isNews, result: { changes, index }, source: undefined, json: undefined };
  }

  #findAll(request: ParsedRequest, answer: ReadResult | MadeList | ListSource, view: ReadView): Found {
    if (request.endpoint.list === undefined) {
      const result = "whole" in answer ? answer.whole() : (answer as ReadResult);
      return { index: result.index, result, source: undefined, json: undefined };
    }
    const source = answer as ListSource;
    const index =
      source.join === undefined ? view.tableIndex(source.table) : view.tableIndex(source.table, source.join);
    return { index, result: undefined, source, json: undefined };
  }

  /** Looks at the state until there is an index above the one that the client knows, or its time is over. */
  wait(request: ParsedRequest, { minIndex, waitMs }: WaitSpec): Found | Promise<Found> {
    const jitterMs = (waitMs / 16) * this.#context.random.next();
    return this.#waits.wait({
      key: waitKey(request),
      minIndex,
      timeoutMs: waitMs + jitterMs,
      evaluate: (view) => this.find(request, view),
      signal: request.source.signal,
    });
  }

  /** The answer to what was found. */
  respond(request: ParsedRequest, found: Found, meta: ReadMeta): ApiResponse | Promise<ApiResponse> {
    const { source, result, index } = found;
    if (source !== undefined) {
      const body = this.#lists.read(source, request);
      return body instanceof Promise
        ? body.then((ready) => this.#listResponse(request, index, ready, meta))
        : this.#listResponse(request, index, body, meta);
    }
    if (result === undefined) throw new TypeError("a read finds a result or a source");
    if ("row" in result) return this.#rowResponse(request, index, this.#rows.get(result.row, result.render), meta);
    if ("missing" in result) {
      const body = Buffer.from(result.missing);
      return { status: 404, headers: this.#dialect.readHeaders(index, meta, TEXT_TYPE, body.length, false, ""), body };
    }
    if ("bytes" in result) {
      const { bytes, contentType } = result;
      const headers = this.#dialect.readHeaders(index, meta, contentType, bytes.length, false, "");
      return { status: 200, headers, body: bytes };
    }
    if ("changes" in result) {
      found.json ??= Buffer.from(JSON.stringify(result.changes));
      return this.#dataResponse(request, index, found.json, meta, undefined, CHANGES_TYPE);
    }
    found.json ??= Buffer.from(JSON.stringify("rows" in result ? renderRows(result) : result.data));
    const extra = "headers" in result ? result.headers : undefined;
    return this.#dataResponse(request, index, found.json, meta, extra);
  }

  #rowResponse(
    request: ParsedRequest,
    index: number,
    body: RowBody,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    const { source } = request;
    if (wantsPretty(source)) return this.#dataResponse(request, index, Buffer.from(body.json), meta);
    if (body.lengthBytes >= GZIP_MIN_BYTES && acceptsGzip(source)) {
      if (body.gzip !== undefined) return this.#gzipResponse(index, meta, body.gzip, "");
      return gzip(Buffer.from(body.json)).then((bytes) => this.#gzipResponse(index, meta, (body.gzip = bytes), ""));
    }
    if (meta.mode === "stale") return this.#textResponse(index, meta, body);
    // The usual answer is the same to the last byte for as long as the row lives: it is kept whole.
    const kept = body.response as KeptResponse | undefined;
    if (kept?.index === index && kept.meta === meta) return kept.response;
    const response = this.#textResponse(index, meta, body);
    body.response = { index, meta, response } satisfies KeptResponse;
    return response;
  }

  #dataResponse(
    request: ParsedRequest,
    index: number,
    json: Buffer,
    meta: ReadMeta,
    extra?: Readonly<Record<string, string>>,
    type = JSON_TYPE,
  ): ApiResponse | Promise<ApiResponse> {
    const body = wantsPretty(request.source) ? Buffer.from(pretty(json)) : json;
    const headers = { ...this.#dialect.readHeaders(index, meta, type, body.length, false, ""), ...extra };
    return compressedResponse(request.source, 200, body, type, headers);
  }

  #listResponse(
    request: ParsedRequest,
    index: number,
    body: ListBody,
    meta: ReadMeta,
  ): ApiResponse | Promise<ApiResponse> {
    const { source } = request;
    const { nextToken } = body;
    if (wantsPretty(source)) {
      return this.#prettyList(body.parts()).then((printed) =>
        compressedResponse(
          source,
          200,
          printed,
          JSON_TYPE,
          this.#dialect.readHeaders(index, meta, JSON_TYPE, printed.length, false, nextToken),
        ),
      );
    }
    if (body.lengthBytes < GZIP_MIN_BYTES || !acceptsGzip(source))
      return this.#piecesResponse(index, meta, body.plain(), nextToken);
    const bytes = body.gzip === undefined ? gzip(Buffer.concat(body.plain().pieces)) : body.gzip();
    return bytes instanceof Promise
      ? bytes.then((ready) => this.#gzipResponse(index, meta, ready, nextToken))
      : this.#gzipResponse(index, meta, bytes, nextToken);
  }

  /** A short body goes out as text: in one write with the headers, which saves a tenth of the time. */
  #textResponse(index: number, meta: ReadMeta, { json, lengthBytes }: RowBody): ApiResponse {
    const headers = this.#dialect.readHeaders(index, meta, JSON_TYPE, lengthBytes, false, "");
    return { status: 200, headers, body: lengthBytes <= TEXT_MAX_BYTES ? json : Buffer.from(json) };
  }

  #piecesResponse(index: number, meta: ReadMeta, bytes: ListBytes, nextToken: string): ApiResponse {
    const headers = this.#dialect.readHeaders(index, meta, JSON_TYPE, bytes.lengthBytes, false, nextToken);
    return { status: 200, headers, body: bytes.pieces };
  }

  #gzipResponse(index: number, meta: ReadMeta, body: Buffer, nextToken: string): ApiResponse {
    const headers = this.#dialect.readHeaders(index, meta, JSON_TYPE, body.length, true, nextToken);
    return { status: 200, headers, body };
  }

  /** Prints a list for people, piece by piece: a long one must not hold up everybody else. */
  async #prettyList(parts: readonly Buffer[]): Promise<Buffer> {
    const printed: string[] = [];
    for (const part of parts) {
      if (this.#context.clock.monotonicMs() > this.#turns.untilMs()) await this.#turns.next();
      const text = JSON.stringify(JSON.parse(`[${part.toString()}]`), null, 4);
      printed.push(text.slice(2, -2));
    }
    return Buffer.from(printed.length === 0 ? "[]" : `[\n${printed.join(",\n")}\n]`);
  }
}

interface KeptResponse {
  readonly index: number;
  readonly meta: ReadMeta;
  readonly response: ApiResponse;
}

/** The consistency mode that a query asks for. @throws 400 */
export function parseMode(query: Query): ConsistencyMode {
  if (query.text === "") return "default";
  const stale = query.flag("stale");
  const consistent = query.has("consistent") && query.get("consistent") !== "false";
  if (stale && consistent) throw httpErrors.conflictingModes();
  return stale ? "stale" : consistent ? "consistent" : "default";
}

/**
 * Equal for requests whose answers are equal: everything but what the client knows and how long it waits. Who asks is part of it: who
 * joins those that wait gets what was found for them, and nobody looks again whether that one may know it.
 */
function waitKey(request: ParsedRequest): string {
  const { source, identity, rawBody } = request;
  // What is new depends on what the client knows.
  const left = changesAfter(request) === undefined ? WAIT_PARAMETERS : ["wait"];
  const rest = withoutParameters(source.query.text, left);
  const body = rawBody === undefined ? "" : rawBody.toString();
  const node = source.header(NODE_SECRET_HEADER) ?? "";
  return [source.path, rest, identity.key, identity.caller, node, body].join("\0");
}

function renderRows(result: { rows: readonly object[]; render?: (row: never) => unknown }): unknown[] {
  const { rows, render } = result;
  return render === undefined ? [...rows] : rows.map((row) => render(row as never));
}

function pretty(json: Buffer): string {
  return JSON.stringify(JSON.parse(json.toString()), null, 4);
}

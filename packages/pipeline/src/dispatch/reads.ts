import { CHANGES_TYPE } from "@steppe/api";
import type { ReadView } from "@steppe/state";

import { NODE_SECRET_HEADER } from "../messages/access.js";
import type { ApiResponse } from "../messages/api-message.js";
import { changesAfter, changingList, readChanges } from "../lists/changes.js";
import { httpErrors } from "../errors.js";
import type { Dialect } from "../messages/dialect.js";
import type { AnyHandlers, ListHandler, CustomList, ReadHandler, ReadResult } from "./handler.js";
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
import { ResultCache } from "../lists/result-cache.js";
import { RowBodies, type RowBody } from "../lists/row-bodies.js";
import { EventLoopBudget } from "../event-loop-budget.js";
import { WaitGroups } from "../blocking/wait-groups.js";
import { WAIT_PARAMETERS, type WaitSpec } from "../blocking/wait-spec.js";

/** The outcome of running a read handler. It decides whether to keep blocking, and is shared by equal requests. */
export interface ReadOutcome {
  readonly index: number;
  /** For `?changes`: whether the response contains changes. The index alone does not show that. */
  readonly hasChanges?: boolean;
  readonly result: ReadResult | undefined;
  readonly source: ListSource | undefined;
  /** The cached JSON of a result that is not a single row. */
  json: Buffer | undefined;
  /** The same, compressed. */
  gzip?: Buffer | Promise<Buffer> | undefined;
}

/** Longer bodies are sent as a Buffer instead of a string. */
const TEXT_MAX_BYTES = 8 * 1024;

/** Serves reads from this server's state. The pipeline has already decided that this server may do so. */
export class Reads {
  readonly #context: PipelineContext;
  readonly #handlers: AnyHandlers;
  readonly #dialect: Dialect;
  readonly #rows = new RowBodies();
  readonly #budget: EventLoopBudget;
  readonly #lists: Lists;
  readonly #results: ResultCache<ReadOutcome>;
  readonly #waitGroups: WaitGroups<ReadOutcome>;

  constructor(context: PipelineContext, handlers: AnyHandlers, dialect: Dialect) {
    this.#context = context;
    this.#handlers = handlers;
    this.#dialect = dialect;
    this.#budget = new EventLoopBudget(context.clock);
    this.#lists = new Lists(context.state, context.clock, this.#budget);
    this.#results = new ResultCache(context.state);
    this.#waitGroups = new WaitGroups(context.state, context.clock);
  }

  /** How many blocking queries are waiting. */
  get waiting(): number {
    return this.#waitGroups.size;
  }

  /** The outcome of the request on the current state. */
  find(request: ParsedRequest): ReadOutcome {
    if (!this.#isCached(request)) return this.#evaluate(request, this.#context.state);
    const key = resultKey(request);
    return this.#results.get(key) ?? this.#results.add(key, (view) => serialized(this.#evaluate(request, view)));
  }

  #isCached({ name, source }: ParsedRequest): boolean {
    return this.#dialect.isCached?.(name, source) === true;
  }

  /** Runs the request's handler. */
  #evaluate(request: ParsedRequest, view: ReadView): ReadOutcome {
    const handler = this.#handlers[request.name] as ReadHandler<string> | ListHandler<string>;
    const handled = handler(view, request, this.#context);
    const after = changesAfter(request);
    if (after === undefined) return this.#findAll(request, handled, view);
    // Use the state's index, not the table's: the response is complete up to it, and the next `?changes` starts there.
    const { index } = view;
    const list =
      "whole" in handled
        ? handled
        : "table" in handled
          ? changingList(this.#lists.shape(handled, request), view)
          : undefined;
    const canDiff = after > 0 && after <= index && list !== undefined;
    const changes = canDiff ? readChanges(list, after, request, view, this.#context.state) : undefined;
    // A server that is behind the client has no changes for it. If the wait times out, it sends the list that it has.
    if (changes === undefined) return { ...this.#findAll(request, handled, view), index, hasChanges: after <= index };
    const hasChanges = changes.Written.length + changes.Removed.length > 0;
    return { index, hasChanges, result: { changes, index }, source: undefined, json: undefined };
  }

  #findAll(request: ParsedRequest, handled: ReadResult | CustomList | ListSource, view: ReadView): ReadOutcome {
    if (request.endpoint.list === undefined) {
      const result = "whole" in handled ? handled.whole() : (handled as ReadResult);
      return { index: result.index, result, source: undefined, json: undefined };
    }
    const source = handled as ListSource;
    const index =
      source.join === undefined ? view.tableIndex(source.table) : view.tableIndex(source.table, source.join);
    return { index: Math.max(index, source.index ?? 0), result: undefined, source, json: undefined };
  }

  /** Blocks until the result's index exceeds the client's, or until the timeout. */
  wait(request: ParsedRequest, { minIndex, waitMs }: WaitSpec): ReadOutcome | Promise<ReadOutcome> {
    const { state, random } = this.#context;
    const key = resultKey(request);
    const cached = this.#results.get(key);
    if (cached !== undefined && cached.index > minIndex) return cached;
    const jitterMs = (waitMs / 16) * random.next();
    return this.#waitGroups.wait({
      key,
      minIndex,
      timeoutMs: waitMs + jitterMs,
      // Only at the timeout is the view the state itself. Other views must record what the handler reads.
      evaluate: (view) => (view === state ? this.find(request) : this.#evaluate(request, view)),
      signal: request.source.signal,
    });
  }

  /** Serializes the outcome of a read. */
  respond(request: ParsedRequest, found: ReadOutcome, meta: ReadMeta): ApiResponse | Promise<ApiResponse> {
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
      // The bytes are a user's, so a browser must not guess that they are a page.
      return { status: 200, headers: { ...headers, "X-Content-Type-Options": "nosniff" }, body: bytes };
    }
    const json = (found.json ??= jsonOf(result));
    const extra = "headers" in result ? result.headers : undefined;
    const type = "changes" in result ? CHANGES_TYPE : JSON_TYPE;
    if (json.length < GZIP_MIN_BYTES || !acceptsGzip(request.source) || wantsPretty(request.source))
      return this.#dataResponse(request, index, json, meta, extra, type);
    const withBody = (body: Buffer): ApiResponse => {
      const headers = { ...this.#dialect.readHeaders(index, meta, type, body.length, true, ""), ...extra };
      return { status: 200, headers, body };
    };
    const compressed = (found.gzip ??= compressOnce(found, json));
    return compressed instanceof Promise ? compressed.then(withBody) : withBody(compressed);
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
    // The response to a plain read does not change while the row lives, so cache all of it.
    const cached = body.response as CachedResponse | undefined;
    if (cached?.index === index && cached.meta === meta) return cached.response;
    const response = this.#textResponse(index, meta, body);
    body.response = { index, meta, response } satisfies CachedResponse;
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

  /** Sends a short body as a string, which Node writes together with the headers. That saves a tenth of the time. */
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

  /** Pretty-prints a list in time slices, so that a long one does not block the event loop. */
  async #prettyList(parts: readonly Buffer[]): Promise<Buffer> {
    const printed: string[] = [];
    for (const part of parts) {
      if (this.#budget.isOver()) await this.#budget.next();
      const text = JSON.stringify(JSON.parse(`[${part.toString()}]`), null, 4);
      printed.push(text.slice(2, -2));
    }
    return Buffer.from(printed.length === 0 ? "[]" : `[\n${printed.join(",\n")}\n]`);
  }
}

interface CachedResponse {
  readonly index: number;
  readonly meta: ReadMeta;
  readonly response: ApiResponse;
}

/** The consistency mode that a query requests. @throws 400 */
export function parseMode(query: Query): ConsistencyMode {
  if (query.text === "") return "default";
  const stale = query.flag("stale");
  const consistent = query.has("consistent") && query.get("consistent") !== "false";
  if (stale && consistent) throw httpErrors.conflictingModes();
  return stale ? "stale" : consistent ? "consistent" : "default";
}

/**
 * The key under which requests share one evaluation: everything but `index` and `wait`. It includes the caller, because
 * the handler does not filter a shared result by permissions again.
 */
function resultKey(request: ParsedRequest): string {
  const { source, identity, rawBody } = request;
  // The response to `?changes` depends on the client's index, so that stays in the key.
  const ignored = changesAfter(request) === undefined ? WAIT_PARAMETERS : ["wait"];
  const rest = withoutParameters(source.query.text, ignored);
  const body = rawBody === undefined ? "" : rawBody.toString();
  const node = source.header(NODE_SECRET_HEADER) ?? "";
  return [source.path, rest, identity.key, identity.caller, node, body].join("\0");
}

type JsonResult = Extract<ReadResult, { data: unknown } | { rows: unknown } | { changes: unknown }>;

function jsonOf(result: JsonResult): Buffer {
  const value = "changes" in result ? result.changes : "rows" in result ? renderRows(result) : result.data;
  return Buffer.from(JSON.stringify(value));
}

/** An outcome for the cache, which holds the JSON instead of the objects. Its compressed form is counted in advance. */
function serialized(found: ReadOutcome): { result: ReadOutcome; sizeBytes: number } {
  const { result, index } = found;
  if (result === undefined || !("data" in result || "rows" in result))
    return { result: found, sizeBytes: result !== undefined && "bytes" in result ? result.bytes.length : 0 };
  const json = jsonOf(result);
  const withoutData = { data: undefined, index, headers: result.headers ?? {} };
  return { result: { ...found, result: withoutData, json }, sizeBytes: 2 * json.length };
}

/** Compresses an outcome's JSON for all its readers. After a failure, the next reader tries again. */
async function compressOnce(found: ReadOutcome, json: Buffer): Promise<Buffer> {
  try {
    return (found.gzip = await gzip(json));
  } catch (error) {
    found.gzip = undefined;
    throw error;
  }
}

function renderRows(result: { rows: readonly object[]; render?: (row: never) => unknown }): unknown[] {
  const { rows, render } = result;
  return render === undefined ? [...rows] : rows.map((row) => render(row as never));
}

function pretty(json: Buffer): string {
  return JSON.stringify(JSON.parse(json.toString()), null, 4);
}

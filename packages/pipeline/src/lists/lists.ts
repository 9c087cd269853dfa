import { compileFilter, type Filter, filterRowSchemas } from "@steppe/api";
import { type Clock, must } from "@steppe/shared";
import { type Change, type ReadView, type StateStore } from "@steppe/state";

import { type ListBytes, ListCache } from "./list-cache.js";
import { ListShape } from "./list-shape.js";
import type { ListSource } from "./list-source.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import type { EventLoopBudget } from "../event-loop-budget.js";

/** The bounds of the LRU cache of whole lists. */
const CACHED_LISTS_MAX = 64;
const CACHED_BYTES_MAX = 192 * 1024 * 1024;
const CACHED_FILTERS_MAX = 256;
/** The number of rows to read between checks of the clock. */
const ROWS_PER_CLOCK_CHECK = 64;

/** The body of a whole list, or of a page with the next page's token. */
export interface ListBody {
  readonly plain: () => ListBytes;
  readonly gzip?: () => Buffer | Promise<Buffer>;
  /** The approximate length of `plain()`, known without building it. */
  readonly lengthBytes: number;
  /** The entries in pieces, for pretty-printing. */
  readonly parts: () => readonly Buffer[];
  readonly nextToken: string;
}

/** Serves lists from a cache, which it first updates with the writes since the last request. */
export class Lists {
  readonly #state: StateStore;
  readonly #clock: Clock;
  readonly #budget: EventLoopBudget;
  readonly #caches = new Map<string, ListCache>();
  readonly #filters = new Map<string, Filter>();
  #newest: ListCache | undefined;

  constructor(state: StateStore, clock: Clock, budget: EventLoopBudget) {
    this.#state = state;
    this.#clock = clock;
    this.#budget = budget;
    // A restore replaces the whole state, which invalidates every cached list.
    state.onRestore(() => {
      this.#caches.clear();
      this.#newest = undefined;
    });
  }

  /** Reads the requested list. Returns a promise if that takes more than one time slice. */
  read(source: ListSource, request: ParsedRequest): ListBody | Promise<ListBody> {
    const { query, endpoint } = request;
    const support = must(endpoint.list, "a list endpoint says what it supports");
    if (query.text === "" || !support.paging) return this.#whole(source, request);
    const pageSize = query.pageSize();
    const token = query.get("next_token") ?? "";
    if (pageSize === Infinity && token === "") return this.#whole(source, request);
    return this.#page(this.shape(source, request), pageSize, token);
  }

  /** Compiles and caches a filter expression. Undefined if it is empty. @throws 400 if it is invalid */
  filter(text: string | undefined, table: string): Filter | undefined {
    if (text === undefined || text === "") return undefined;
    const key = `${table} ${text}`;
    const known = this.#filters.get(key);
    if (known !== undefined) return known;
    const filter = compileFilter(text, filterRowSchemas[table]);
    this.#filters.set(key, filter);
    if (this.#filters.size > CACHED_FILTERS_MAX) deleteOldest(this.#filters);
    return filter;
  }

  /** Combines a source with the request's parameters and the caller's permissions. @throws 400 */
  shape(source: ListSource, request: ParsedRequest): ListShape {
    const { query, identity, endpoint } = request;
    const support = must(endpoint.list, "a list endpoint says what it supports");
    const everywhere = request.namespace === "*";
    return new ListShape(source, {
      namespace: request.namespace,
      prefix: support.prefix ? (query.get("prefix") ?? "") : "",
      filter: support.filter ? this.filter(query.get("filter"), source.table) : undefined,
      reverse: support.reverse && query.get("reverse") === "true",
      visible:
        everywhere && !identity.allowsEverywhere(endpoint.capability)
          ? (namespace) => identity.allows(endpoint.capability, namespace)
          : undefined,
      allowed:
        source.allowed !== undefined && !identity.management
          ? (row) => source.allowed?.(identity, row) === true
          : undefined,
    });
  }

  #whole(source: ListSource, request: ParsedRequest): ListBody | Promise<ListBody> {
    const key = listKey(source, request);
    const cache = this.#caches.get(key) ?? new ListCache(this.shape(source, request), this.#state.index);
    if (cache !== this.#newest) {
      // LRU: a Map iterates in insertion order, so move the most recently used list to the end.
      this.#caches.delete(key);
      this.#caches.set(key, (this.#newest = cache));
    }
    if (!this.#refresh(cache)) return this.#refreshInSlices(cache);
    this.#evict();
    return bodyOf(cache);
  }

  #refresh(cache: ListCache): boolean {
    this.#catchUp(cache);
    return cache.refresh(this.#state, () => this.#clock.monotonicMs(), this.#budget.untilMs());
  }

  async #refreshInSlices(cache: ListCache): Promise<ListBody> {
    do await this.#budget.next();
    while (!this.#refresh(cache));
    this.#evict();
    // This runs synchronously after the last refresh, so no write can have come in between.
    return bodyOf(cache);
  }

  /** Marks the segments that writes have touched since the list was last requested. */
  #catchUp(cache: ListCache): void {
    const { index } = this.#state;
    if (cache.knownIndex === index) return;
    for (const table of cache.shape.tables) {
      const changes = this.#state.changesSince(table, cache.knownIndex);
      if (changes === undefined) cache.clear();
      else for (const change of changes) markChange(cache, change);
    }
    cache.knownIndex = index;
  }

  #evict(): void {
    let bytes = 0;
    while (this.#caches.size > CACHED_LISTS_MAX) deleteOldest(this.#caches);
    for (const cache of this.#caches.values()) bytes += cache.sizeBytes;
    while (bytes > CACHED_BYTES_MAX && this.#caches.size > 1) bytes -= deleteOldest(this.#caches)?.sizeBytes ?? 0;
  }

  /**
   * Reads one page, without scanning the rows before it. With a selective filter, the scan is split into time slices.
   * Such a page may contain rows that were written meanwhile, while its index is that of the start.
   */
  #page(shape: ListShape, pageSize: number, token: string): ListBody | Promise<ListBody> {
    const page = new Page(shape, this.#state, pageSize);
    const from = token === "" ? "" : shape.keyOfToken(token);
    const monotonicMs = (): number => this.#clock.monotonicMs();
    if (page.read(from, monotonicMs, this.#budget.untilMs())) return page.body();
    return (async () => {
      do await this.#budget.next();
      while (!page.read(page.resumeKey, monotonicMs, this.#budget.untilMs()));
      return page.body();
    })();
  }
}

/** A page that is being read. */
class Page {
  resumeKey = "";
  #nextToken = "";
  readonly #entries: string[] = [];
  readonly #shape: ListShape;
  readonly #view: ReadView;
  readonly #limit: number;

  constructor(shape: ListShape, view: ReadView, limit: number) {
    this.#shape = shape;
    this.#view = view;
    this.#limit = limit;
  }

  /** Continues reading from a key. Returns false if time runs out before the page is complete. */
  read(from: string, monotonicMs: () => number, untilMs: number): boolean {
    const shape = this.#shape;
    let scanned = 0;
    for (const row of shape.scan(this.#view, from, shape.reverse)) {
      if (++scanned % ROWS_PER_CLOCK_CHECK === 0 && monotonicMs() > untilMs) {
        this.resumeKey = shape.orderKey(row);
        return false;
      }
      if (!shape.includes(row)) continue;
      if (this.#entries.length >= this.#limit) {
        this.#nextToken = shape.tokenOf(row);
        return true;
      }
      this.#entries.push(JSON.stringify(shape.source.stub(row, shape.joinedRow(this.#view, row))));
    }
    return true;
  }

  body(): ListBody {
    const text = Buffer.from(`[${this.#entries.join(",")}]`);
    const bytes = { pieces: [text], lengthBytes: text.length };
    const parts = text.length > 2 ? [text.subarray(1, -1)] : [];
    return { plain: () => bytes, lengthBytes: text.length, parts: () => parts, nextToken: this.#nextToken };
  }
}

function bodyOf(cache: ListCache): ListBody {
  return {
    plain: () => cache.plain(),
    gzip: () => cache.gzip(),
    lengthBytes: cache.lengthBytes,
    parts: () => cache.parts(),
    nextToken: "",
  };
}

/** The cache key: everything that determines the content of a list. */
function listKey(source: ListSource, request: ParsedRequest): string {
  const { query, identity, namespace, name } = request;
  const permissionsKey = namespace === "*" || source.allowed !== undefined ? identity.key : "";
  if (query.text === "") return `${name}\0${source.variant ?? ""}\0${namespace}\0\0\0false\0${permissionsKey}`;
  const reverse = query.get("reverse") === "true";
  return [name, source.variant, namespace, query.get("prefix"), query.get("filter"), reverse, permissionsKey].join(
    "\0",
  );
}

function markChange(cache: ListCache, change: Change): void {
  const { shape } = cache;
  if (!shape.byCreate) cache.markDirty(change.key);
  else {
    if (change.before !== undefined) cache.markDirty(shape.orderKey(change.before));
    if (change.after !== undefined) cache.markDirty(shape.orderKey(change.after));
  }
}

function deleteOldest<V>(map: Map<string, V>): V | undefined {
  for (const [key, value] of map) {
    map.delete(key);
    return value;
  }
  return undefined;
}

import type { Match } from "@steppe/api";
import {
  type ApiRequest,
  type ApiResponse,
  bufferResponse,
  type Dialect,
  makeRequest,
  parseWait,
  type Pipeline,
  type ReadMeta,
  type WaitSpec,
} from "@steppe/pipeline";
import { type Clock, inBackground, type Random, sleep } from "@steppe/shared";

import { cacheKindOf } from "./endpoints/caching.js";
import { errors } from "./errors.js";
import { Waiters } from "./waiters.js";

/** How long an unused response stays in the cache. */
const TTL_MS = 3 * 86_400_000;
const ENTRIES_MAX = 10_000;
const RETRY_MS = 1000;

interface Entry {
  response: ApiResponse;
  /** When the response was fetched. For a refreshed entry, when the servers last confirmed it. */
  fetchedAtMs: number;
  usedAtMs: number;
  /** The last attempt to refresh it failed. */
  disconnected: boolean;
  /** What `permissionsOf` said before the response was fetched. */
  readonly permissions: string | undefined;
  readonly waiters: Waiters;
  readonly stop: AbortController;
}

/** The stage behind the cache: a server's pipeline, or a node agent's router. */
export type CachedServer = Pick<Pipeline, "match" | "notFound" | "serve">;

export interface AgentCacheOptions {
  readonly pipeline: CachedServer;
  readonly dialect: Dialect;
  readonly clock: Clock;
  readonly random: Random;
  /**
   * This agent's last contact with a region's leader, or undefined if the agent has no replica of that region's state.
   */
  readonly contact: (region: string | undefined) => ReadMeta | undefined;
  /** The time since this agent has last heard from any server of the region, or undefined if it does not know. */
  readonly silentMs?: ((region: string | undefined) => number | undefined) | undefined;
  /**
   * A text that changes with the permissions of the request's token, and when the token is deleted. A response is
   * served from the cache only while it is the same. Not needed without ACLs.
   */
  readonly permissionsOf?: ((request: ApiRequest) => Promise<string>) | undefined;
}

/**
 * The agent's cache for `?cached` requests. It reduces the load on the servers, and keeps serving while they are
 * unreachable. Other requests pass through.
 */
export class AgentCache {
  readonly #options: AgentCacheOptions;
  readonly #entries = new Map<string, Entry>();

  constructor(options: AgentCacheOptions) {
    this.#options = options;
  }

  stop(): void {
    for (const entry of this.#entries.values()) entry.stop.abort();
    this.#entries.clear();
  }

  match(path: string): Match | undefined {
    return this.#options.pipeline.match(path);
  }

  notFound(path: string): ApiResponse {
    return this.#options.pipeline.notFound(path);
  }

  serve(request: ApiRequest, match: Match): ApiResponse | Promise<ApiResponse> {
    const { pipeline, dialect } = this.#options;
    const { query } = request;
    if (query.text === "" || !query.has("cached")) return pipeline.serve(request, match);
    const { name = "", endpoint } = match.route.methods.get(request.method) ?? {};
    const kind = endpoint === undefined ? undefined : cacheKindOf(name, endpoint);
    if (kind === undefined) return pipeline.serve(request, match);
    try {
      if (query.has("consistent")) throw errors.conflictingCache();
      return kind === "simple"
        ? this.#serveSimple(request, match)
        : this.#serveRefreshed(request, match, parseWait(query));
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }

  async #serveSimple(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const key = keyOf(request);
    const permissions = await this.#revalidate(key, request);
    const now = this.#options.clock.monotonicMs();
    const { maxAgeMs, staleIfErrorMs } = cacheControl(request.header("cache-control"));
    const cached = this.#entries.get(key);
    const ageMs = cached === undefined ? Infinity : now - cached.fetchedAtMs;
    if (cached !== undefined && ageMs <= Math.min(maxAgeMs, TTL_MS)) {
      cached.usedAtMs = now;
      return hit(cached.response, ageMs);
    }
    // A client that limits the age wants current data, or else an error, so its request must not be a stale read.
    const response = await this.#fetch(upstreamRequest(request, key, maxAgeMs === Infinity), match);
    if (response.status < 400) {
      this.#store(key, response, permissions);
      return miss(response);
    }
    if (cached !== undefined && ageMs <= staleIfErrorMs) return hit(cached.response, ageMs);
    return miss(response);
  }

  async #serveRefreshed(request: ApiRequest, match: Match, wait: WaitSpec | undefined): Promise<ApiResponse> {
    const { clock, random } = this.#options;
    const key = keyOf(request);
    const permissions = await this.#revalidate(key, request);
    let entry = this.#entries.get(key);
    let first = false;
    if (entry === undefined) {
      const response = await this.#fetch(upstreamRequest(request, key, false), match);
      if (indexOf(response) === 0) return miss(response);
      entry = this.#entries.get(key);
      if (entry === undefined) {
        first = true;
        entry = this.#store(key, response, permissions);
        inBackground(this.#refresh(key, request, match, entry));
      }
    }
    if (wait !== undefined) {
      const endMs = clock.monotonicMs() + wait.waitMs * (1 + random.next() / 16);
      for (;;) {
        const remainingMs = endMs - clock.monotonicMs();
        const index = indexOf(entry.response);
        if (index > wait.minIndex || index === 0 || remainingMs <= 0 || request.signal?.aborted === true) break;
        await entry.waiters.next(remainingMs, request.signal);
        await this.#revalidate(key, request);
        if (entry.stop.signal.aborted) return this.#serveRefreshed(request, match, undefined);
      }
    }
    entry.usedAtMs = clock.monotonicMs();
    return first ? miss(entry.response) : this.#serveEntry(entry, request.query.get("dc"));
  }

  /** Drops the entry if its caller's permissions have changed. Returns them, or undefined if nobody can tell. */
  async #revalidate(key: string, request: ApiRequest): Promise<string | undefined> {
    const permissions = await this.#options.permissionsOf?.(request).catch(() => undefined);
    if (permissions !== undefined && permissions !== this.#entries.get(key)?.permissions) this.#drop(key);
    return permissions;
  }

  #drop(key: string): void {
    const entry = this.#entries.get(key);
    this.#entries.delete(key);
    entry?.stop.abort();
    entry?.waiters.wake();
  }

  /**
   * Serves a refreshed entry. Without a leader the entry may be outdated even though its blocking query has not failed,
   * so the age then counts from the last contact.
   */
  #serveEntry(entry: Entry, region: string | undefined): ApiResponse {
    const contact = this.#options.contact(region);
    const sinceMs = entry.disconnected ? this.#options.clock.monotonicMs() - entry.fetchedAtMs : 0;
    const { knownLeader, lastContactMs } = contact ?? { knownLeader: !entry.disconnected, lastContactMs: sinceMs };
    const response = hit(entry.response, Math.max(sinceMs, knownLeader ? 0 : lastContactMs));
    const headers = { "X-Consul-Knownleader": String(knownLeader), "X-Consul-Lastcontact": String(lastContactMs) };
    return { ...response, headers: { ...response.headers, ...headers } };
  }

  /** Keeps an entry current with blocking queries, until it has been unused for `TTL_MS`. */
  async #refresh(key: string, request: ApiRequest, match: Match, entry: Entry): Promise<void> {
    const { clock, contact, silentMs } = this.#options;
    const { signal } = entry.stop;
    // Read another region from its leader, because only that proves that it still has one.
    const stale = contact(request.query.get("dc")) !== undefined;
    while (!signal.aborted && clock.monotonicMs() - entry.usedAtMs < TTL_MS) {
      // After a failure, fetch without blocking, to pick up missed changes at once.
      const query = entry.disconnected
        ? upstreamRequest(request, key, false, undefined, signal)
        : upstreamRequest(request, key, stale, indexOf(entry.response), signal);
      const response = await this.#fetch(query, match);
      if (signal.aborted) break;
      const wasConnected = !entry.disconnected;
      entry.disconnected = response.status >= 500 || response.status === 429;
      if (entry.disconnected) {
        // Until the contact was lost, the blocking query would have reported a change.
        const lostAtMs = clock.monotonicMs() - (silentMs?.(request.query.get("dc")) ?? 0);
        if (wasConnected) entry.fetchedAtMs = Math.max(entry.fetchedAtMs, lostAtMs);
        await sleep(clock, RETRY_MS);
        continue;
      }
      const changed = indexOf(response) !== indexOf(entry.response);
      entry.fetchedAtMs = clock.monotonicMs();
      entry.response = response;
      if (changed) entry.waiters.wake();
      // A response without an index is an error, such as a deleted token. The next request goes to the servers.
      if (indexOf(response) === 0) break;
    }
    if (this.#entries.get(key) === entry) this.#entries.delete(key);
  }

  /** Fetches and buffers a response, because a streamed body could be served only once. Never rejects. */
  async #fetch(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const { pipeline, dialect } = this.#options;
    try {
      return await bufferResponse(await pipeline.serve(request, match));
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }

  #store(key: string, response: ApiResponse, permissions: string | undefined): Entry {
    const { clock } = this.#options;
    const now = clock.monotonicMs();
    this.#drop(key);
    if (this.#entries.size >= ENTRIES_MAX) this.#dropOldest();
    const entry: Entry = {
      response,
      fetchedAtMs: now,
      usedAtMs: now,
      disconnected: false,
      permissions,
      waiters: new Waiters(clock),
      stop: new AbortController(),
    };
    this.#entries.set(key, entry);
    return entry;
  }

  #dropOldest(): void {
    let oldest: [string, Entry] | undefined;
    for (const pair of this.#entries) if (oldest === undefined || pair[1].usedAtMs < oldest[1].usedAtMs) oldest = pair;
    if (oldest !== undefined) this.#drop(oldest[0]);
  }
}

const hit = (response: ApiResponse, ageMs: number): ApiResponse => ({
  ...response,
  headers: { ...response.headers, "X-Cache": "HIT", Age: String(Math.floor(ageMs / 1000)) },
});
const miss = (response: ApiResponse): ApiResponse => ({
  ...response,
  headers: { ...response.headers, "X-Cache": "MISS" },
});

const indexOf = (response: ApiResponse): number => Number(response.headers["X-Consul-Index"] ?? 0);

/** Query parameters that are not part of the cache key. */
const NON_KEY_PARAMETERS: ReadonlySet<string> = new Set(["cached", "index", "wait", "stale"]);

/** The cache key: the path, the sorted query and the caller's token. */
function keyOf(request: ApiRequest): string {
  const pairs = request.query.text.split("&").filter((pair) => !NON_KEY_PARAMETERS.has(pair.split("=")[0] ?? ""));
  const token = request.header("x-consul-token") ?? request.header("authorization") ?? "";
  return `${request.path}?${pairs.sort().join("&")}\0${token}`;
}

/** Builds the request to the servers. With `stale`, any server may respond. */
function upstreamRequest(
  request: ApiRequest,
  key: string,
  stale: boolean,
  index?: number,
  signal?: AbortSignal,
): ApiRequest {
  const url = key.slice(0, key.indexOf("\0"));
  const extra = (stale ? "&stale=" : "") + (index === undefined ? "" : `&index=${index}&wait=10m`);
  const headers: Record<string, string> = {};
  for (const name of ["x-consul-token", "authorization"]) {
    const value = request.header(name);
    if (value !== undefined) headers[name] = value;
  }
  return makeRequest({ url: url + extra, headers }, signal === undefined ? undefined : { signal });
}

/** `max-age`, `must-revalidate` and `stale-if-error` of Cache-Control, in milliseconds. */
function cacheControl(header: string | undefined): { maxAgeMs: number; staleIfErrorMs: number } {
  let maxAgeMs = Infinity;
  let staleIfErrorMs = 0;
  for (const directive of (header ?? "").split(/[\s,]+/)) {
    const [name, value] = directive.toLowerCase().split("=");
    const ms = Number(value) * 1000;
    if (name === "must-revalidate") maxAgeMs = -1;
    else if (name === "max-age" && Number.isFinite(ms)) maxAgeMs = ms === 0 ? -1 : ms;
    else if (name === "stale-if-error" && Number.isFinite(ms)) staleIfErrorMs = ms;
  }
  return { maxAgeMs, staleIfErrorMs };
}

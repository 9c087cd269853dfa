import {
  type ApiRequest,
  type ApiResponse,
  collected,
  type Dialect,
  makeRequest,
  type Match,
  parseWait,
  type Pipeline,
  type ReadMeta,
  type WaitSpec,
} from "@steppe/pipeline";
import { type Clock, type Random, sleep } from "@steppe/shared";

import { cacheKindOf } from "./endpoints/caching.js";
import { errors } from "./errors.js";
import { Waiters } from "./waiters.js";

/** How long an answer is kept that nobody asks for. */
const TTL_MS = 3 * 86_400_000;
const ENTRIES_MAX = 10_000;
const RETRY_MS = 1000;

interface Entry {
  response: ApiResponse;
  /** When it was true: of a refreshed one, until when the servers could be asked. */
  fetchedAtMs: number;
  usedAtMs: number;
  /** The last attempt to refresh it failed. */
  disconnected: boolean;
  readonly waiters: Waiters;
  readonly stop: AbortController;
}

/** What the cache stands before: the pipeline of a server, or what a node agent has instead. */
export type CachedServer = Pick<Pipeline, "match" | "notFound" | "serve">;

export interface AgentCacheOptions {
  readonly pipeline: CachedServer;
  readonly dialect: Dialect;
  readonly clock: Clock;
  readonly random: Random;
  /** How far this agent may be behind the leader of a region; undefined for a region whose state it does not have. */
  readonly contact: (region: string | undefined) => ReadMeta | undefined;
}

/**
 * The agent's cache, in front of the pipeline: `?cached`. It answers where the servers cannot, and spares them what many ask again and
 * again. Everything else passes through.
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
      return kind === "simple" ? this.#simple(request, match) : this.#refreshed(request, match, parseWait(query));
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }

  async #simple(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const key = keyOf(request);
    const now = this.#options.clock.monotonicMs();
    const { maxAgeMs, staleIfErrorMs } = cacheControl(request.header("cache-control"));
    const kept = this.#entries.get(key);
    const ageMs = kept === undefined ? Infinity : now - kept.fetchedAtMs;
    if (kept !== undefined && ageMs <= Math.min(maxAgeMs, TTL_MS)) {
      kept.usedAtMs = now;
      return hit(kept.response, ageMs);
    }
    // Who sets a bound to its age wants what is true now, and to be told where nobody can say.
    const response = await this.#fetch(plain(request, key, maxAgeMs === Infinity), match);
    if (response.status < 400) {
      this.#keep(key, response);
      return miss(response);
    }
    if (kept !== undefined && ageMs <= staleIfErrorMs) return hit(kept.response, ageMs);
    return miss(response);
  }

  async #refreshed(request: ApiRequest, match: Match, wait: WaitSpec | undefined): Promise<ApiResponse> {
    const { clock, random } = this.#options;
    const key = keyOf(request);
    let entry = this.#entries.get(key);
    let first = false;
    if (entry === undefined) {
      const response = await this.#fetch(plain(request, key, false), match);
      if (indexOf(response) === 0) return miss(response);
      entry = this.#entries.get(key);
      if (entry === undefined) {
        first = true;
        entry = this.#keep(key, response);
        void this.#refresh(key, request, match, entry);
      }
    }
    if (wait !== undefined) {
      const endMs = clock.monotonicMs() + wait.waitMs * (1 + random.next() / 16);
      for (;;) {
        const remainingMs = endMs - clock.monotonicMs();
        const index = indexOf(entry.response);
        if (index > wait.minIndex || index === 0 || remainingMs <= 0 || request.signal?.aborted === true) break;
        await entry.waiters.next(remainingMs, request.signal);
      }
    }
    entry.usedAtMs = clock.monotonicMs();
    return first ? miss(entry.response) : this.#current(entry, request.query.get("dc"));
  }

  /** An answer that is kept up to date. Without a leader nobody knows what has changed, though the query that waits for it has not failed. */
  #current(entry: Entry, region: string | undefined): ApiResponse {
    const contact = this.#options.contact(region);
    const sinceMs = entry.disconnected ? this.#options.clock.monotonicMs() - entry.fetchedAtMs : 0;
    const { knownLeader, lastContactMs } = contact ?? { knownLeader: !entry.disconnected, lastContactMs: sinceMs };
    const answer = hit(entry.response, Math.max(sinceMs, knownLeader ? 0 : lastContactMs));
    const headers = { "X-Consul-Knownleader": String(knownLeader), "X-Consul-Lastcontact": String(lastContactMs) };
    return { ...answer, headers: { ...answer.headers, ...headers } };
  }

  /** One blocking query after the other, for as long as anybody has asked lately. */
  async #refresh(key: string, request: ApiRequest, match: Match, entry: Entry): Promise<void> {
    const { clock, contact } = this.#options;
    const { signal } = entry.stop;
    // Of another region only its leader can tell that it still has one.
    const stale = contact(request.query.get("dc")) !== undefined;
    while (!signal.aborted && clock.monotonicMs() - entry.usedAtMs < TTL_MS) {
      // After an interruption the first question does not wait: what has changed meanwhile is to be known at once.
      const query = entry.disconnected
        ? plain(request, key, false, undefined, signal)
        : plain(request, key, stale, indexOf(entry.response), signal);
      const response = await this.#fetch(query, match);
      if (signal.aborted) break;
      entry.disconnected = response.status >= 500;
      if (entry.disconnected) {
        await sleep(clock, RETRY_MS);
        continue;
      }
      const changed = indexOf(response) !== indexOf(entry.response);
      entry.fetchedAtMs = clock.monotonicMs();
      entry.response = response;
      if (changed) entry.waiters.wake();
      // A refusal: the token has gone, say. Whoever asks next is told by the servers themselves.
      if (indexOf(response) === 0) break;
    }
    if (this.#entries.get(key) === entry) this.#entries.delete(key);
  }

  /** A long answer of another agent comes as a stream, which could be served only once. Never rejects. */
  async #fetch(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const { pipeline, dialect } = this.#options;
    try {
      return await collected(await pipeline.serve(request, match));
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }

  #keep(key: string, response: ApiResponse): Entry {
    const { clock } = this.#options;
    const now = clock.monotonicMs();
    this.#entries.get(key)?.stop.abort();
    if (this.#entries.size >= ENTRIES_MAX) this.#dropOldest();
    const entry: Entry = {
      response,
      fetchedAtMs: now,
      usedAtMs: now,
      disconnected: false,
      waiters: new Waiters(clock),
      stop: new AbortController(),
    };
    this.#entries.set(key, entry);
    return entry;
  }

  #dropOldest(): void {
    let oldest: [string, Entry] | undefined;
    for (const pair of this.#entries) if (oldest === undefined || pair[1].usedAtMs < oldest[1].usedAtMs) oldest = pair;
    if (oldest === undefined) return;
    oldest[1].stop.abort();
    this.#entries.delete(oldest[0]);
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

/** What does not make the answer another one. */
const WITHOUT: ReadonlySet<string> = new Set(["cached", "index", "wait", "stale"]);

/** Equal for requests with equal answers; who asks is part of it. */
function keyOf(request: ApiRequest): string {
  const pairs = request.query.text.split("&").filter((pair) => !WITHOUT.has(pair.split("=")[0] ?? ""));
  const token = request.header("x-consul-token") ?? request.header("authorization") ?? "";
  return `${request.path}?${pairs.sort().join("&")}\0${token}`;
}

/** The request as it goes to the servers; with `stale` any of them may answer. */
function plain(request: ApiRequest, key: string, stale: boolean, index?: number, signal?: AbortSignal): ApiRequest {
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

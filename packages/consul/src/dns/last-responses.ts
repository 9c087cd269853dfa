import { BACKGROUND, type Clock, pause } from "@steppe/shared";

import type { GetJson } from "./resolution.js";

type Response = Awaited<ReturnType<GetJson>>;

/** How long a query waits for the servers if their earlier response can stand in. */
const WAIT_MS = 1000;
/** A resolver gives up after five seconds, so it gets SERVFAIL before that. */
const TIMEOUT_MS = 4000;
/** The addresses of a name that nobody has resolved for this long may belong to other services by now. */
const UNUSED_MAX_MS = 3_600_000;
/** The limit on the instances and nodes of all kept responses together. */
const ROWS_MAX = 10_000;
const NO_SERVER: Response = { status: 503, data: undefined };
/** These say nothing about the name: the servers are too busy, or the request was canceled by its timeout. */
const UNANSWERED: ReadonlySet<number> = new Set([429, 499]);

interface Kept {
  readonly response: Response;
  readonly usedMs: number;
}

/**
 * Lets a node agent resolve the names that are in use while no server responds. Every query still goes to the servers.
 * The agent's cache was rejected, because it would hold a blocking query for each name that anybody has tried.
 */
export class LastResponses {
  readonly #getJson: (url: string, signal: AbortSignal) => Promise<Response>;
  readonly #clock: Clock;
  /** By URL, the least recently used first. */
  readonly #kept = new Map<string, Kept>();
  #rows = 0;
  /** After a failed request, and until one succeeds, queries do not wait for the servers. */
  #outageUntilMs = -Infinity;
  /** In an outage, one request for each URL finds out whether the servers are back. */
  readonly #pending = new Map<string, Promise<Response>>();

  constructor(getJson: (url: string, signal: AbortSignal) => Promise<Response>, clock: Clock) {
    this.#getJson = getJson;
    this.#clock = clock;
  }

  readonly getJson: GetJson = async (url) => {
    const last = this.#use(url);
    const isOutage = this.#clock.monotonicMs() < this.#outageUntilMs;
    const current = (isOutage ? this.#pending.get(url) : undefined) ?? this.#request(url);
    if (last === undefined) return current;
    if (isOutage) return last;
    const waited = new AbortController();
    const response = await Promise.race([current, pause(this.#clock, WAIT_MS, waited.signal).then(() => NO_SERVER)]);
    waited.abort();
    return response.status < 500 ? response : last;
  };

  #request(url: string): Promise<Response> {
    const timeout = new AbortController();
    const timer = this.#clock.after(TIMEOUT_MS, () => timeout.abort(), BACKGROUND);
    const request = this.#getJson(url, timeout.signal)
      .then((response) => (UNANSWERED.has(response.status) ? NO_SERVER : response))
      .catch(() => NO_SERVER)
      .then((response) => {
        timer.clear();
        this.#pending.delete(url);
        this.#record(url, response);
        return response;
      });
    this.#pending.set(url, request);
    return request;
  }

  #record(url: string, response: Response): void {
    // Another region that is down says nothing about the servers of this one.
    if (!url.includes("&dc="))
      this.#outageUntilMs = response.status >= 500 ? this.#clock.monotonicMs() + TIMEOUT_MS + WAIT_MS : -Infinity;
    if (response.status >= 500) return;
    this.#drop(url);
    // Names that do not exist must not push the others out.
    if (response.status === 200 && rowsOf(response) > 0) this.#keep(url, response);
  }

  #use(url: string): Response | undefined {
    const kept = this.#drop(url);
    if (!kept || this.#clock.monotonicMs() - kept.usedMs > UNUSED_MAX_MS) return undefined;
    this.#keep(url, kept.response);
    return kept.response;
  }

  #keep(url: string, response: Response): void {
    this.#kept.set(url, { response, usedMs: this.#clock.monotonicMs() });
    this.#rows += rowsOf(response);
    for (const oldest of this.#kept.keys()) {
      if (this.#rows <= ROWS_MAX) break;
      this.#drop(oldest);
    }
  }

  #drop(url: string): Kept | undefined {
    const kept = this.#kept.get(url);
    this.#kept.delete(url);
    if (kept) this.#rows -= rowsOf(kept.response);
    return kept;
  }
}

function rowsOf({ data }: Response): number {
  if (Array.isArray(data)) return data.length;
  return data ? 1 : 0;
}

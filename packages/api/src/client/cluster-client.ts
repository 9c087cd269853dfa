import { Backoff, sleep, SteppeError, systemClock, systemRandom } from "@steppe/shared";

import type { BodyOf, EndpointsWith, ParamsOf, ResponseOf, RowOf } from "../endpoint-types.js";
import type { Endpoint } from "../endpoint.js";
import { type Answer, ApiClient, type ApiClientOptions } from "./api-client.js";
import { FollowedList, type ListAnswer, type ListNews } from "./followed-list.js";
import type { QueryValues } from "./query.js";

export interface ClusterClientOptions extends Omit<ApiClientOptions, "address"> {
  /** `http://host:4646` of servers or agents: where one does not answer, the next one is asked. */
  readonly addresses: readonly string[];
}

/** The operations that answer with JSON: those of the table, by their names in `/v1/openapi.json`. */
export type OperationName = EndpointsWith<{ kind: "read" | "write" | "local" }>;

/** The operations that wait for a change. */
export type WatchedName = Extract<OperationName, EndpointsWith<{ blocking: true }>>;

/** The lists that tell what is new in them. */
export type FollowedName = Extract<WatchedName, EndpointsWith<{ rowKey: readonly string[] }>>;

/** The response body of an operation. */
export type AnswerOf<N extends OperationName> = ResponseOf<N>;

/** What an operation is asked with: the names in its path, its body, and what its query may hold. */
export type RequestOf<N extends OperationName> = ParamsOf<N> & {
  readonly body?: BodyOf<N>;
  readonly query?: QueryValues;
  readonly signal?: AbortSignal;
};

/** The request may be left out where the path has no names. */
type Asked<N extends OperationName> = [keyof ParamsOf<N>] extends [never]
  ? [request?: RequestOf<N>]
  : [request: RequestOf<N>];

const WAIT_MS = 5 * 60_000;
const PAUSE_MIN_MS = 200;
const PAUSE_MAX_MS = 5000;

/**
 * Every operation of the HTTP API with its types, asked at a cluster rather than at one server:
 * `await client.ask("getJob", { id: "web" })`. Errors are those of `ApiClient`.
 */
export class ClusterClient {
  /** Replaced, never changed: a request goes through the list as it found it. */
  #clients: readonly ApiClient[];

  constructor({ addresses, ...options }: ClusterClientOptions) {
    if (addresses.length === 0) throw new RangeError("ClusterClient needs at least one address");
    this.#clients = addresses.map((address) => new ApiClient({ ...options, address }));
  }

  /**
   * One answer. What only reads is asked at each server until one answers; what writes goes to the next server only where the connection was
   * refused, since otherwise it may have been done.
   */
  async ask<N extends OperationName>(name: N, ...[request]: Asked<N>): Promise<Answer<AnswerOf<N>>> {
    return this.#send(name, request ?? {}, {});
  }

  /**
   * The answer now, and again whenever it has changed, until `signal` ends it. While no server answers it goes on trying; an error that
   * says the request is wrong is thrown.
   */
  watch<N extends WatchedName>(name: N, ...[request]: Asked<N>): AsyncGenerator<Answer<AnswerOf<N>>, void> {
    return this.#watch(name, request, {});
  }

  /**
   * A list now, and what is new in it whenever that is something, until `signal` ends it. Only that is sent, and another server goes on where
   * one has stopped. Errors are those of `watch`.
   */
  async *follow<N extends FollowedName>(name: N, ...[request]: Asked<N>): AsyncGenerator<ListNews<RowOf<N>>, void> {
    const { endpoints } = await import("../endpoints/index.js");
    const list = new FollowedList<RowOf<N>>(endpoints[name].rowKey);
    let isFirst = true;
    for await (const { data } of this.#watch(name, request, { changes: true })) {
      const news = list.take((data ?? []) as ListAnswer<RowOf<N>>);
      if (isFirst || news.written.length + news.removed.length > 0) yield news;
      isFirst = false;
    }
  }

  async *#watch<N extends WatchedName>(
    name: N,
    request: RequestOf<N> | undefined,
    extra: QueryValues,
  ): AsyncGenerator<Answer<AnswerOf<N>>, void> {
    const signal = request?.signal;
    const isOver = (): boolean => signal?.aborted === true;
    let index = 0;
    const backoff = new Backoff({ minMs: PAUSE_MIN_MS, maxMs: PAUSE_MAX_MS, random: systemRandom });
    while (!isOver()) {
      try {
        const waiting = index === 0 ? extra : { ...extra, index, wait: `${WAIT_MS}ms` };
        const answer = await this.#send(name, request ?? {}, waiting);
        backoff.reset();
        const isNews = answer.index !== index;
        // After a restore the index may go back: everything is read anew.
        index = answer.index < index ? 0 : Math.max(1, answer.index);
        if (isNews) yield answer;
      } catch (error) {
        if (isOver()) return;
        if (!isPassing(error)) throw error;
        await sleep(systemClock, backoff.nextMs());
      }
    }
  }

  async #send<N extends OperationName>(
    name: N,
    request: Partial<RequestOf<N>>,
    waiting: QueryValues,
  ): Promise<Answer<AnswerOf<N>>> {
    // Loaded when it is needed: the table is large, and whoever uses `ApiClient` alone has no use for it.
    const { endpoints } = await import("../endpoints/index.js");
    const endpoint: Endpoint = endpoints[name];
    const { body, query, signal } = request as Partial<RequestOf<OperationName>>;
    const options = {
      query: { ...query, ...waiting },
      ...(body === undefined ? {} : { body }),
      ...(signal && { signal }),
      ...("wait" in waiting ? { timeoutMs: WAIT_MS * 1.2 } : {}),
    };
    const path = pathOf(endpoint.path, request);
    let failure: unknown;
    for (const client of this.#clients) {
      try {
        return await client.request(endpoint.method, path, options);
      } catch (error) {
        const another = endpoint.kind === "write" ? wasRefused(error) : isPassing(error);
        if (!another || signal?.aborted === true) throw error;
        failure = error;
        if (client === this.#clients[0]) this.#clients = [...this.#clients.slice(1), client];
      }
    }
    throw failure;
  }
}

function pathOf(path: string, names: Readonly<Record<string, unknown>>): string {
  return path.replaceAll(/:(\w+)\+?/g, (_, name: string) => encodeURIComponent(String(names[name])));
}

/** Another server, or the same one later, may answer. */
const isPassing = (error: unknown): boolean => error instanceof SteppeError && error.status >= 500;

/** Nothing was sent. */
function wasRefused(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if ((cause as NodeJS.ErrnoException).code === "ECONNREFUSED") return true;
  return false;
}

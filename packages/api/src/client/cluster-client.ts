import { Backoff, sleep, SteppeError, systemClock, systemRandom } from "@steppe/shared";

import type { BodyOf, EndpointsWith, ParamsOf, ResponseOf, RowOf } from "../endpoint-types.js";
import type { Endpoint } from "../endpoint.js";
import { type Answer, ApiClient, type ApiClientOptions } from "./api-client.js";
import { FollowedList, type ListResponse, type ListNews } from "./followed-list.js";
import type { QueryValues } from "./query.js";

export interface ClusterClientOptions extends Omit<ApiClientOptions, "address"> {
  /** `http://host:4646` of servers or node agents. If one is unreachable, the client tries the next. */
  readonly addresses: readonly string[];
}

/** The endpoints that respond with JSON, by their operation IDs in `/v1/openapi.json`. */
export type OperationName = EndpointsWith<{ kind: "read" | "write" | "local" }>;

/** The operations that support blocking queries. */
export type WatchedName = Extract<OperationName, EndpointsWith<{ blocking: true }>>;

/** The lists that support `?changes`. */
export type FollowedName = Extract<WatchedName, EndpointsWith<{ rowKey: readonly string[] }>>;

/** The response body of an operation. */
export type AnswerOf<N extends OperationName> = ResponseOf<N>;

/** The request of an operation: its path parameters, body and query. */
export type RequestOf<N extends OperationName> = ParamsOf<N> & {
  readonly body?: BodyOf<N>;
  readonly query?: QueryValues;
  readonly signal?: AbortSignal;
};

/** The request is optional for an operation without path parameters. */
type RequestArgument<N extends OperationName> = [keyof ParamsOf<N>] extends [never]
  ? [request?: RequestOf<N>]
  : [request: RequestOf<N>];

const WAIT_MS = 5 * 60_000;
const PAUSE_MIN_MS = 200;
const PAUSE_MAX_MS = 5000;

/**
 * A typed client for all operations of the HTTP API, which fails over between addresses. It throws the same errors as
 * `ApiClient`. Example:
 * `await client.ask("getJob", { id: "web" })`
 */
export class ClusterClient {
  /** Replaced and never mutated, so that a request in progress iterates over a stable list. */
  #clients: readonly ApiClient[];

  constructor({ addresses, ...options }: ClusterClientOptions) {
    if (addresses.length === 0) throw new RangeError("ClusterClient needs at least one address");
    this.#clients = addresses.map((address) => new ApiClient({ ...options, address }));
  }

  /**
   * Sends one request. A read is tried on each address until one succeeds. A write goes to the next address only if the
   * connection was refused, because after any other failure it may have been applied.
   */
  async ask<N extends OperationName>(name: N, ...[request]: RequestArgument<N>): Promise<Answer<AnswerOf<N>>> {
    return this.#send(name, request ?? {}, {});
  }

  /**
   * Yields the current response, and a new one after each change, until `signal` aborts. Retries network and server
   * errors with back-off, and throws for a 4xx status.
   */
  watch<N extends WatchedName>(name: N, ...[request]: RequestArgument<N>): AsyncGenerator<Answer<AnswerOf<N>>, void> {
    return this.#watch(name, request, {});
  }

  /**
   * Like `watch` for a list, but after the first response only changed rows are transferred, even after failing over to
   * another server. Yields the whole list first, and then each change.
   */
  async *follow<N extends FollowedName>(
    name: N,
    ...[request]: RequestArgument<N>
  ): AsyncGenerator<ListNews<RowOf<N>>, void> {
    const { endpoints } = await import("../endpoints/index.js");
    const list = new FollowedList<RowOf<N>>(endpoints[name].rowKey);
    let isFirst = true;
    for await (const { data } of this.#watch(name, request, { changes: true })) {
      const changes = list.apply((data ?? []) as ListResponse<RowOf<N>>);
      if (isFirst || changes.written.length + changes.removed.length > 0) yield changes;
      isFirst = false;
    }
  }

  async *#watch<N extends WatchedName>(
    name: N,
    request: RequestOf<N> | undefined,
    extra: QueryValues,
  ): AsyncGenerator<Answer<AnswerOf<N>>, void> {
    const signal = request?.signal;
    const isAborted = (): boolean => signal?.aborted === true;
    let index = 0;
    const backoff = new Backoff({ minMs: PAUSE_MIN_MS, maxMs: PAUSE_MAX_MS, random: systemRandom });
    while (!isAborted()) {
      try {
        const blockingQuery = index === 0 ? extra : { ...extra, index, wait: `${WAIT_MS}ms` };
        const answer = await this.#send(name, request ?? {}, blockingQuery);
        backoff.reset();
        const hasChanged = answer.index !== index;
        // After a snapshot restore the index may go backwards. Start again with a full read.
        index = answer.index < index ? 0 : Math.max(1, answer.index);
        if (hasChanged) yield answer;
      } catch (error) {
        if (isAborted()) return;
        if (!isTransient(error)) throw error;
        await sleep(systemClock, backoff.nextMs());
      }
    }
  }

  async #send<N extends OperationName>(
    name: N,
    request: Partial<RequestOf<N>>,
    blockingQuery: QueryValues,
  ): Promise<Answer<AnswerOf<N>>> {
    // Loaded on first use: the table is large, and users of `ApiClient` alone do not need it.
    const { endpoints } = await import("../endpoints/index.js");
    const endpoint: Endpoint = endpoints[name];
    const { body, query, signal } = request as Partial<RequestOf<OperationName>>;
    const options = {
      query: { ...query, ...blockingQuery },
      ...(body === undefined ? {} : { body }),
      ...(signal && { signal }),
      ...("wait" in blockingQuery ? { timeoutMs: WAIT_MS * 1.2 } : {}),
    };
    const path = pathOf(endpoint.path, request);
    let failure: unknown;
    for (const client of this.#clients) {
      try {
        return await client.request(endpoint.method, path, options);
      } catch (error) {
        const failOver = endpoint.kind === "write" ? wasRefused(error) : isTransient(error);
        if (!failOver || signal?.aborted === true) throw error;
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

/** Whether a retry, or another server, may succeed. */
const isTransient = (error: unknown): boolean => error instanceof SteppeError && error.status >= 500;

/** Whether the connection was refused, which proves that nothing was sent. */
function wasRefused(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if ((cause as NodeJS.ErrnoException).code === "ECONNREFUSED") return true;
  return false;
}

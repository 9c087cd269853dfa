import { CONSUL_PREFIX, type JsonResponse } from "@steppe/api";
import { type Clock, pause } from "@steppe/shared";

import type { PoolRequest, ServerPool } from "../servers/server-pool.js";
import type { ConsulConnection } from "./connection.js";

/** Stands for the name of the Consul agent's own node, as in Consul's parameter `near`. */
export const AGENT_NODE = "_agent";
/**
 * After an outage, the catalog is not trusted for this long. A Consul that has restarted empty lists no instances until
 * the nodes have registered them again, and templates would restart their tasks with empty files.
 */
const RECOVERY_MS = 10_000;

interface SharedQuery {
  readonly response: Promise<JsonResponse<unknown>>;
  readonly abort: AbortController;
  callers: number;
}

interface TemplateQueriesOptions {
  readonly connection: ConsulConnection;
  /** The name of the Consul agent's node. Rejects if Consul cannot be asked for it. */
  readonly nodeName: () => Promise<string>;
  readonly clock: Clock;
}

/** Sends the Consul queries of templates to an external Consul. */
export class TemplateQueries {
  readonly #options: TemplateQueriesOptions;
  /** Tasks share identical queries, because Consul accepts only 200 connections from one address by default. */
  readonly #pending = new Map<string, SharedQuery>();

  constructor(options: TemplateQueriesOptions) {
    this.#options = options;
  }

  /** Returns a pool that sends only the other queries to the servers. A task's own token never goes to Consul. */
  inFrontOf(pool: ServerPool): Pick<ServerPool, "request"> {
    return {
      request: <T>(request: PoolRequest) =>
        request.path.startsWith(`${CONSUL_PREFIX}/`)
          ? (this.#share(request) as Promise<JsonResponse<T>>)
          : pool.request<T>(request),
    };
  }

  async #share({ path, timeoutMs, signal }: PoolRequest): Promise<JsonResponse<unknown>> {
    signal?.throwIfAborted();
    const query = this.#pending.get(path) ?? this.#start(path, timeoutMs);
    query.callers++;
    let onAbort = (): void => undefined;
    const aborted = new Promise<never>((_, reject) => (onAbort = () => reject(new Error("the query was aborted"))));
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      return await Promise.race([query.response, aborted]);
    } finally {
      signal?.removeEventListener("abort", onAbort);
      if (--query.callers === 0) {
        this.#pending.delete(path);
        query.abort.abort();
      }
    }
  }

  #start(path: string, timeoutMs: number): SharedQuery {
    const abort = new AbortController();
    const query = {
      response: this.#query(path.slice(CONSUL_PREFIX.length), timeoutMs, abort.signal),
      abort,
      callers: 0,
    };
    this.#pending.set(path, query);
    return query;
  }

  async #query(wanted: string, timeoutMs: number, signal: AbortSignal): Promise<JsonResponse<unknown>> {
    const { connection, nodeName, clock } = this.#options;
    const ownNode = `/v1/catalog/node-services/${AGENT_NODE}?`;
    const named = wanted.startsWith(ownNode)
      ? wanted.replace(AGENT_NODE, encodeURIComponent(await nodeName()))
      : wanted;
    const request = { method: "GET", path: `${named}&stale=`, timeoutMs, signal, nullIfMissing: true } as const;
    const send = async (): Promise<JsonResponse<unknown>> => {
      const response = await connection.request(request);
      // With `stale` any server responds, even one that has not received the cluster's data yet.
      if (response.index > 0 && !response.knownLeader) throw connection.unavailable("it has no leader");
      return response;
    };
    const response = await send();
    const recoveringMs = connection.unavailableAtMs + RECOVERY_MS - clock.monotonicMs();
    if (recoveringMs <= 0 || wanted.startsWith("/v1/kv/")) return response;
    await pause(clock, recoveringMs, signal);
    return await send();
  }
}

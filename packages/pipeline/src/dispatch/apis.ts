import { type ApiRequest, type ApiResponse, type WireResponse, withChanges } from "../messages/api-message.js";
import type { Pipeline } from "./pipeline.js";
import type { RequestServer, Responder } from "../messages/request-server.js";

/**
 * The APIs of one server behind one entry point. Nomad's API has no prefix. Each other API has its own listener for
 * clients, and is reachable here under a prefix (`/consul/v1/kv/x`), so that all APIs use the same mechanisms for
 * forwarding to the leader and to other regions.
 */
export class Apis implements RequestServer {
  readonly #main: Pipeline;
  readonly #others: readonly (readonly [string, Pipeline])[];
  readonly #all: readonly (readonly [string, RequestServer])[];

  /**
   * Both maps are keyed by prefix (a slash and a name). `nodeEntries` are the entry points for node agents, which are
   * reachable only over HTTP.
   */
  constructor(
    main: Pipeline,
    others: Readonly<Record<string, Pipeline>>,
    nodeEntries: Readonly<Record<string, RequestServer>> = {},
  ) {
    this.#main = main;
    this.#others = Object.entries(others);
    this.#all = [...this.#others, ...Object.entries(nodeEntries)];
  }

  /** The number of blocking queries that are waiting, in all APIs. */
  get waiting(): number {
    return this.#others.reduce((sum, [, { waiting }]) => sum + waiting, this.#main.waiting);
  }

  find(path: string): Responder | undefined {
    const main = this.#main.find(path);
    if (main !== undefined) return main;
    for (const [prefix, server] of this.#all) {
      if (!path.startsWith(`${prefix}/`)) continue;
      const respond = server.find(path.slice(prefix.length));
      return respond && ((request) => respond(withoutPrefix(request, prefix)));
    }
    return undefined;
  }

  notFound(path: string): ApiResponse {
    return this.#main.notFound(path);
  }

  /** Serves a request from another server. Never throws or rejects. */
  handle(request: ApiRequest): WireResponse | Promise<WireResponse> {
    for (const [prefix, pipeline] of this.#others)
      if (request.path.startsWith(`${prefix}/`)) return pipeline.handle(withoutPrefix(request, prefix));
    return this.#main.handle(request);
  }
}

function withoutPrefix(request: ApiRequest, prefix: string): ApiRequest {
  return withChanges(request, { path: request.path.slice(prefix.length) });
}

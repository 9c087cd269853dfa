import { type ApiRequest, type ApiResponse, type WireResponse, withChanges } from "../messages/api-message.js";
import type { Pipeline } from "./pipeline.js";
import type { RequestServer, Responder } from "../messages/request-server.js";

/**
 * The APIs of one server. Nomad's is the one that servers, regions and tools reach without saying so; each other one has a listener of
 * its own, and is found here below its prefix (`/consul/v1/kv/x`), so that a request of any API goes to the leader and to other
 * regions over the same two roads.
 */
export class Apis implements RequestServer {
  readonly #main: Pipeline;
  readonly #others: readonly (readonly [string, Pipeline])[];
  readonly #all: readonly (readonly [string, RequestServer])[];

  /** `others` by their prefixes: a slash and a name. `doors` likewise: they are reached over HTTP only, by agents that are no servers. */
  constructor(
    main: Pipeline,
    others: Readonly<Record<string, Pipeline>>,
    doors: Readonly<Record<string, RequestServer>> = {},
  ) {
    this.#main = main;
    this.#others = Object.entries(others);
    this.#all = [...this.#others, ...Object.entries(doors)];
  }

  /** How many blocking queries are waiting, whichever API they are asked of. */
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

  /** Answers a request of another server; never throws and never rejects. */
  handle(request: ApiRequest): WireResponse | Promise<WireResponse> {
    for (const [prefix, pipeline] of this.#others)
      if (request.path.startsWith(`${prefix}/`)) return pipeline.handle(withoutPrefix(request, prefix));
    return this.#main.handle(request);
  }
}

function withoutPrefix(request: ApiRequest, prefix: string): ApiRequest {
  return withChanges(request, { path: request.path.slice(prefix.length) });
}

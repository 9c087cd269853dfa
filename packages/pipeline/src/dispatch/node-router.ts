import { type Match, Router } from "@steppe/api";

import { type ApiRequest, type ApiResponse, forForwarding } from "../messages/api-message.js";
import type { Dialect } from "../messages/dialect.js";
import type { Route } from "./local-dispatch.js";

export type NodeHandler = (request: ApiRequest, route: Route) => ApiResponse | Promise<ApiResponse>;

export interface NodeRouterOptions {
  readonly dialect: Dialect;
  /** The endpoints that the node agent handles itself, by name. */
  readonly handlers: Readonly<Partial<Record<string, NodeHandler>>>;
  /** Forwards a request to a server of the region. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
}

/**
 * Takes the place of a server's pipeline on a node agent, for Nomad's API and for Consul's. It looks a request up in
 * the API's endpoint table, runs the local handler if there is one, and otherwise forwards the request to a server.
 */
export class NodeRouter {
  readonly #options: NodeRouterOptions;
  readonly #router: Router;

  constructor(options: NodeRouterOptions) {
    this.#options = options;
    this.#router = new Router(options.dialect.endpoints);
  }

  match(path: string): Match | undefined {
    return this.#router.match(path);
  }

  notFound(path: string): ApiResponse {
    return this.#options.dialect.notFound(path);
  }

  /** Never rejects. An unknown path or method is forwarded too, because a newer server may know it. */
  async serve(request: ApiRequest, match: Match | undefined): Promise<ApiResponse> {
    const { dialect, handlers, forward } = this.#options;
    const target = match?.route.methods.get(request.method);
    try {
      if (match === undefined || target === undefined) return await forward(request);
      const handler = handlers[target.name];
      if (handler === undefined) return await forward(await forForwarding(request, target.endpoint));
      return await handler(request, { ...target, params: match.params });
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }
}

import {
  answerLocally,
  type ApiRequest,
  type ApiResponse,
  type Dialect,
  type LocalDispatch,
  type Match,
  parseRequest,
  Router,
} from "@steppe/pipeline";

import type { CachedServer } from "../cache.js";
import { errors } from "../errors.js";

export interface NodeRoadOptions {
  readonly dialect: Dialect;
  readonly region: string;
  /** What the agent answers by itself. */
  readonly local: LocalDispatch;
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
}

/** What a server would take for itself, though somebody meant this agent. */
const OF_A_SERVER: ReadonlySet<string> = new Set(["joinAgent", "monitorAgent"]);

/** What a node agent has in place of a server's pipeline: it answers what concerns itself, and hands all else to the servers. */
export class NodeRoad implements CachedServer {
  readonly #options: NodeRoadOptions;
  readonly #router: Router;

  constructor(options: NodeRoadOptions) {
    this.#options = options;
    this.#router = new Router(options.dialect.endpoints);
  }

  match(path: string): Match | undefined {
    return this.#router.match(path);
  }

  notFound(path: string): ApiResponse {
    return this.#options.dialect.notFound(path);
  }

  async serve(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const { dialect, region, local, forward } = this.#options;
    const { methods, wrongMethodStatus, allow } = match.route;
    const target = methods.get(request.method);
    if (target === undefined) return dialect.wrongMethod(wrongMethodStatus, allow, request.method, request.path);
    try {
      if (OF_A_SERVER.has(target.name)) throw errors.serversOnly({ path: request.path });
      if (!(target.name in local.handlers)) return await forward(request);
      return await answerLocally(local, parseRequest(request, { ...target, params: match.params }, dialect, region));
    } catch (error) {
      return dialect.error(error, request.path);
    }
  }
}

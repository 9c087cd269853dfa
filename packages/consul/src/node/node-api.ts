import {
  type ApiRequest,
  type ApiResponse,
  type AuditLog,
  makeRequest,
  type Match,
  type RequestServer,
  type Responder,
} from "@steppe/pipeline";
import type { Clock, Logger, Random } from "@steppe/shared";
import { type CatalogCheck, CheckStatus } from "@steppe/structs";

import { AgentTokens } from "../acl/agent-tokens.js";
import { nodeToken } from "../acl/node-tokens.js";
import { withQuery } from "../agent-door.js";
import { aliasResult, type ProbeResult } from "../agent/probes.js";
import { type AgentSettings, AgentSide, askServer } from "../agent-side.js";
import { AgentCache } from "../cache.js";
import { consulDialect } from "../dialect.js";
import { errors } from "../errors.js";
import { type AgentContext, ownAgentHandlers, selfConfig } from "../handlers/agent.js";
import { ownOperatorHandlers } from "../handlers/operator.js";
import { managedNode } from "../leader/node-presence.js";
import { jsonOf } from "../translated-addresses.js";
import { NodeAccess } from "./node-access.js";
import { NodeRoad } from "./node-road.js";

export interface NodeConsulApiOptions extends AgentSettings {
  readonly region: string;
  /** The address at which others reach this node. */
  readonly address: string;
  /** Which node it is, and how it proves that; only known once the node has registered for the first time. */
  readonly node: () => { readonly id: string; readonly secret: string };
  /** Hands a request to a server of the region; its path is this API's. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
  readonly context: Omit<AgentContext, "clock">;
  readonly audit?: AuditLog | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * The Consul-compatible API of an agent that is no server: services register with the agent beside them, which runs their checks and tells
 * the catalog, and it answers out of its cache. All else the servers answer.
 */
export class NodeConsulApi implements RequestServer {
  readonly #options: NodeConsulApiOptions;
  readonly #side: AgentSide;
  readonly #tokens: AgentTokens;
  readonly #road: NodeRoad;
  readonly #cache: AgentCache;

  constructor(options: NodeConsulApiOptions) {
    const { region, nodeName, clock, random, logger, forward, context, scriptChecks = false } = options;
    this.#options = options;
    this.#tokens = new AgentTokens(options.defaultToken);
    this.#side = new AgentSide({
      settings: options,
      region,
      clock,
      random,
      logger,
      node: () => managedNode(nodeName, options.node().id, options.address, region),
      aliasStatus: (alias) => this.#aliasStatus(alias),
      askCatalog: (method, path, body) => this.#askCatalog(method, path, body),
    });
    const { agent } = this.#side;
    const dialect = consulDialect(true);
    this.#road = new NodeRoad({
      dialect,
      region,
      forward,
      local: {
        access: new NodeAccess({ nodeName, clock, forward }),
        handlers: {
          ...ownAgentHandlers({ agent, nodeName, scriptChecks }),
          ...ownOperatorHandlers(this.#tokens),
          readAgentSelf: () => ({ data: this.#self() }),
        },
        context: { ...context, clock },
      },
    });
    // No state of its own: whether the servers have a leader, their answers tell.
    this.#cache = new AgentCache({ pipeline: this.#road, dialect, clock, random, contact: () => undefined });
  }

  async start(): Promise<void> {
    await this.#side.start(this.#options.audit?.wrap(this) ?? this, this);
  }

  async stop(): Promise<void> {
    this.#cache.stop();
    await this.#side.stop();
  }

  find(path: string): Responder | undefined {
    const match = this.#road.match(path);
    return match && ((request) => this.#cache.serve(this.#named(this.#tokens.completed(request), match), match));
  }

  notFound(path: string): ApiResponse {
    return this.#road.notFound(path);
  }

  /** The servers must know which agent was asked where that matters: for sessions, and for who is near. */
  #named(request: ApiRequest, match: Match): ApiRequest {
    const { region, nodeName } = this.#options;
    const name = match.route.methods.get(request.method)?.name;
    const isHere = (request.query.get("dc") || region) === region;
    const matters = name === "executeQuery" || (name === "createSession" && isHere);
    const near = request.query.get("near") === "_agent";
    if (!matters && !near) return request;
    return withQuery(request, { ...(matters ? { agent: nodeName } : {}), ...(near ? { near: nodeName } : {}) });
  }

  #ownToken(): string {
    const { id, secret } = this.#options.node();
    return nodeToken(id, secret);
  }

  async #askCatalog(method: "GET" | "PUT", url: string, body?: unknown): Promise<unknown> {
    const headers = { "x-consul-token": this.#ownToken() };
    const bytes = method === "GET" ? undefined : Buffer.from(JSON.stringify(body ?? null));
    const response = await this.#options.forward(makeRequest({ method, url, headers, body: bytes }));
    if (response.status < 300) return jsonOf(response);
    throw errors.catalogRefused({ path: url, status: response.status, answer: "" });
  }

  /** Asked twice a second: out of the cache, which a single waiting query keeps up to date. */
  async #aliasStatus({ node, service }: { readonly node: string; readonly service: string }): Promise<ProbeResult> {
    const url = `/v1/health/node/${encodeURIComponent(node || this.#options.nodeName)}?cached`;
    const { status, data } = await askServer(this, url, this.#ownToken());
    if (status === 200) return aliasResult(data as CatalogCheck[], service);
    return { status: CheckStatus.critical, output: `the catalog cannot be asked (status ${status})` };
  }

  #self(): unknown {
    const { region, nodeName, node, context } = this.#options;
    return {
      ...selfConfig({ region, nodeName, nodeID: node().id, server: false }),
      Coord: null,
      Member: null,
      Meta: this.#side.agent.node.Meta,
      Stats: { consul: { server: "false" }, steppe: { version: context.config.version } },
    };
  }
}

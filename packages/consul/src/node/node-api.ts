import { join } from "node:path";

import type { Match } from "@steppe/api";
import {
  serveLocally,
  type ApiRequest,
  type ApiResponse,
  type AuditLog,
  type LocalDispatch,
  makeRequest,
  type NodeHandler,
  NodeRouter,
  type ParsedRequest,
  parseRequest,
  type RequestServer,
  type Responder,
} from "@steppe/pipeline";
import type { Clock, Logger, Random } from "@steppe/shared";
import { type CatalogCheck, CheckStatus, nodeToken } from "@steppe/structs";

import { AgentTokens, tokenOf } from "../access/agent-tokens.js";
import type { ConsulIdentity } from "../access/identity.js";
import { withQuery } from "../agent-middleware.js";
import { type AgentSettings, AgentRuntime, getJsonFrom } from "../agent-runtime.js";
import { aliasResult, type ProbeResult } from "../agent/probes.js";
import { AgentCache } from "../cache.js";
import { consulDialect } from "../dialect.js";
import { errors } from "../errors.js";
import { type AgentContext, agentStatistics, localAgentHandlers, selfConfig } from "../handlers/cluster/agent.js";
import { localOperatorHandlers } from "../handlers/cluster/operator.js";
import { managedNode } from "../leader/services/node-presence.js";
import { jsonOf } from "../response-json.js";
import { NodeAccess } from "./node-access.js";
import { StoredTokens } from "./stored-tokens.js";

export interface NodeConsulApiOptions extends AgentSettings {
  readonly region: string;
  /** The address at which others reach this node. */
  readonly address: string;
  /** The node's ID and secret. They are available only after its first registration. */
  readonly node: () => { readonly id: string; readonly secret: string };
  /** Forwards a request with a Consul API path to a server of the region. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
  /** The time since a server has last accepted this node's heartbeat. */
  readonly silentMs?: () => number | undefined;
  /** The agent's own configuration enables ACLs. */
  readonly expectsAcls: boolean;
  readonly context: Omit<AgentContext, "clock" | "logger">;
  readonly audit?: AuditLog | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * The Consul-compatible API of a node agent. It accepts local registrations, runs their checks, syncs them to the
 * catalog, and serves `?cached` requests. Everything else is forwarded to the servers.
 */
export class NodeConsulApi implements RequestServer {
  readonly #options: NodeConsulApiOptions;
  readonly #runtime: AgentRuntime;
  readonly #tokens: AgentTokens;
  readonly #storedTokens: StoredTokens;
  readonly #router: NodeRouter;
  readonly #cache: AgentCache;

  constructor(options: NodeConsulApiOptions) {
    const { region, nodeName, clock, random, logger, forward, context, scriptChecks = false } = options;
    this.#options = options;
    this.#tokens = new AgentTokens(options.defaultToken);
    this.#storedTokens = new StoredTokens({ ...options, file: join(options.directory, "tokens.json"), send: forward });
    const tokens = this.#storedTokens.lookup;
    this.#runtime = new AgentRuntime({
      tokens,
      ownToken: () => this.#ownToken(),
      isCatalogRemote: true,
      settings: options,
      region,
      clock,
      random,
      logger,
      node: () => managedNode(nodeName, options.node().id, options.address, region),
      aliasStatus: (alias) => this.#aliasStatus(alias),
      callCatalog: (method, path, body) => this.#callCatalog(method, path, body),
    });
    const { agent } = this.#runtime;
    const dialect = consulDialect(true);
    const readServers = (url: string) => getJsonFrom(this, `${url}&cached`, this.#ownToken());
    const isUnconfirmed = ({ identity }: ParsedRequest): boolean => (identity as ConsulIdentity).isCached === true;
    const local: LocalDispatch = {
      access: new NodeAccess(nodeName, tokens),
      handlers: {
        ...localAgentHandlers({ agent, nodeName, scriptChecks, readServers, isUnconfirmed }),
        ...localOperatorHandlers(this.#tokens),
        readAgentSelf: () => ({ data: this.#self() }),
      },
      context: { ...context, clock, logger },
    };
    const handleLocally: NodeHandler = (request, route) =>
      serveLocally(local, parseRequest(request, route, dialect, region));
    const handlers = Object.fromEntries(Object.keys(local.handlers).map((name) => [name, handleLocally]));
    this.#router = new NodeRouter({
      dialect,
      forward,
      handlers: { ...handlers, joinAgent: refuse, monitorAgent: refuse },
    });
    this.#cache = new AgentCache({
      pipeline: this.#router,
      dialect,
      clock,
      random,
      // A node agent has no replicated state, so it learns about the leader only from the servers' responses.
      contact: () => undefined,
      silentMs: options.silentMs,
      permissionsOf: async (request) =>
        tokenOf(request) === this.#ownToken() ? "own" : await tokens.permissionsOf(request),
    });
  }

  async start(): Promise<void> {
    await this.#storedTokens.start();
    await this.#runtime.start(this.#options.audit?.wrap(this) ?? this, this);
  }

  /** Call this when the servers respond again. */
  resume(): void {
    this.#storedTokens.recheck();
    this.#runtime.syncCatalog();
  }

  async stop(): Promise<void> {
    this.#cache.stop();
    await this.#runtime.stop();
    await this.#storedTokens.stop();
  }

  find(path: string): Responder | undefined {
    const match = this.#router.match(path);
    if (match === undefined) return undefined;
    return (request) => {
      const withToken = this.#tokens.withDefaultToken(withCaching(request, match));
      return this.#cache.serve(this.#withAgentName(withToken, match), match);
    };
  }

  notFound(path: string): ApiResponse {
    return this.#router.notFound(path);
  }

  /** Adds this agent's name where the servers need it: for sessions, events, prepared queries and `near=_agent`. */
  #withAgentName(request: ApiRequest, match: Match): ApiRequest {
    const { nodeName } = this.#options;
    const name = match.route.methods.get(request.method)?.name;
    const needsAgent = name === "executeQuery" || name === "listEvents" || name === "createSession";
    const near = request.query.get("near") === "_agent";
    if (!needsAgent && !near) return request;
    return withQuery(request, { ...(needsAgent ? { agent: nodeName } : {}), ...(near ? { near: nodeName } : {}) });
  }

  #ownToken(): string {
    const { id, secret } = this.#options.node();
    return nodeToken(id, secret);
  }

  async #callCatalog(method: "GET" | "PUT", url: string, body?: unknown): Promise<unknown> {
    const headers = { "x-consul-token": this.#ownToken() };
    const bytes = method === "GET" ? undefined : Buffer.from(JSON.stringify(body ?? null));
    const response = await this.#options.forward(makeRequest({ method, url, headers, body: bytes }));
    if (response.status < 300) return jsonOf(response);
    throw errors.catalogRefused({ path: url, status: response.status, answer: "" });
  }

  /** This is polled twice a second, so it reads from the cache, which one blocking query keeps current. */
  async #aliasStatus({ node, service }: { readonly node: string; readonly service: string }): Promise<ProbeResult> {
    const url = `/v1/health/node/${encodeURIComponent(node || this.#options.nodeName)}?cached`;
    const { status, data } = await getJsonFrom(this, url, this.#ownToken());
    if (status === 200) return aliasResult(data as CatalogCheck[], service);
    return { status: CheckStatus.critical, output: `the catalog query failed (status ${status})` };
  }

  #self(): unknown {
    const { region, nodeName, node, context } = this.#options;
    return {
      ...selfConfig({ region, nodeName, nodeID: node().id, server: false }),
      Coord: null,
      Member: null,
      Meta: this.#runtime.agent.node.Meta,
      Stats: { ...agentStatistics(this.#runtime.agent, context.config.version), consul: { server: "false" } },
    };
  }
}

/** Proxies need their certificates also while the servers are unreachable, so these always come from the cache. */
function withCaching(request: ApiRequest, match: Match): ApiRequest {
  const name = match.route.methods.get(request.method)?.name;
  const isCached = (name === "listAgentMeshRoots" || name === "readMeshLeaf") && !request.query.has("consistent");
  return isCached ? withQuery(request, { cached: "" }) : request;
}

/** If this request were forwarded, the server would apply it to itself, although the caller meant this agent. */
function refuse({ path }: ApiRequest): never {
  throw errors.serversOnly({ path });
}

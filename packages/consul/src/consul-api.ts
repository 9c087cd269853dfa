import type { LeaderLoop } from "@steppe/leader";
import { datacenterNames } from "@steppe/peers";
import { type ApiRequest, type ApiResponse, bodyText, makeRequest, Pipeline, staleMeta } from "@steppe/pipeline";
import type { SideApiOptions } from "@steppe/server-context";
import type { CatalogNode } from "@steppe/structs";

import { ServerTokens, withoutDnsProof } from "./access/agent-tokens.js";
import { ConsulAccess } from "./access/consul-access.js";
import { TokenLookup } from "./access/token-lookup.js";
import { TokenRegion } from "./access/token-region.js";
import { AgentMiddleware } from "./agent-middleware.js";
import { type AgentSettings, AgentRuntime, getJsonFrom } from "./agent-runtime.js";
import type { LocalAgent } from "./agent/local-agent.js";
import { aliasResult, type ProbeResult } from "./agent/probes.js";
import { AgentCache } from "./cache.js";
import { consulDialect } from "./dialect.js";
import { consulEndpointEntries } from "./endpoints/index.js";
import { errors } from "./errors.js";
import { consulHandlers } from "./handlers/index.js";
import { otherRegions } from "./handlers/members.js";
import { queryToken } from "./handlers/services/prepared-queries.js";
import { serversToken } from "./leader/access/servers-token.js";
import { SessionTimers } from "./leader/keys/session-timers.js";
import { meshAuthority, virtualAddresses } from "./leader/mesh.js";
import { catalogLoops } from "./leader/services/catalog-loops.js";
import { managedNode } from "./leader/services/node-presence.js";
import { Leaves } from "./mesh/leaves.js";
import { jsonOf } from "./response-json.js";

export interface ConsulApiOptions extends SideApiOptions, AgentSettings {
  /** The address at which others reach this node. */
  readonly address: string;
  /** Whether to return WAN addresses for nodes and services of other regions. Default: false. */
  readonly translateWanAddresses?: boolean;
}

/**
 * The Consul-compatible API of one server: its endpoints on the shared pipeline, its local registrations, and the loops
 * that run while it is the leader.
 */
export class ConsulApi {
  readonly pipeline: Pipeline;
  readonly agent: LocalAgent;
  /** The entry point for requests from clients and for those that node agents forward. */
  readonly middleware: AgentMiddleware;
  /** For the server to run while it is the leader. */
  readonly loops: readonly LeaderLoop[];
  readonly #options: ConsulApiOptions;
  readonly #access: ConsulAccess;
  readonly #sessionTimers: SessionTimers;
  readonly #leaves: Leaves;
  readonly #tokens: ServerTokens;
  readonly #runtime: AgentRuntime;
  readonly #cache: AgentCache;
  /** It stays true, because a restore can empty the catalog. */
  #hasBeenUsed = false;

  constructor(options: ConsulApiOptions) {
    const { context } = options;
    const { clock, logger, random } = context;
    this.#options = options;
    this.#sessionTimers = new SessionTimers(context);
    const loops = [this.#sessionTimers, ...catalogLoops(context), meshAuthority(context), virtualAddresses(context)];
    this.loops = [
      serversToken(context),
      ...loops.map((loop) => Object.assign(loop, { isNeeded: () => this.#isUsed() })),
    ];
    this.#tokens = new ServerTokens(context.state, options.defaultToken);
    this.#leaves = new Leaves(context, () => this.#createAuthority());
    const tokens = new TokenLookup((request) => this.#serve(request), clock);
    this.#runtime = new AgentRuntime({
      tokens,
      ownToken: () => this.#tokens.serversToken(),
      settings: options,
      region: context.config.region,
      node: () => this.#node(),
      clock,
      random,
      logger,
      aliasStatus: (alias) => this.#aliasStatus(alias),
      callCatalog: (method, path, body) => this.#callCatalog(method, path, body),
    });
    this.agent = this.#runtime.agent;
    context.state.onRestore(() => this.#runtime.syncCatalog());
    const dialect = dialectOf(context);
    this.#access = new ConsulAccess({
      access: options.access,
      state: context.state,
      region: context.config.region,
      nodeName: options.nodeName,
      tokens: this.#tokens,
    });
    this.pipeline = new Pipeline({
      context,
      dialect,
      access: this.#access,
      handlers: this.#handlers(),
      callLeader: options.callLeader,
      forwardToRegion: (request, region) => options.forwardToRegion(withoutDnsProof(request), region),
      ...(options.leaderWaitMs === undefined ? {} : { leaderWaitMs: options.leaderWaitMs }),
    });
    this.#cache = new AgentCache({
      permissionsOf: context.acl.enabled ? tokens.permissionsOf : undefined,
      pipeline: this.pipeline,
      dialect,
      clock,
      random,
      contact: (region) => (!region || region === context.config.region ? staleMeta(context.raft) : undefined),
      silentMs: (region) => this.#silentMs(region),
    });
    this.middleware = new AgentMiddleware({
      server: this.#cache,
      nodeName: options.nodeName,
      region: context.config.region,
      translateWanAddresses: options.translateWanAddresses ?? false,
      regionOf: dialect.regionOf,
      otherRegions: () => otherRegions(context),
      tokenRegion: new TokenRegion(context),
      tokens: this.#tokens,
      queryToken: (idOrName) => queryToken(context.state, idOrName),
      ensureAuthority: () =>
        this.#leaves.authority().then(
          () => undefined,
          (error: unknown) => dialect.error(error, ""),
        ),
    });
  }

  #serve(request: ApiRequest): ApiResponse | Promise<ApiResponse> {
    return this.pipeline.find(request.path)?.(request) ?? this.pipeline.notFound(request.path);
  }

  /** The time since gossip has last reached a server of the region. */
  #silentMs(region: string | undefined): number | undefined {
    const { members, clock } = this.#options.context;
    const seen = members.members().flatMap((member) => (member.region === region ? [member.lastSeenMs] : []));
    return seen.length === 0 ? undefined : clock.monotonicMs() - seen.reduce((latest, ms) => Math.max(latest, ms));
  }

  #handlers(): ReturnType<typeof consulHandlers> {
    const options = this.#options;
    return consulHandlers({
      nodeName: options.nodeName,
      sessionTimers: this.#sessionTimers,
      agent: this.agent,
      tokens: this.#tokens,
      identityOf: (secret) => this.#access.identityOf(secret),
      authenticate: (request) => this.#access.authenticate(request),
      readServers: (url) => getJsonFrom(this.middleware, `${url}&stale`, this.#tokens.serversToken()),
      // A server without a leader may have missed the deletion of a token.
      isUnconfirmed: () => options.context.acl.enabled && options.context.raft.leader() === undefined,
      leaves: this.#leaves,
      translateWanAddresses: options.translateWanAddresses ?? false,
      scriptChecks: options.scriptChecks ?? false,
      endpoints: consulEndpointEntries,
    });
  }

  async start(): Promise<void> {
    const { audit } = this.#options;
    await this.#runtime.start(audit?.wrap(this.middleware, this.#access) ?? this.middleware, this.middleware);
  }

  async stop(): Promise<void> {
    this.#leaves.stop();
    this.#cache.stop();
    await this.#runtime.stop();
  }

  /** If this server does not listen on the API's port, a catalog node or an authority shows that another agent does. */
  #isUsed(): boolean {
    const { state } = this.#options.context;
    this.#hasBeenUsed ||= this.#runtime.isListening || state.count("catalogNodes") + state.count("meshAuthority") > 0;
    return this.#hasBeenUsed;
  }

  /** Sends a request to the catalog with the servers' own token. */
  async #callCatalog(method: "GET" | "PUT", url: string, body?: unknown): Promise<unknown> {
    const headers = { "x-consul-token": this.#tokens.serversToken() };
    const request = makeRequest({ method, url, headers, body: Buffer.from(JSON.stringify(body ?? null)) });
    const response = await this.pipeline.handle(request);
    const { status, body: given } = response;
    if (status < 300) return jsonOf(response);
    const answer = typeof given === "string" || Buffer.isBuffer(given) ? given.toString().slice(0, 200) : "";
    throw errors.catalogRefused({ path: url, status, answer });
  }

  async #createAuthority(): Promise<void> {
    // The endpoint ignores tokens, so the server identifies itself as it would by its certificate.
    const certifiedNames = [`server.${this.#options.context.config.region}.nomad`];
    const response = await this.pipeline.handle(
      makeRequest({ method: "PUT", url: "/v1/connect/ca/create", certifiedNames }),
    );
    const reason = await bodyText(response, 4096);
    if (response.status !== 200) throw errors.authorityUnavailable({ reason });
  }

  #node(): CatalogNode {
    const { context, nodeName, address } = this.#options;
    return managedNode(nodeName, context.config.id, address, context.config.region);
  }

  #aliasStatus({ node, service }: { readonly node: string; readonly service: string }): ProbeResult {
    const { state } = this.#options.context;
    return aliasResult(state.byIndex("catalogChecks", "byNode", node || this.#options.nodeName), service);
  }
}

/** A region also answers to its datacenter's name. */
function dialectOf(context: ConsulApiOptions["context"]) {
  const regionOf = (name: string): string => datacenterNames(context).get(name) ?? name;
  return { ...consulDialect(context.acl.enabled), regionOf };
}

import {
  type ApiRequest,
  type ApiResponse,
  type Match,
  Query,
  type RequestServer,
  type Responder,
  wantsPretty,
  withChanges,
} from "@steppe/pipeline";

import { type AgentTokens, tokenOf } from "./acl/agent-tokens.js";
import type { HomeRegion } from "./acl/home-region.js";
import { askServer } from "./agent-side.js";
import type { AgentCache } from "./cache.js";
import { type ExecutedQuery, holdsInstance, type InstanceView } from "./handlers/prepared-queries.js";
import { jsonOf, translated, TRANSLATED_ENDPOINTS, TRANSLATED_HEADER, withJson } from "./translated-addresses.js";

export interface AgentDoorOptions {
  /** The agent's cache, and the pipeline behind it. */
  readonly server: AgentCache;
  /** The agent's node: what `_agent` stands for. */
  readonly nodeName: string;
  /** The agent's own region. */
  readonly region: string;
  /** Whether addresses of other regions are translated. */
  readonly translates: boolean;
  /** The other regions, in the order in which they are asked. */
  readonly otherRegions: () => readonly string[];
  /** The token that a prepared query runs with; "" for that of whoever asks. */
  readonly queryToken: (idOrName: string) => string;
  /** Where tokens are made. */
  readonly home: HomeRegion;
  /** The tokens of this agent: its default one goes with the requests that show none, wherever they are answered. */
  readonly tokens: AgentTokens;
}

/** Failover asks so many regions at most. */
const REGIONS_MAX = 10;

/**
 * The first that a client's request meets: what depends on which agent it asked is done here, for a server that the request is handed to
 * knows nothing of it. Sessions and `near=_agent` get the agent's name; a prepared query without healthy instances here goes on to other regions.
 */
export class AgentDoor implements RequestServer {
  readonly #options: AgentDoorOptions;

  constructor(options: AgentDoorOptions) {
    this.#options = options;
  }

  find(path: string): Responder | undefined {
    const match = this.#options.server.match(path);
    return match && ((request) => this.#respond(request, match));
  }

  notFound(path: string): ApiResponse {
    return this.#options.server.notFound(path);
  }

  #respond(source: ApiRequest, match: Match): ApiResponse | Promise<ApiResponse> {
    const request = this.#options.tokens.completed(source);
    const name = match.route.methods.get(request.method)?.name ?? "";
    return this.#options.translates ? this.#serveTranslated(request, match, name) : this.#serve(request, match, name);
  }

  async #serveTranslated(source: ApiRequest, match: Match, name: string): Promise<ApiResponse> {
    const region = source.query.get("dc") ?? "";
    const foreign = region !== "" && region !== this.#options.region && TRANSLATED_ENDPOINTS.has(name);
    const request = foreign ? withoutCompression(source) : source;
    const response = await this.#serve(request, match, name);
    const marked = { ...response, headers: { ...response.headers, ...TRANSLATED_HEADER } };
    if (!foreign || response.status !== 200) return marked;
    return withJson(marked, translated(await jsonOf(marked)), wantsPretty(request));
  }

  #serve(request: ApiRequest, match: Match, name: string): ApiResponse | Promise<ApiResponse> {
    const { server, region, home } = this.#options;
    const nodeName = this.#agentOf(request);
    if (name === "executeQuery") return this.#execute(request, match);
    if (home.matters(name, request)) return this.#serveAtHome(request, match, name);
    // A session lives on the node of the agent that was asked, not on that of the leader, with which its locks would be lost.
    const isHere = (request.query.get("dc") || region) === region;
    if (name === "createSession" && isHere) return server.serve(withQuery(request, { agent: nodeName }), match);
    if (request.query.get("near") !== "_agent") return server.serve(request, match);
    return server.serve(withQuery(request, { near: nodeName }), match);
  }

  /** Which agent was asked: where a node agent hands over what it was asked, it says so. */
  #agentOf({ query }: ApiRequest): string {
    return query.get("agent") || this.#options.nodeName;
  }

  async #serveAtHome(source: ApiRequest, match: Match, name: string): Promise<ApiResponse> {
    const { server, home } = this.#options;
    const { request, region } = await home.of(name, match.params, source);
    return server.serve(region === undefined ? request : withQuery(request, { dc: region }), match);
  }

  async #execute(request: ApiRequest, match: Match): Promise<ApiResponse> {
    const { server } = this.#options;
    const nodeName = this.#agentOf(request);
    const near = request.query.get("near") === "_agent" ? { near: nodeName } : {};
    const plain = withQuery(withoutCompression(request), { ...near, agent: nodeName });
    const response = await server.serve(plain, match);
    const executed = response.status === 200 ? ((await jsonOf(response)) as ExecutedQuery | undefined) : undefined;
    if (executed === undefined) return response;
    const { Wanted: _, ...answer } = await this.#failOver(request, executed, match.params["id"] ?? "");
    return withJson(response, answer, wantsPretty(request));
  }

  /** The same from the first of the other regions that has healthy instances; as it is where none has. */
  async #failOver(request: ApiRequest, executed: ExecutedQuery, id: string): Promise<ExecutedQuery> {
    const { Wanted } = executed;
    if (executed.Nodes.length > 0) return executed;
    const { NearestN, Datacenters } = Wanted.Failover;
    const others = this.#options.otherRegions().filter((name) => name !== executed.Datacenter);
    const nearest = others.filter((name) => !Datacenters.includes(name)).slice(0, NearestN);
    const regions = [...nearest, ...Datacenters].slice(0, REGIONS_MAX);
    const token = this.#options.queryToken(id) || tokenOf(request);
    const limit = Number(request.query.get("limit") ?? 0);
    let Failovers = 0;
    for (const region of regions) {
      Failovers++;
      const url = `/v1/health/service/${encodeURIComponent(executed.Service)}?stale=&dc=${encodeURIComponent(region)}`;
      const { status, data } = await askServer(this, url, token);
      const found = (status === 200 ? (data as InstanceView[]) : []).filter((one) => holdsInstance(one, Wanted));
      const Nodes = limit > 0 ? found.slice(0, limit) : found;
      if (Nodes.length > 0) return { ...executed, Nodes, Datacenter: region, Failovers };
    }
    return { ...executed, Failovers };
  }
}

/** The request with other values of some parameters. */
export function withQuery(request: ApiRequest, values: Readonly<Record<string, string>>): ApiRequest {
  const kept = request.query.text.split("&").filter((pair) => !((pair.split("=")[0] ?? "") in values));
  const added = Object.entries(values).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return withChanges(request, { query: new Query([...kept, ...added].filter((pair) => pair !== "").join("&")) });
}

function withoutCompression(request: ApiRequest): ApiRequest {
  return withChanges(request, { headers: { "accept-encoding": undefined } });
}

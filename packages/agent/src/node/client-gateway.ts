import type { Server } from "node:http";

import { endpoints, NODE_PROOF_HEADER, nodeProof } from "@steppe/api";
import type { Client } from "@steppe/client";
import type { NodeConsulApi } from "@steppe/consul";
import { agentHost, agentLog, agentLogExport, checkHostReader, MetricsRegistry, wantedServers } from "@steppe/nomad";
import {
  type ApiRequest,
  type ApiResponse,
  bodyResponse,
  closeServer,
  createGuestMiddleware,
  createHttpServer,
  errorResponse,
  JSON_TYPE,
  listen,
  type Middleware,
  nomadDialect,
  parseJsonBody,
  Query,
  RegionForwarder,
  type RequestServer,
  resolveTarget,
  type Responder,
  ofNoJob,
  shownMetrics,
  type StreamResult,
  withChanges,
  withoutParameters,
} from "@steppe/pipeline";

import type { AgentParts } from "../parts.js";
import { ClusterAccess } from "./cluster-access.js";
import { AGENT_SERVERS, askClient, concernsNode, handedOver, RENEWAL } from "./client-door.js";
import { clientHealth, clientStatistics, showClientGauges } from "./client-report.js";
import { startNodeConsulApi } from "../apis/consul.js";
import { describeConfiguration } from "../apis/description.js";
import { exportLog } from "../logging/log-export.js";
import { followLog } from "../logging/log-stream.js";
import { isWebInterface, webInterface } from "../apis/web-interface.js";

/**
 * The HTTP API of an agent that is a client only: it answers for itself what concerns itself, and passes everything else on to a
 * server of its region, so that people can point their tools at whichever agent is near.
 */
export class ClientGateway implements RequestServer {
  readonly #parts: AgentParts;
  readonly #client: Client;
  readonly #forwarder: RegionForwarder;
  readonly metrics: MetricsRegistry;
  readonly #access: ClusterAccess;
  /** Hands a request to a server of the region. */
  readonly forward = (request: ApiRequest): Promise<ApiResponse> =>
    this.#forwarder.forward(this.#withProof(request), this.#parts.configuration.region);
  /** What concerns this very agent, for those who may read such things. */
  readonly #local: Readonly<Record<string, () => ApiResponse>>;
  readonly #server: Server;
  readonly middleware: Middleware;
  #consul: NodeConsulApi | undefined;
  #proof: string | undefined;

  private constructor(parts: AgentParts, client: Client) {
    const { configuration, clock, random, tls } = parts;
    this.#parts = parts;
    this.#client = client;
    this.metrics = new MetricsRegistry(clock);
    showClientGauges(this.metrics, () => this.#client, parts.configuration.settings.telemetry);
    this.#forwarder = new RegionForwarder({
      region: configuration.region,
      regionServers: () => this.#servers().map((address) => ({ address })),
      random,
      tls,
      marks: false,
    });
    this.#access = new ClusterAccess(parts, this.forward);
    this.#local = {
      "/v1/agent/self": () =>
        this.#json({
          config: describeConfiguration(configuration),
          member: {},
          stats: { client: clientStatistics(client) },
        }),
      [AGENT_SERVERS]: () => this.#json(this.#servers()),
    };
    const api = { ...parts.listener, pipeline: parts.audit?.wrap(this) ?? this, logger: parts.logger };
    this.#server = createHttpServer({ ...api, mounts: webInterface() });
    this.middleware = createGuestMiddleware(api);
  }

  static async start(parts: AgentParts, client: Client): Promise<ClientGateway> {
    const gateway = new ClientGateway(parts, client);
    const { host, port } = parts.configuration.bind.http;
    await listen(gateway.#server, host, port);
    void client.ready.then(() => gateway.#access.warn()).catch(() => undefined);
    return gateway;
  }

  /** Services register with it for this node, which must have its identity first. */
  async startConsulApi(): Promise<void> {
    this.#consul = await startNodeConsulApi(this.#parts, this.#client, this);
  }

  async stop(): Promise<void> {
    await this.#consul?.stop();
    await closeServer(this.#server);
    this.#forwarder.close();
    this.metrics.stop();
  }

  find(path: string): Responder | undefined {
    return isWebInterface(path) ? undefined : (request) => this.#respond(request);
  }

  notFound(path: string): ApiResponse {
    return nomadDialect.notFound(path);
  }

  #respond(request: ApiRequest): ApiResponse | Promise<ApiResponse> {
    if (request.path !== "/v1/agent/health") return this.#answer(request).catch(errorResponse);
    const client = clientHealth(this.#client);
    return { ...this.#json({ client }), status: client.ok ? 200 : 500 };
  }

  async #answer(source: ApiRequest): Promise<ApiResponse> {
    const request = await withNodeOfBody(source);
    const local = request.method === "GET" ? this.#local[request.path] : undefined;
    if (local !== undefined) return (await this.#access.refusal(request)) ?? local();
    if (request.path === "/v1/metrics") return await this.#showMetrics(request);
    if (await this.#isOwn(request)) return await this.#own(request);
    return await this.forward(this.#named(request));
  }

  /** Where access is controlled, only servers know who may do what: a request comes back from one of them with its consent. */
  async #isOwn(request: ApiRequest): Promise<boolean> {
    if (handedOver(this.#client, request)) return true;
    return concernsNode(this.#client, request) && !(await this.#access.isControlled());
  }

  /** A request that names no node is about this one. The server that authorizes it would take it for its own node. */
  #named(request: ApiRequest): ApiRequest {
    if (request.query.get("node_id") || !this.#client.started) return request;
    const aboutNode = request.path === RENEWAL || concernsNode(this.#client, request);
    return aboutNode ? withNode(request, this.#client.nodeId) : request;
  }

  #withProof(request: ApiRequest): ApiRequest {
    if (!this.#client.started) return request;
    this.#proof ??= nodeProof(this.#client.nodeId, this.#client.secretId);
    return withChanges(request, { headers: { [NODE_PROOF_HEADER]: this.#proof } });
  }

  #servers(): string[] {
    // It listens before the client has started.
    const knownServers = this.#client.started ? this.#client.stats().knownServers : [];
    return knownServers.length > 0 ? knownServers : [...(this.#parts.configuration.client?.servers ?? [])];
  }

  async #showMetrics(request: ApiRequest): Promise<ApiResponse> {
    const refused = await this.#access.refusal(request).catch(() => true);
    const { bytes, contentType } = await shownMetrics(this.metrics, request, refused ? ofNoJob : undefined);
    return bodyResponse(200, bytes, contentType);
  }

  /** What a server lets somebody ask, or what anybody may where access is not controlled. */
  async #own(request: ApiRequest): Promise<ApiResponse> {
    const { configuration } = this.#parts;
    if (request.path === "/v1/agent/host") {
      checkHostReader(configuration.enableDebug || (await this.#access.isControlled()));
      return this.#json(await agentHost(this.#client.nodeId));
    }
    if (request.path === AGENT_SERVERS && request.method !== "DELETE") {
      this.#parts.chosenServers.current = wantedServers(request.query);
      return bodyResponse(200, Buffer.alloc(0), JSON_TYPE);
    }
    const log = await this.#ownLog(request);
    if (log === undefined) return askClient(this.#client, request);
    return { status: 200, headers: { ...log.headers, "Content-Type": log.contentType }, body: log.stream };
  }

  /** The log of this agent, as it comes or as it was; undefined where something else is asked for. */
  async #ownLog({ path, query }: ApiRequest): Promise<StreamResult | undefined> {
    const { configuration, logger } = this.#parts;
    if (path === "/v1/agent/monitor") return agentLog(query, (options) => followLog(logger, options));
    if (path !== "/v1/agent/monitor/export") return undefined;
    return await agentLogExport(query, (wanted) => exportLog(configuration.logFile, wanted));
  }

  #json(value: unknown): ApiResponse {
    return bodyResponse(200, Buffer.from(JSON.stringify(value)), JSON_TYPE);
  }
}

/** A change of metadata can name its node in the body. This copies the node to the query, which the gateway routes by. */
async function withNodeOfBody(request: ApiRequest): Promise<ApiRequest> {
  const { method, path, target } = endpoints.setNodeMetadata;
  if (request.method !== method || request.path !== path) return request;
  const bytes = await request.readBody();
  const body = bytes?.length ? parseJsonBody(bytes) : undefined;
  const { id } = resolveTarget(target, { query: request.query, params: {}, body });
  const read = withChanges(request, { body: bytes });
  return id === undefined ? read : withNode(read, id);
}

function withNode(request: ApiRequest, nodeID: string): ApiRequest {
  const others = withoutParameters(request.query.text, ["node_id"]);
  const text = `node_id=${encodeURIComponent(nodeID)}${others === "" ? "" : "&"}${others}`;
  return withChanges(request, { query: new Query(text) });
}

import type { Server } from "node:http";

import { endpoints, NODE_PROOF_HEADER, nodeProof } from "@steppe/api";
import { type Client, matchNodePath } from "@steppe/client";
import type { NodeConsulApi } from "@steppe/consul";
import { MetricsRegistry } from "@steppe/nomad";
import {
  type ApiRequest,
  type ApiResponse,
  closeServer,
  createEmbeddedMiddleware,
  createHttpServer,
  FORWARDED_FOR_HEADER,
  listen,
  type Middleware,
  NodeRouter,
  nomadDialect,
  RegionForwarder,
  type RequestServer,
  type Responder,
  withChanges,
} from "@steppe/pipeline";

import { inBackground } from "@steppe/shared";

import type { AgentParts } from "../parts.js";
import { startNodeConsulApi } from "../apis/consul.js";
import { isWebInterface, webInterface } from "../apis/web-interface.js";
import { registerCertificateGauge } from "../apis/certificate-metric.js";
import { registerClientGauges } from "./client-report.js";
import { ClusterAccess } from "./cluster-access.js";
import { hasNodeSecret, refuseIfForOtherNode, serveOnNode } from "./local-node.js";
import { healthResponse, nodeHandlers } from "./node-handlers.js";

/**
 * The HTTP API of an agent that is only a node. It handles the requests about itself and forwards all others to a
 * server of its region, so that people can point their tools at any agent.
 */
export class ClientGateway implements RequestServer {
  readonly #parts: AgentParts;
  readonly #client: Client;
  readonly #forwarder: RegionForwarder;
  readonly metrics: MetricsRegistry;
  readonly #access: ClusterAccess;
  /** Forwards a request to a server of the region. */
  readonly forward = (request: ApiRequest): Promise<ApiResponse> =>
    this.#forwarder.forward(this.#withProof(request), this.#parts.configuration.region);
  readonly #router: NodeRouter;
  readonly #server: Server;
  readonly middleware: Middleware;
  #consul: NodeConsulApi | undefined;
  #proof: string | undefined;

  private constructor(parts: AgentParts, client: Client) {
    const { configuration, clock, tls } = parts;
    this.#parts = parts;
    this.#client = client;
    this.metrics = new MetricsRegistry(clock);
    registerClientGauges(this.metrics, () => this.#client, parts.configuration.settings.telemetry, clock);
    registerCertificateGauge(this.metrics, parts);
    this.#forwarder = new RegionForwarder({
      region: configuration.region,
      // The node's own order, so that forwarded requests leave a silent server together with the heartbeats.
      regionServers: () => (client.started ? client.servers() : this.#servers().map((address) => ({ address }))),
      tls,
      addsRegionHeader: false,
    });
    this.#access = new ClusterAccess(parts, this.forward);
    const { forward, metrics } = this;
    const servers = (): string[] => this.#servers();
    const handlers = nodeHandlers({ parts, client, access: this.#access, metrics, forward, servers });
    this.#router = new NodeRouter({ dialect: nomadDialect, handlers, forward });
    const api = { ...parts.listener, pipeline: parts.audit?.wrap(this) ?? this, logger: parts.logger };
    this.#server = createHttpServer({
      ...api,
      mounts: webInterface(),
      refuse: (message) => refuseIfForOtherNode(message, client),
    });
    this.middleware = createEmbeddedMiddleware(api);
  }

  static async start(parts: AgentParts, client: Client): Promise<ClientGateway> {
    const gateway = new ClientGateway(parts, client);
    const { host, port } = parts.configuration.bind.http;
    await listen(gateway.#server, host, port);
    inBackground(client.ready.then(() => gateway.#access.warnIfOpen()).catch(() => undefined));
    return gateway;
  }

  /** Call this once the node has its ID: the API registers services under it. */
  async startConsulApi(): Promise<void> {
    this.#consul = await startNodeConsulApi(this.#parts, this.#client, this);
  }

  /** Call this when the servers respond again. They may have lost what this node has registered. */
  resume(): void {
    this.#consul?.resume();
  }

  async stop(): Promise<void> {
    await this.#consul?.stop();
    await closeServer(this.#server);
    this.#forwarder.close();
    this.metrics.stop();
  }

  find(path: string): Responder | undefined {
    if (isWebInterface(path)) return undefined;
    // Load balancers check health with HEAD or OPTIONS too.
    if (path === endpoints.getAgentHealth.path) return () => healthResponse(this.#client);
    const match = this.#router.match(path);
    const isInternal = match === undefined && matchNodePath(path) !== undefined;
    return (request) =>
      isInternal && hasNodeSecret(this.#client, request)
        ? serveOnNode(this.#client, request)
        : this.#router.serve(request, match);
  }

  notFound(path: string): ApiResponse {
    return this.#router.notFound(path);
  }

  #withProof(request: ApiRequest): ApiRequest {
    if (!this.#client.started) return request;
    this.#proof ??= nodeProof(this.#client.nodeId, this.#client.secretId);
    const headers = { [NODE_PROOF_HEADER]: this.#proof, [FORWARDED_FOR_HEADER]: request.remoteAddress || undefined };
    return withChanges(request, { headers });
  }

  #servers(): string[] {
    // The gateway listens before the client has started.
    const knownServers = this.#client.started ? this.#client.stats().knownServers : [];
    return knownServers.length > 0 ? knownServers : [...(this.#parts.configuration.client?.servers ?? [])];
  }
}

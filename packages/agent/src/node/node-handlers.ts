import { type EndpointName, endpoints } from "@steppe/api";
import { ALLOCATION_ENDPOINTS, type Client, NODE_ENDPOINTS } from "@steppe/client";
import { agentHost, agentLog, agentLogExport, checkHostReader, parseServerAddresses } from "@steppe/nomad";
import {
  type ApiRequest,
  type ApiResponse,
  bodyResponse,
  httpErrors,
  JSON_TYPE,
  type Metrics,
  type NodeHandler,
  isPublicSeries,
  parseJsonBody,
  Query,
  resolveTarget,
  renderMetrics,
  type StreamResult,
  withChanges,
  withoutParameters,
} from "@steppe/pipeline";

import { describeConfiguration } from "../apis/description.js";
import { exportLog } from "../logging/log-export.js";
import { followLog } from "../logging/log-stream.js";
import type { AgentParts } from "../parts.js";
import { clientHealth, clientStatistics } from "./client-report.js";
import type { ClusterAccess } from "./cluster-access.js";
import { hasNodeSecret, serveOnNode, withoutRegion } from "./local-node.js";

interface NodeContext {
  readonly parts: AgentParts;
  readonly client: Client;
  readonly access: ClusterAccess;
  readonly metrics: Metrics;
  /** Forwards a request to a server of the region. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
  /** The addresses of the servers that the node knows. */
  readonly servers: () => string[];
}

/** The endpoints of Nomad's API that a node agent handles itself. */
export function nodeHandlers(context: NodeContext): Partial<Record<EndpointName, NodeHandler>> {
  const { parts, client, access, metrics, forward, servers } = context;
  const { configuration, logger } = parts;
  const onNode = authorizedByServer(context, (request) => serveOnNode(client, request));
  // With `server_id` the caller means a server.
  const onAgent = (handler: NodeHandler): NodeHandler => {
    const local = authorizedByServer(context, handler);
    return (request, route) =>
      request.query.get("server_id") === undefined ? local(request, route) : forward(request);
  };
  return {
    ...Object.fromEntries([...ALLOCATION_ENDPOINTS, ...NODE_ENDPOINTS].map((name) => [name, onNode])),
    setNodeMetadata: async (request, route) => onNode(await withNodeFromBody(request), route),
    // The body can name another node. A server reads it, and forwards the request to that node.
    renewNodeIdentity: (request) =>
      hasNodeSecret(client, request) ? serveOnNode(client, request) : forward(withDefaultNode(client, request)),

    getAgent: async (request) =>
      (await access.denial(request)) ??
      json({ config: describeConfiguration(configuration), member: {}, stats: { client: clientStatistics(client) } }),
    listAgentServers: async (request) => (await access.denial(request)) ?? json(servers()),
    getMetrics: async (request) => {
      const denied = await access.denial(request).catch(() => true);
      if (denied && configuration.settings.acl.deny_anonymous) throw httpErrors.anonymousDenied();
      const { bytes, contentType } = await renderMetrics(metrics, request, denied ? isPublicSeries : undefined);
      return bodyResponse(200, bytes, contentType);
    },

    setAgentServers: onAgent(({ query }) => {
      parts.chosenServers.current = parseServerAddresses(query);
      return bodyResponse(200, Buffer.alloc(0), JSON_TYPE);
    }),
    getHost: onAgent(async () => {
      checkHostReader(configuration.enableDebug || (await access.aclEnabled()));
      return json(await agentHost(client.nodeId));
    }),
    streamLogs: onAgent(({ query }) => stream(agentLog(query, (options) => followLog(logger, options)))),
    exportLogs: onAgent(async ({ query }) =>
      stream(await agentLogExport(query, (options) => exportLog(configuration.logFile, options))),
    ),
  };
}

export function healthResponse(client: Client): ApiResponse {
  const health = clientHealth(client);
  return json({ client: health }, health.ok ? 200 : 500);
}

/**
 * With ACLs, only servers know a caller's permissions. The node forwards the request to a server, which authorizes it
 * and sends it back with the node's secret. Without ACLs, the node handles a request about itself at once.
 */
function authorizedByServer({ client, access, forward }: NodeContext, handler: NodeHandler): NodeHandler {
  return async (request, route) => {
    if (hasNodeSecret(client, request)) {
      client.checkCaller(request.query.get("cluster"));
      return handler(request, route);
    }
    if (!client.started && route.params["id"] === undefined) return forward(withDefaultNode(client, request));
    if (!isAboutThisNode(client, request, route.params["id"])) return forward(request);
    if (!(await access.aclEnabled())) return handler(request, route);
    // The request names no node, so a server must not look for this one in another region.
    return forward(request.query.get("node_id") ? request : withNode(withoutRegion(request), client.nodeId));
  };
}

function isAboutThisNode(client: Client, { query }: ApiRequest, allocationID: string | undefined): boolean {
  if (!client.started) return false;
  if (allocationID !== undefined) return client.allocation(allocationID.toLowerCase()) !== undefined;
  return client.nodeId.startsWith((query.get("node_id") ?? "").toLowerCase());
}

/** A request that names no node is about the local node. Without the ID, a server would apply it to its own node. */
function withDefaultNode(client: Client, request: ApiRequest): ApiRequest {
  if (request.query.get("node_id")) return request;
  if (!client.started) throw httpErrors.nodeStarting();
  return withNode(request, client.nodeId);
}

/** A change of metadata can name its node in the body. This copies the node's ID to the query. */
async function withNodeFromBody(request: ApiRequest): Promise<ApiRequest> {
  const bytes = await request.readBody();
  const body = bytes?.length ? parseJsonBody(bytes) : undefined;
  const { id } = resolveTarget(endpoints.setNodeMetadata.target, { query: request.query, params: {}, body });
  const buffered = withChanges(request, { body: bytes });
  return id === undefined ? buffered : withNode(buffered, id);
}

function withNode(request: ApiRequest, nodeID: string): ApiRequest {
  const others = withoutParameters(request.query.text, ["node_id"]);
  const text = `node_id=${encodeURIComponent(nodeID)}${others === "" ? "" : "&"}${others}`;
  return withChanges(request, { query: new Query(text) });
}

const json = (value: unknown, status = 200): ApiResponse =>
  bodyResponse(status, Buffer.from(JSON.stringify(value)), JSON_TYPE);

const stream = ({ headers, contentType, stream: body }: StreamResult): ApiResponse => ({
  status: 200,
  headers: { ...headers, "Content-Type": contentType },
  body,
});

import { type Client, NodeApi, UPGRADED } from "@steppe/client";
import {
  type ApiRequest,
  type ApiResponse,
  NODE_SECRET_HEADER,
  sameSecret,
  TAKEN_OVER,
  withChanges,
} from "@steppe/pipeline";

/** Answers a request out of the client of this process. */
export async function askClient(client: Client, request: ApiRequest): Promise<ApiResponse> {
  const answer = await client.serve(request);
  return answer === UPGRADED ? TAKEN_OVER : answer;
}

/** A request of this process' own node: it needs nobody to let it in, since whoever runs the server runs the node. */
export function vouchedFor(client: Client, request: ApiRequest, region: string): ApiRequest {
  const secret = client.started ? request.header(NODE_SECRET_HEADER) : undefined;
  if (secret === undefined || !request.path.startsWith("/v1/node/") || !sameSecret(client.secretId, secret))
    return request;
  return withChanges(request, { certifiedNames: [`server.${region}.nomad`] });
}

export const AGENT_SERVERS = "/v1/agent/servers";

/** What an agent tells of itself rather than of its node's allocations. */
const OF_THE_AGENT = new Set([AGENT_SERVERS, "/v1/agent/host", "/v1/agent/monitor", "/v1/agent/monitor/export"]);

export const RENEWAL = "/v1/client/identity/renew";

/** Whether the request is about the node of this process: its client can answer it. */
export function concernsNode(client: Client, request: ApiRequest): boolean {
  if (!client.started) return false;
  // Its body names the node: a server reads it, and asks the node.
  if (request.path === RENEWAL) return false;
  const allocation = NodeApi.allocationOf(request.path);
  if (allocation !== undefined) return client.allocation(allocation) !== undefined;
  const ofTheAgent = OF_THE_AGENT.has(request.path) && request.query.get("server_id") === undefined;
  if (!ofTheAgent && !request.path.startsWith("/v1/client/")) return false;
  const node = request.query.get("node_id") ?? "";
  return node === "" || client.nodeId.startsWith(node.toLowerCase());
}

/**
 * Whether a server has checked what the caller may do and handed the request over: it shows the node's secret. It would be asked in vain once more:
 * what it hands over, the node answers, or nobody does.
 */
export function handedOver(client: Client, request: ApiRequest): boolean {
  const secret = request.header(NODE_SECRET_HEADER);
  if (!client.started || secret === undefined || !sameSecret(client.secretId, secret)) return false;
  const { path } = request;
  return path.startsWith("/v1/client/") || OF_THE_AGENT.has(path) || NodeApi.allocationOf(path) !== undefined;
}

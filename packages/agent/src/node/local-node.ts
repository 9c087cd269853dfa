import type { IncomingMessage } from "node:http";

import { NODE_TARGET_HEADER } from "@steppe/api";
import { type Client, matchNodePath, UPGRADED } from "@steppe/client";
import {
  type ApiRequest,
  type ApiResponse,
  errorResponse,
  httpErrors,
  NODE_SECRET_HEADER,
  Query,
  type RequestServer,
  sameSecret,
  TAKEN_OVER,
  withChanges,
  withoutParameters,
} from "@steppe/pipeline";

/** Lets the node of this process handle a request. The caller has authorized it. */
export async function serveOnNode(client: Client, request: ApiRequest): Promise<ApiResponse> {
  const response = await client.serve(request);
  return response === UPGRADED ? TAKEN_OVER : response;
}

/**
 * Whether the request carries the secret of this process's node. Only the node itself and the servers know the secret.
 * A server adds it to a request that it has authorized and forwards to the node.
 */
export function hasNodeSecret(client: Client, request: ApiRequest): boolean {
  return client.started && sameSecret(client.secretId, request.header(NODE_SECRET_HEADER));
}

/**
 * Refuses a request that a server has sent to the address of another node. This agent would otherwise forward it in a
 * circle, or respond with the logs and statistics of the wrong machine.
 */
export function refuseIfForOtherNode(
  { headers }: IncomingMessage,
  client: Client | undefined,
): ApiResponse | undefined {
  const target = headers[NODE_TARGET_HEADER];
  if (target === undefined || (client?.started === true && client.nodeId === target)) return undefined;
  return errorResponse(client?.started === false ? httpErrors.nodeStarting() : httpErrors.forwardingLoop());
}

/** Whether the request names this process's node, or one of its allocations. */
function namesOwnNode(client: Client, { query }: ApiRequest, allocationId: string | undefined): boolean {
  if (!client.started) return false;
  return allocationId === undefined
    ? query.get("node_id") === client.nodeId
    : client.allocation(allocationId) !== undefined;
}

/** Nomad's command line adds `region=global` when it calls a node's own address, whatever that node's region is. */
export const withoutRegion = (request: ApiRequest): ApiRequest =>
  withChanges(request, { query: new Query(withoutParameters(request.query.text, ["region"])) });

/** Middleware for an agent that is a server and also a node. `client` returns undefined if it has no node. */
export function withLocalNode(apis: RequestServer, client: () => Client | undefined, region: string): RequestServer {
  return {
    notFound: (path) => apis.notFound(path),
    find: (path) => {
      const respond = apis.find(path);
      if (client() === undefined) return respond;
      const match = matchNodePath(path);
      const isForNode = match !== undefined;
      if (respond === undefined && !isForNode) return undefined;
      return (request) => {
        const own = client();
        if (own === undefined || !hasNodeSecret(own, request)) {
          const isOwn = own !== undefined && isForNode && namesOwnNode(own, request, match.params["id"]);
          return respond?.(isOwn ? withoutRegion(request) : request) ?? apis.notFound(path);
        }
        if (isForNode || respond === undefined) return serveOnNode(own, request);
        // The node registers with its own server. It needs no introduction: the same operator runs both.
        const certifiedNames = [`server.${region}.nomad`, ...(request.certifiedNames ?? [])];
        return respond(path.startsWith("/v1/node/") ? withChanges(request, { certifiedNames }) : request);
      };
    },
  };
}

import type { RpcHandlers, RpcRequest, RpcResponse } from "./types.js";

/**
 * Marks the requests that servers send on their own behalf. It is no HTTP method, so a client's request that a
 * follower forwards can never have it. Older servers respond to it with a 4xx status.
 */
const PEER_METHOD = "PEER";

export type CallPeer = (peer: number, request: RpcRequest) => Promise<RpcResponse>;
export type PeerRequestHandler = (body: unknown) => RpcResponse | Promise<RpcResponse>;

export function peerRequest(path: string, body: unknown): RpcRequest {
  return { method: PEER_METHOD, url: path, headers: {}, body: Buffer.from(JSON.stringify(body)), remoteAddress: "" };
}

export const textResponse = (status: number, body: string): RpcResponse => ({ status, headers: {}, body });

/** Routes the servers' own requests by path, and passes all other requests to `forwarded`. */
export function routePeerRequests(
  routes: ReadonlyMap<string, PeerRequestHandler>,
  forwarded: RpcHandlers["onRequest"],
): RpcHandlers["onRequest"] {
  return (request, call) => {
    if (request.method !== PEER_METHOD) return forwarded(request, call);
    const handler = routes.get(request.url);
    return handler ? handler(JSON.parse(request.body?.toString() ?? "{}")) : textResponse(404, "unknown request");
  };
}

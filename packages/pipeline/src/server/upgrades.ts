import http, { type IncomingMessage, type Server } from "node:http";
import { type Duplex, Readable } from "node:stream";

import { errorMessage } from "@steppe/shared";
import { type ApiRequest, type ApiResponse, TAKEN_OVER } from "../messages/api-message.js";
import type { ApiOptions } from "./api-middleware.js";
import { httpErrors } from "../errors.js";
import { isCrossOrigin } from "./cross-origin.js";
import { HttpRequest } from "./http-request.js";
import { EMPTY_QUERY, Query } from "../messages/query.js";
import type { RequestServer } from "../messages/request-server.js";
import { errorResponse } from "../messages/response.js";

/** Each server's upgraded connections. Node no longer tracks them. */
const upgraded = new WeakMap<Server, Set<Duplex>>();

const isForWebSocket = ({ headers }: IncomingMessage): boolean => headers.upgrade?.toLowerCase() === "websocket";

/** Options for `createServer`. Node then ignores an upgrade to another protocol, such as `h2c` from Java and curl. */
export const UPGRADE_OPTIONS = { shouldUpgradeCallback: isForWebSocket };

/** Routes WebSocket requests through the same pipeline as all others. */
export function acceptUpgrades(server: Server, options: ApiOptions): void {
  const { pipeline: requests, limiter, logger } = options;
  const sockets = new Set<Duplex>();
  upgraded.set(server, sockets);
  server.on("upgrade", (message: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on("error", (error) => logger.debug(`an upgraded connection failed: ${error.message}`));
    const refusal = limiter?.refuse(message) ?? options.refuse?.(message);
    if (refusal !== undefined) return refuse(socket, refusal);
    if (isCrossOrigin(message)) return refuse(socket, errorResponse(httpErrors.foreignOrigin()));
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    upgrade(requests, message, socket, head).catch((error: unknown) => {
      logger.error(`a request for a WebSocket failed: ${errorMessage(error)}`);
      socket.destroy();
    });
  });
}

/** Closes the upgraded connections, which `server.closeAllConnections` does not know. */
export function closeUpgraded(server: Server): void {
  for (const socket of upgraded.get(server) ?? []) socket.destroy();
}

/**
 * Serves an upgrade request. Unless the handler takes over the socket, the response is written and the socket closed.
 */
async function upgrade(requests: RequestServer, message: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
  const url = message.url ?? "/";
  const mark = url.indexOf("?");
  const path = mark < 0 ? url : url.slice(0, mark);
  const respond = requests.find(path);
  if (respond === undefined) return refuse(socket, requests.notFound(path));
  const query = mark < 0 ? EMPTY_QUERY : new Query(url.slice(mark + 1));
  const request: ApiRequest = new HttpRequest(message, socket, path, query, 0, { message, socket, head });
  const response = await respond(request);
  if (response.status !== TAKEN_OVER.status) refuse(socket, response);
}

/** Writes a response directly to the socket, because Node provides no `ServerResponse` for an upgrade request. */
function refuse(socket: Duplex, { status, headers, body }: ApiResponse): void {
  if (body instanceof Readable) body.destroy();
  const bytes = typeof body === "string" || body instanceof Uint8Array ? Buffer.from(body) : Buffer.alloc(0);
  const all = { ...headers, "Content-Length": String(bytes.length), Connection: "close" };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  const start = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? ""}\r\n${lines.join("")}\r\n`;
  socket.end(Buffer.concat([Buffer.from(start), bytes]));
}

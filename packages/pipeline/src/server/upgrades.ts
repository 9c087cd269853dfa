import http, { type IncomingMessage, type Server } from "node:http";
import { type Duplex, Readable } from "node:stream";

import { serveConnection } from "@steppe/peers";
import { errorMessage } from "@steppe/shared";
import { type ApiRequest, type ApiResponse, TAKEN_OVER } from "../messages/api-message.js";
import type { ApiOptions } from "./api-middleware.js";
import { httpErrors } from "../errors.js";
import { isFromElsewhere } from "./cross-origin.js";
import { HttpRequest } from "./http-request.js";
import { EMPTY_QUERY, Query } from "../messages/query.js";
import type { RequestServer } from "../messages/request-server.js";
import { errorResponse } from "../messages/response.js";

/** The connections of a server that speak another protocol by now: Node no longer counts them as the server's. */
const upgraded = new WeakMap<Server, Set<Duplex>>();

const isForWebSocket = ({ headers }: IncomingMessage): boolean => headers.upgrade?.toLowerCase() === "websocket";

/** For `createServer`. Node 22.21, 24.9 and newer pass over other offers by themselves; the newest call `upgrade` before the body has come. */
export const UPGRADE_OPTIONS = { shouldUpgradeCallback: isForWebSocket };

/** Lets requests for a WebSocket take the road of all others. */
export function acceptUpgrades(server: Server, options: ApiOptions): void {
  const { pipeline: requests, limiter, logger } = options;
  const sockets = new Set<Duplex>();
  upgraded.set(server, sockets);
  server.on("upgrade", (message: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on("error", (error) => logger.debug(`an upgraded connection failed: ${error.message}`));
    if (!isForWebSocket(message)) {
      serveAsItIs(server, message, socket, head);
      return;
    }
    const refusal = limiter?.refuse(message) ?? options.refuse?.(message);
    if (refusal !== undefined) return refuse(socket, refusal);
    if (isFromElsewhere(message)) return refuse(socket, errorResponse(httpErrors.foreignOrigin()));
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    upgrade(requests, message, socket, head).catch((error: unknown) => {
      logger.error(`a request for a WebSocket failed: ${errorMessage(error)}`);
      socket.destroy();
    });
  });
}

/** Cuts what `server.closeAllConnections` does not know of. */
export function closeUpgraded(server: Server): void {
  for (const socket of upgraded.get(server) ?? []) socket.destroy();
}

/** Whoever can speak the protocol takes the connection over; where nobody does, the answer is written and the connection closed. */
async function upgrade(requests: RequestServer, message: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
  const url = message.url ?? "/";
  const mark = url.indexOf("?");
  const path = mark < 0 ? url : url.slice(0, mark);
  const respond = requests.find(path);
  if (respond === undefined) return refuse(socket, requests.notFound(path));
  const query = mark < 0 ? EMPTY_QUERY : new Query(url.slice(mark + 1));
  const request: ApiRequest = new HttpRequest(message, socket, path, query, 0, { message, socket, head });
  const answer = await respond(request);
  if (answer !== TAKEN_OVER) refuse(socket, answer);
}

/** Writes an answer without Node's help, which ends with the request to upgrade. */
function refuse(socket: Duplex, { status, headers, body }: ApiResponse): void {
  if (body instanceof Readable) body.destroy();
  const bytes = typeof body === "string" || body instanceof Uint8Array ? Buffer.from(body) : Buffer.alloc(0);
  const all = { ...headers, "Content-Length": String(bytes.length), Connection: "close" };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  const start = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? ""}\r\n${lines.join("")}\r\n`;
  socket.end(Buffer.concat([Buffer.from(start), bytes]));
}

/**
 * An offer of another protocol (`h2c`, from Java's and curl's clients) may be passed over, but Node has taken the connection from its
 * parser by now where it does not know UPGRADE_OPTIONS: the request is read once more, without the offer.
 */
function serveAsItIs(server: Server, message: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { rawHeaders } = message;
  let start = `${message.method} ${message.url} HTTP/${message.httpVersion}\r\n`;
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    if (!/^(upgrade|connection|http2-settings)$/i.test(rawHeaders[at] ?? ""))
      start += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  }
  socket.unshift(Buffer.concat([Buffer.from(`${start}\r\n`, "latin1"), head]));
  serveConnection(server, socket);
}

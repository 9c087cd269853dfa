import * as http from "node:http";
import * as https from "node:https";

import { type JsonTransportOptions, splitAddress } from "@steppe/api";
import { errorMessage } from "@steppe/shared";

import { listenInDirectory } from "../directory/task-socket.js";
import type { ServerPool } from "./server-pool.js";

/** Hop-by-hop headers, which a proxy must not forward (RFC 9110, section 7.6.1). */
const HOP_BY_HOP_HEADERS = [
  "connection",
  "keep-alive",
  "proxy-connection",
  "te",
  "transfer-encoding",
  "upgrade",
  "host",
];

export interface ApiSocketOptions {
  readonly pool: ServerPool;
  readonly tls?: JsonTransportOptions["tls"] | undefined;
  /** Returns the path on the server and the headers to add, or the reason why the request is denied. */
  readonly route: (request: http.IncomingMessage) => { path: string; headers?: http.OutgoingHttpHeaders } | string;
}

/** Serves a Unix socket for a task, and forwards its requests to a server. Returns a function that closes it. */
export async function openApiSocket(directory: string, name: string, options: ApiSocketOptions): Promise<() => void> {
  const server = http.createServer((request, response) => {
    try {
      forward(request, response, options);
    } catch (error) {
      // Node's client refuses some paths and headers that its server accepts.
      response.writeHead(400).end(`The request cannot be forwarded: ${errorMessage(error)}`);
    }
  });
  const close = await listenInDirectory(server, directory, name);
  return () => {
    server.closeAllConnections();
    close();
  };
}

function forward(request: http.IncomingMessage, response: http.ServerResponse, options: ApiSocketOptions): void {
  const { pool, tls } = options;
  const refuse = (status: number, text: string): void => void response.writeHead(status).end(text);
  const route = options.route(request);
  if (typeof route === "string") return refuse(403, `Permission denied: ${route}`);
  const [address] = pool.addresses();
  if (address === undefined) return refuse(503, "No server is known");
  const { host, port } = splitAddress(address);
  const headers = Object.fromEntries(
    Object.entries(request.headers).filter(([name]) => !HOP_BY_HOP_HEADERS.includes(name)),
  );
  const target = {
    host,
    port,
    method: request.method,
    path: route.path,
    headers: { ...headers, ...route.headers, ...pool.agentHeaders },
  };
  const secure = tls?.(address);
  const onResponse = (upstream: http.IncomingMessage): void => {
    response.writeHead(upstream.statusCode ?? 502, upstream.headers);
    upstream.pipe(response);
    upstream.on("error", () => response.destroy());
  };
  const outgoing = secure ? https.request({ ...target, ...secure }, onResponse) : http.request(target, onResponse);
  outgoing.on("error", (error) =>
    response.headersSent ? response.destroy() : refuse(502, `No answer from a server: ${error.message}`),
  );
  const stopWatching = pool.watch(address, () => outgoing.destroy(new Error(`${address} has gone silent`)));
  response.on("close", () => {
    stopWatching();
    outgoing.destroy();
  });
  request.pipe(outgoing);
}

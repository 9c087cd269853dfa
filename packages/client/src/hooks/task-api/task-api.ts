import { chmod, constants, open, rm } from "node:fs/promises";
import * as http from "node:http";
import * as https from "node:https";
import * as path from "node:path";

import { type JsonTransportOptions, splitAddress } from "@steppe/api";
import { errorMessage, inBackground } from "@steppe/shared";

import type { ServerPool } from "../../servers/server-pool.js";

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

export interface TaskApiOptions {
  readonly pool: ServerPool;
  readonly tls?: JsonTransportOptions["tls"] | undefined;
}

/**
 * Serves the task API at `secrets/api.sock`, which forwards requests to a server with their own token. Requests without
 * a token are denied even if ACLs are disabled, because other processes may be able to open the socket. Returns a
 * function that closes it.
 */
export async function openTaskApi(secretsDirectory: string, options: TaskApiOptions): Promise<() => void> {
  const server = http.createServer((request, response) => {
    try {
      forward(request, response, options);
    } catch (error) {
      // Node's client refuses some paths and headers that its server accepts.
      response.writeHead(400).end(`The request cannot be forwarded: ${errorMessage(error)}`);
    }
  });
  // A socket's path is limited to 108 bytes, so bind through the directory's descriptor, whose path is short.
  const directory = await open(secretsDirectory, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    const file = path.join(secretsDirectory, "api.sock");
    await rm(file, { force: true });
    await new Promise<void>((resolve, reject) => {
      server.on("error", reject);
      server.listen(`/proc/self/fd/${directory.fd}/api.sock`, resolve);
    });
    await chmod(file, 0o666);
  } catch (error) {
    server.close();
    await directory.close();
    throw error;
  }
  server.unref();
  return () => {
    server.closeAllConnections();
    server.close(() => inBackground(directory.close()));
  };
}

function forward(request: http.IncomingMessage, response: http.ServerResponse, { pool, tls }: TaskApiOptions): void {
  const refuse = (status: number, text: string): void => void response.writeHead(status).end(text);
  const { authorization, "x-nomad-token": token } = request.headers;
  if (!authorization && !token)
    return refuse(403, "Permission denied: the task API requires a token, such as NOMAD_TOKEN");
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
    path: request.url,
    headers: { ...headers, ...pool.agentHeaders },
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
  response.on("close", () => outgoing.destroy());
  request.pipe(outgoing);
}

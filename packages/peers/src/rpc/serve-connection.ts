import type { Server } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";

/** Passes a connection that another listener accepted to an HTTP server. A TLS socket needs no second handshake. */
export function serveConnection(server: Server, socket: Duplex): void {
  const decrypted = socket instanceof TLSSocket && server instanceof HttpsServer;
  server.emit(decrypted ? "secureConnection" : "connection", socket);
}

const acceptedByRpc = new WeakSet<Duplex>();

/** The same for a connection to the RPC port, which the HTTP server can then recognize with `cameByRpcPort`. */
export function serveRpcConnection(server: Server, socket: Duplex): void {
  acceptedByRpc.add(socket);
  serveConnection(server, socket);
}

export const cameByRpcPort = (socket: Duplex): boolean => acceptedByRpc.has(socket);

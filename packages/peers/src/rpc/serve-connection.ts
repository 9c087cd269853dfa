import type { Server } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";

const acceptedByRpc = new WeakSet<Duplex>();

/**
 * Passes a connection to the RPC port to an HTTP server, which can then recognize it with `cameByRpcPort`. A TLS socket
 * needs no second handshake.
 */
export function serveRpcConnection(server: Server, socket: Duplex): void {
  acceptedByRpc.add(socket);
  const decrypted = socket instanceof TLSSocket && server instanceof HttpsServer;
  server.emit(decrypted ? "secureConnection" : "connection", socket);
}

export const cameByRpcPort = (socket: Duplex): boolean => acceptedByRpc.has(socket);

import { readFileSync } from "node:fs";
import type { Server, Socket } from "node:net";

import { type Logger, systemClock } from "@steppe/shared";

// A server exits if it cannot open the next file of its log. Accepted connections must therefore not use up the
// process's file descriptors. All listeners of a process share them, so they share one count.

const [RESERVED_FILES_MIN, RESERVED_FILES_MAX] = [256, 4096];
const WARNING_INTERVAL_MS = 60_000;

/** The share of the reserve that a kind of connection may use. Clients must not lock the other servers out. */
const RESERVE_SHARES = { client: 0, server: 0.25 } as const;

const connections = new Set<Socket>();
let clientConnectionsMax: number | undefined;
let startLimit: number | undefined;
let warnedAtMs = -Infinity;

/** The limit with which this process has started. Infinity on a system that does not tell. */
export const openFilesMax = (): number => (startLimit ??= readLimit());

function readLimit(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? Infinity);
  } catch {
    return Infinity;
  }
}

function connectionsMaxOf(filesMax: number, kind: keyof typeof RESERVE_SHARES): number {
  const reserved = Math.min(Math.max(filesMax / 4, RESERVED_FILES_MIN), RESERVED_FILES_MAX, filesMax / 2);
  return Math.floor(filesMax - reserved * (1 - RESERVE_SHARES[kind]));
}

/** The lowest limit of open files with which a listener accepts so many connections of clients. */
export const openFilesFor = (clients: number): number =>
  Math.ceil(clients + Math.min(Math.max(clients / 3, RESERVED_FILES_MIN), RESERVED_FILES_MAX, clients));

/** Counts a connection until it closes. Besides listeners, those who connect on behalf of clients call it. */
export function countConnection(socket: Socket): void {
  connections.add(socket);
  socket.once("close", () => connections.delete(socket));
}

/** The share of the connections on behalf of clients that is not in use. */
export const spareConnectionShare = (): number =>
  1 - connections.size / (clientConnectionsMax ??= connectionsMaxOf(openFilesMax(), "client"));

/** Whether one more connection on behalf of a client leaves the reserve free. */
export const hasSpareFiles = (): boolean => spareConnectionShare() > 0;

/** Makes the listener close each new connection while the process is close to its limit on open files. */
export function reserveOpenFiles(
  listener: Server,
  kind: keyof typeof RESERVE_SHARES,
  logger: Pick<Logger, "warn">,
): void {
  const filesMax = openFilesMax();
  const connectionsMax = connectionsMaxOf(filesMax, kind);
  listener.on("connection", (socket: Socket) => {
    // The RPC listener passes some of its connections on to the HTTP server.
    if (connections.has(socket)) return;
    if (connections.size < connectionsMax) return countConnection(socket);
    socket.destroy();
    const nowMs = systemClock.monotonicMs();
    if (nowMs - warnedAtMs < WARNING_INTERVAL_MS) return;
    warnedAtMs = nowMs;
    logger.warn(
      `refusing new connections: ${connections.size} are open, and the agent may have ${filesMax} open files. ` +
        "Raise that limit (LimitNOFILE, or ulimit -n), or set limits.http_max_conns_per_client",
    );
  });
}

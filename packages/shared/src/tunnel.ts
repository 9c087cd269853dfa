// One TCP connection over a WebSocket. Binary messages are its bytes, and a text message ends one direction.
import type { Socket } from "node:net";

import { systemClock } from "./clock.js";

/** Twice the size of a socket's reads. */
export const TUNNEL_MESSAGE_BYTES_MAX = 128 * 1024;
/** Pings keep proxies from closing an idle connection, and make TCP notice a peer that has disappeared. */
const PING_INTERVAL_MS = 15_000;

/** The part of the package `ws` that a tunnel uses. */
interface OpenWebSocket {
  on(event: "message", listener: (data: Buffer, isBinary: boolean) => void): unknown;
  on(event: "close" | "error", listener: () => void): unknown;
  send(data: Buffer | string, sent?: () => void): void;
  ping(): void;
  pause(): void;
  resume(): void;
  close(): void;
}

/** Copies in both directions, with back-pressure, until both have ended or one connection breaks. */
export function joinTunnel(tunnel: OpenWebSocket, socket: Socket): void {
  const pings = systemClock.every(PING_INTERVAL_MS, () => tunnel.ping());
  const close = (): void => {
    tunnel.resume();
    tunnel.close();
  };
  tunnel.on("message", (data, isBinary) => {
    if (!socket.writable) return;
    if (!isBinary) socket.end(() => tunnel.resume());
    else if (!socket.write(data)) tunnel.pause();
  });
  tunnel.on("error", close);
  tunnel.on("close", () => {
    pings.clear();
    if (socket.destroyed) return;
    // The reset keeps a program from taking a broken transfer for a complete one.
    if (socket.writableEnded) socket.destroySoon();
    else socket.resetAndDestroy();
  });
  if (socket.destroyed) return close();
  if (socket.readableEnded) tunnel.send("end");
  socket.on("data", (data: Buffer) => {
    socket.pause();
    tunnel.send(data, () => socket.resume());
  });
  socket.on("end", () => tunnel.send("end"));
  socket.on("drain", () => tunnel.resume());
  socket.on("error", close).on("close", close).setNoDelay().resume();
}

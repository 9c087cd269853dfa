import { connect, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import { errorMessage } from "@steppe/shared";

import type { PeerConnections } from "../tls/agent-tls.js";
import { rpcErrors } from "./errors.js";

// The only place where the servers' connections are made, plain or by TLS.

const KEPT_ALIVE = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 };
/** The first byte of a TLS handshake. No frame begins with it: their lengths have a zero or small byte there, and HTTP a letter. */
const TLS_HANDSHAKE = 0x16;
const SNIFF_TIMEOUT_MS = 5000;

/** An address as `host:port` or `[v6]:port`. */
export function parseAddress(address: string): { host: string; port: number } | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  if (!match || port > 65535) return undefined;
  return { host: match[1] ?? match[2]!, port };
}

export interface Dialing {
  readonly host: string;
  readonly port: number;
  /** Plain without it. */
  readonly peers?: PeerConnections | undefined;
  /** The region of the server that must be there; any server will do without it. */
  readonly region?: string;
  /** How many attempts have failed before. While a cluster changes over to TLS, every other one is plain. */
  readonly failures: number;
  /** Called when the peer may be talked to: it has proved who it is. */
  readonly onReady: () => void;
}

/** Begins to connect. The caller handles `error` and `close`. */
export function dial({ host, port, peers, region, failures, onReady }: Dialing): Socket {
  const plain = peers === undefined || (peers.acceptPlain && failures % 2 === 1);
  const socket = plain
    ? connect({ host, port }, onReady)
    : peers.dial(host, port, region).once("secureConnect", onReady);
  return socket.prependOnceListener("connect", () => {
    // Set on the socket, because `tls.connect` ignores these options.
    socket.setNoDelay(KEPT_ALIVE.noDelay).setKeepAlive(KEPT_ALIVE.keepAlive, KEPT_ALIVE.keepAliveInitialDelay);
    if (isOwnEcho(socket)) socket.destroy(new Error(`nobody listens at ${host}:${port}`));
  });
}

/**
 * Where nobody listens at a port that systems give to outgoing connections, one may get that very port and lead to itself: what is sent
 * comes back, as if the server lived, and the server finds its port in use when it starts again.
 */
const isOwnEcho = ({ localAddress, localPort, remoteAddress, remotePort }: Socket): boolean =>
  localPort === remotePort && localAddress === remoteAddress;

/** What listens, and how to end it together with everything that is connected. */
export interface PeerListener {
  readonly server: Server;
  readonly close: () => Promise<void>;
}

export interface Listening {
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
  /** What errors call it, and where the port is set. */
  readonly purpose: string;
  readonly setting: string;
  readonly peers?: PeerConnections | undefined;
}

/** Accepts connections; those by TLS once the other end has shown a certificate. Rejects with `portInUse` or `listenFailed`. */
export function listen(
  { host, port, purpose, setting, peers }: Listening,
  onConnection: (socket: Socket) => void,
): Promise<PeerListener> {
  const sockets = new Set<Socket>();
  const server = createListener(onConnection, peers);
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      for (const socket of sockets) socket.destroy();
    });
  return new Promise((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) => {
      const values = { host, port, purpose, setting, reason: errorMessage(error) };
      reject(error.code === "EADDRINUSE" ? rpcErrors.portInUse(values, error) : rpcErrors.listenFailed(values, error));
    });
    server.listen({ host, port }, () => {
      server.removeAllListeners("error");
      resolve({ server, close });
    });
  });
}

function createListener(onConnection: (socket: Socket) => void, peers: PeerConnections | undefined): Server {
  if (peers === undefined) return createServer(KEPT_ALIVE, onConnection);
  const secure = createTlsServer({ ...KEPT_ALIVE, ...peers.server.options }, onConnection);
  peers.server.attach(secure);
  if (!peers.acceptPlain) return secure;
  return createServer(KEPT_ALIVE, (socket) => sniff(socket, () => secure.emit("connection", socket), onConnection));
}

/** Waits for the first byte, which tells TLS from everything else. */
function sniff(socket: Socket, onTls: () => void, onPlain: (socket: Socket) => void): void {
  const fail = (): void => void socket.destroy();
  socket.setTimeout(SNIFF_TIMEOUT_MS, fail);
  socket.on("error", fail);
  socket.once("data", (bytes) => {
    socket.pause();
    socket.setTimeout(0);
    socket.off("timeout", fail);
    socket.off("error", fail);
    socket.unshift(bytes);
    // TLS takes what has come out of the paused socket by itself: resumed, it would lose the beginning of the handshake.
    if (bytes[0] === TLS_HANDSHAKE) return onTls();
    onPlain(socket);
    socket.resume();
  });
}

import { connect, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import { errorMessage } from "@steppe/shared";

import type { PeerConnections } from "../tls/agent-tls.js";
import { rpcErrors } from "./errors.js";

// Socket options for all connections between servers. Only this file opens such connections, with or without TLS.

const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 };
/**
 * The first byte of a TLS handshake. No frame begins with it: their lengths have a zero or small byte there, and HTTP a
 * letter.
 */
const TLS_HANDSHAKE = 0x16;
const SNIFF_TIMEOUT_MS = 5000;

/** An address as `host:port` or `[v6]:port`. */
export function parseAddress(address: string): { host: string; port: number } | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  if (!match || port > 65535) return undefined;
  return { host: match[1] ?? match[2]!, port };
}

export interface DialOptions {
  readonly host: string;
  readonly port: number;
  /** TLS settings; plaintext if omitted. */
  readonly peers?: PeerConnections | undefined;
  /** The region that the server's certificate must name; any region if omitted. */
  readonly region?: string;
  /** How many attempts have failed so far. With `rpc_upgrade_mode`, attempts alternate between TLS and plaintext. */
  readonly failures: number;
  /** Called once the connection is established and, with TLS, the peer is authenticated. */
  readonly onReady: () => void;
}

/** Begins to connect. The caller handles `error` and `close`. */
export function dial({ host, port, peers, region, failures, onReady }: DialOptions): Socket {
  const plain = peers === undefined || (peers.acceptPlain && failures % 2 === 1);
  const socket = plain
    ? connect({ host, port }, onReady)
    : peers.dial(host, port, region).once("secureConnect", onReady);
  return socket.prependOnceListener("connect", () => {
    // Set on the socket, because `tls.connect` ignores these options.
    socket
      .setNoDelay(SOCKET_OPTIONS.noDelay)
      .setKeepAlive(SOCKET_OPTIONS.keepAlive, SOCKET_OPTIONS.keepAliveInitialDelay);
    if (isSelfConnection(socket)) socket.destroy(new Error(`nobody listens at ${host}:${port}`));
  });
}

/**
 * Detects a TCP self-connection. When dialing a closed local port in the ephemeral range, the kernel can pick that same
 * port as the source. The socket then echoes its own data as if the server were alive, and the server finds its port in
 * use when it restarts.
 */
const isSelfConnection = ({ localAddress, localPort, remoteAddress, remotePort }: Socket): boolean =>
  localPort === remotePort && localAddress === remoteAddress;

/** A listening server. `close` also closes the accepted connections. */
export interface PeerListener {
  readonly server: Server;
  readonly close: () => Promise<void>;
}

export interface ListenOptions {
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
  /** For error messages: what the port is for, and the `setting` that configures it. */
  readonly purpose: string;
  readonly setting: string;
  readonly peers?: PeerConnections | undefined;
}

/**
 * Listens for connections. With TLS, `onConnection` is called after the peer has presented a certificate. Rejects with
 * `portInUse` or `listenFailed`.
 */
export function listen(
  { host, port, purpose, setting, peers }: ListenOptions,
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
  if (peers === undefined) return createServer(SOCKET_OPTIONS, onConnection);
  const secure = createTlsServer({ ...SOCKET_OPTIONS, ...peers.server.options }, onConnection);
  peers.server.attach(secure);
  if (!peers.acceptPlain) return secure;
  return createServer(SOCKET_OPTIONS, (socket) => sniff(socket, () => secure.emit("connection", socket), onConnection));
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
    // TLS reads the buffered bytes from the paused socket itself. Resuming would lose the start of the handshake.
    if (bytes[0] === TLS_HANDSHAKE) return onTls();
    onPlain(socket);
    socket.resume();
  });
}

import type { Socket as UdpSocket } from "node:dgram";
import { connect, type Server, type Socket } from "node:net";

import { type Address, forwardQuery, NO_ERROR, parseQuery, REFUSED, responseTo, SERVER_FAILURE } from "@steppe/sidecar";

const TTL_SECONDS = 60;
const FORWARDED_MAX = 64;
const CONNECTIONS_MAX = 16;
const TIMEOUT_MS = 10_000;

export interface NameSources {
  /** The names of the cluster network, in lower case, each with its address. */
  readonly names: ReadonlyMap<string, string>;
  readonly forwarders: readonly Address[];
}

export interface NameSockets {
  readonly udp: UdpSocket;
  readonly tcp: Server;
}

/** Answers the names of the cluster network, and forwards all others. Returns a function that closes the sockets. */
export function serveNames({ udp, tcp }: NameSockets, sources: NameSources): () => void {
  const connections = new Set<Socket>();
  let forwarded = 0;
  let isClosed = false;
  udp.on("message", (bytes, from) => {
    const reply = (response?: Buffer): void => {
      if (response && !isClosed && from.port > 0) udp.send(response, from.port, from.address, ignore);
    };
    const own = ownResponse(bytes, sources, forwarded >= FORWARDED_MAX);
    if (own !== "forward") return reply(own);
    forwarded++;
    forwardQuery(bytes, sources.forwarders, (response) => {
      forwarded--;
      reply(response ?? ownResponse(bytes, sources, true));
    });
  });
  tcp.maxConnections = CONNECTIONS_MAX;
  tcp.on("connection", (socket) => {
    connections.add(socket.on("close", () => connections.delete(socket)));
    serveConnection(socket, sources);
  });
  for (const socket of [udp, tcp]) socket.on("error", ignore).unref();
  return () => {
    isClosed = true;
    udp.close();
    tcp.close();
    for (const socket of connections) socket.destroy();
  };
}

/** Undefined for a malformed query. After a refusal or a failure, a resolver asks its next server. */
function ownResponse(bytes: Buffer, sources: NameSources, hasFailed: true): Buffer | undefined;
function ownResponse(bytes: Buffer, sources: NameSources, hasFailed: boolean): Buffer | "forward" | undefined;
function ownResponse(bytes: Buffer, sources: NameSources, hasFailed: boolean): Buffer | "forward" | undefined {
  const query = parseQuery(bytes);
  if (!query) return undefined;
  const address = sources.names.get(query.question.name.toLowerCase());
  if (address !== undefined) return responseTo(query, NO_ERROR, address, TTL_SECONDS);
  if (sources.forwarders.length === 0) return responseTo(query, REFUSED);
  return hasFailed ? responseTo(query, SERVER_FAILURE) : "forward";
}

/** Resolvers use TCP for a long response, so the first query decides where the whole connection goes. */
function serveConnection(socket: Socket, sources: NameSources): void {
  let received = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    received = Buffer.concat([received, chunk]);
    if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
    socket.off("data", onData);
    const own = ownResponse(received.subarray(2, 2 + received.readUInt16BE(0)), sources, false);
    const [forwarder] = sources.forwarders;
    if (own instanceof Buffer) socket.end(Buffer.concat([Buffer.from([own.length >> 8, own.length & 0xff]), own]));
    else if (own === undefined || !forwarder) socket.destroy();
    else {
      const upstream = connect(forwarder).on("error", () => socket.destroy());
      upstream.write(received);
      socket.on("close", () => upstream.destroy());
      socket.pipe(upstream).pipe(socket);
    }
  };
  socket.on("data", onData).on("error", ignore);
  socket.setTimeout(TIMEOUT_MS, () => socket.destroy());
}

const ignore = (): void => undefined;

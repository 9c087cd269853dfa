// The name server at 127.0.0.11 in the network of a group's containers. Docker has one there, and images have that
// address built in. The sockets are in the group's namespace and belong to the agent, so no port of the node is opened.
import { spawn } from "node:child_process";
import type { Socket as UdpSocket } from "node:dgram";
import { connect, type Server, type Socket } from "node:net";

import { findPrograms } from "@steppe/linux";
import { Semaphore } from "@steppe/shared";
import { type Address, forwardQuery, NO_ERROR, parseQuery, REFUSED, responseTo, SERVER_FAILURE } from "@steppe/sidecar";

import { errors } from "../../errors/index.js";
import { runProgram } from "../../network/run-program.js";

export const NAME_SERVER_ADDRESS = "127.0.0.11";
/** Port 53 is translated to this one, so that a task can be a name server itself. It is above the ephemeral ports. */
const PORT = 61_053;
const TTL_SECONDS = 60;
const FORWARDED_MAX = 64;
const CONNECTIONS_MAX = 16;
const TIMEOUT_MS = 10_000;
/** Runs in the namespace, and passes the two sockets to its parent. */
const OPENER = `
const udp = require("node:dgram").createSocket("udp4").bind(${PORT}, "${NAME_SERVER_ADDRESS}", () => {
  const tcp = require("node:net").createServer().listen(${PORT}, "${NAME_SERVER_ADDRESS}", () => {
    process.send("udp", udp);
    process.send("tcp", tcp);
  });
});
process.on("disconnect", () => process.exit());`;
/** An agent that starts opens the sockets of all its allocations. */
const openers = new Semaphore(2);

export interface NameSources {
  /** The address of a name in lower case, if it is one of the cluster network. */
  readonly addressOf: (name: string) => string | undefined;
  readonly forwarders: readonly Address[];
}

export interface NameSockets {
  readonly udp: UdpSocket;
  readonly tcp: Server;
}

/** `enter` is the command prefix for the namespace. @throws `networkFailed` */
export function openNameSockets(enter: readonly string[]): Promise<NameSockets> {
  return openers.run(async () => {
    const [program = "", ...args] = enter;
    const tools = await findPrograms(["iptables"]);
    if (typeof tools === "string") throw errors.networkFailed({ reason: tools });
    for (const protocol of ["udp", "tcp"]) {
      const rule = `OUTPUT -d ${NAME_SERVER_ADDRESS} -p ${protocol} --dport 53 -j DNAT --to-destination :${PORT}`;
      const run = (verb: string): Promise<unknown> =>
        runProgram(program, [...args, tools.iptables, "--wait", "-t", "nat", verb, ...rule.split(" ")]);
      await run("-C").catch(() => run("-I"));
    }
    return await receiveSockets(program, [...args, process.execPath, "-e", OPENER]);
  });
}

/** Node cannot enter a namespace itself. */
function receiveSockets(program: string, args: readonly string[]): Promise<NameSockets> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { env: {}, stdio: ["ignore", "ignore", "ignore", "ipc"], timeout: 60_000 });
    let udp: UdpSocket | undefined;
    let tcp: Server | undefined;
    child.on("message", (kind, handle) => {
      if (kind === "udp") udp = handle as UdpSocket;
      else tcp = handle as Server;
      if (udp && tcp) child.kill("SIGKILL");
    });
    child.on("error", reject).on("exit", () => {
      if (udp && tcp) return resolve({ udp, tcp });
      udp?.close();
      reject(errors.networkFailed({ reason: `cannot listen on ${NAME_SERVER_ADDRESS}:${PORT}` }));
    });
  });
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
  const address = sources.addressOf(query.question.name.toLowerCase());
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

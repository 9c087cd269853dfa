import { createSocket, type Socket } from "node:dgram";
import { isIPv6 } from "node:net";

import { systemClock } from "@steppe/shared";
import dns from "dns-packet";

import type { AgentQueries } from "./agent-queries.js";
import type { MeshView } from "./mesh-view.js";
import type { Address, NameServerSettings } from "./messages.js";
import { ignoreError } from "./relay.js";

const VIRTUAL_NAME = /^(.+)\.virtual\.consul$/;
const FORWARD_TIMEOUT_MS = 5_000;
const FORWARDED_MAX = 256;
/** Response codes (RFC 1035, section 4.1.1). */
const [NO_ERROR, SERVER_FAILURE, NO_SUCH_NAME, REFUSED] = [0, 2, 3, 5];

interface Query {
  readonly id: number | undefined;
  readonly question: dns.Question;
}

/**
 * Answers `SERVICE.virtual.consul` with the service's virtual address. Other names of the catalog go to the node agent,
 * and the rest to the forwarders. It has no TCP listener: the tasks' resolv.conf names the forwarders too, and
 * resolvers use those for long answers.
 */
export function nameServer(
  { forwarders, agentDomain }: NameServerSettings,
  view: MeshView,
  agent: AgentQueries,
): Socket {
  let forwarded = 0;
  const server = createSocket("udp4", (bytes, from) => {
    const reply = (response?: Buffer): void => response && server.send(response, from.port, from.address, ignoreError);
    const query = parseQuery(bytes);
    if (!query) return;
    const name = query.question.name.toLowerCase();
    const service = VIRTUAL_NAME.exec(name)?.[1];
    if (service !== undefined) {
      const address = view.virtualAddresses?.get(service);
      return reply(responseTo(query, address === undefined ? NO_SUCH_NAME : NO_ERROR, address));
    }
    const isForAgent = agentDomain !== undefined && name.endsWith(`.${agentDomain}`);
    if (!isForAgent && forwarders.length === 0) return reply(responseTo(query, REFUSED));
    if (forwarded >= FORWARDED_MAX) return;
    forwarded++;
    const done = (response?: Buffer): void => {
      forwarded--;
      reply(response);
    };
    if (isForAgent) agent.query(bytes, (response) => done(response ?? responseTo(query, SERVER_FAILURE)));
    else forward(bytes, forwarders, done);
  });
  return server;
}

/** Undefined if the query is malformed. */
function parseQuery(bytes: Buffer): Query | undefined {
  try {
    const { id, type, questions: [question] = [] } = dns.decode(bytes);
    return type === "query" && question ? { id, question } : undefined;
  } catch {
    return undefined;
  }
}

/** Undefined if the question cannot be encoded again. */
function responseTo({ id, question }: Query, code: number, data?: string): Buffer | undefined {
  try {
    return dns.encode({
      id,
      type: "response",
      flags: dns.AUTHORITATIVE_ANSWER | dns.RECURSION_DESIRED | dns.RECURSION_AVAILABLE | code,
      questions: [question],
      answers: data !== undefined && question.type === "A" ? [{ type: "A", name: question.name, ttl: 0, data }] : [],
    });
  } catch {
    return undefined;
  }
}

/** Queries the forwarders in order until one is reachable. After a timeout the resolver tries the others. */
function forward(query: Buffer, [first, ...others]: readonly Address[], done: (response?: Buffer) => void): void {
  if (!first) return done();
  const socket = createSocket(isIPv6(first.host) ? "udp6" : "udp4");
  const timer = systemClock.after(FORWARD_TIMEOUT_MS, () => finish(done));
  const finish = (next: () => void): void => {
    timer.clear();
    socket.removeAllListeners().on("error", ignoreError).close();
    next();
  };
  socket.on("error", () => finish(() => forward(query, others, done)));
  socket.on("message", (response) => finish(() => done(response)));
  socket.on("connect", () => socket.send(query)).connect(first.port, first.host);
}

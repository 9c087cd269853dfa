// What a small name server needs that answers some names itself, and forwards the others.
import { createSocket } from "node:dgram";
import { isIPv6 } from "node:net";

import { systemClock } from "@steppe/shared";
import dns from "dns-packet";

import type { Address } from "./messages.js";

const FORWARD_TIMEOUT_MS = 5_000;
/** Response codes (RFC 1035, section 4.1.1). */
export const [NO_ERROR, SERVER_FAILURE, NO_SUCH_NAME, REFUSED] = [0, 2, 3, 5];

interface Query {
  readonly id: number | undefined;
  readonly question: dns.Question;
}

/** Undefined if the query is malformed. */
export function parseQuery(bytes: Buffer): Query | undefined {
  try {
    const { id, type, questions: [question] = [] } = dns.decode(bytes);
    return type === "query" && question ? { id, question } : undefined;
  } catch {
    return undefined;
  }
}

/** Undefined if the question cannot be encoded again. */
export function responseTo({ id, question }: Query, code: number, data?: string, ttl = 0): Buffer | undefined {
  try {
    return dns.encode({
      id,
      type: "response",
      flags: dns.AUTHORITATIVE_ANSWER | dns.RECURSION_DESIRED | dns.RECURSION_AVAILABLE | code,
      questions: [question],
      answers: data !== undefined && question.type === "A" ? [{ type: "A", name: question.name, ttl, data }] : [],
    });
  } catch {
    return undefined;
  }
}

/** Queries the forwarders in order until one is reachable. After a timeout the resolver tries the others. */
export function forwardQuery(
  query: Buffer,
  [first, ...others]: readonly Address[],
  done: (response?: Buffer) => void,
): void {
  if (!first) return done();
  const socket = createSocket(isIPv6(first.host) ? "udp6" : "udp4");
  const timer = systemClock.after(FORWARD_TIMEOUT_MS, () => finish(done));
  const finish = (next: () => void): void => {
    timer.clear();
    socket
      .removeAllListeners()
      .on("error", () => undefined)
      .close();
    next();
  };
  socket.on("error", () => finish(() => forwardQuery(query, others, done)));
  socket.on("message", (response) => finish(() => done(response)));
  socket.on("connect", () => socket.send(query)).connect(first.port, first.host);
}
